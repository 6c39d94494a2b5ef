//! Checks a password like `LogIn`, with the same lockout, and begins a login of onebox.

use onebox::prelude::*;
use onebox::{Login, LoginIssued};

use super::{given, log_in};
use crate::*;

impl Prepare for IssueLogin {
    type Input = PasswordHash;

    fn read(reader: &Reader<'_>, request: IssueLoginRequest) -> PasswordHash {
        LogIn::read(reader, LogInRequest { name: request.name, ..LogInRequest::default() })
    }

    fn prepare(
        request: &IssueLoginRequest,
        hash: PasswordHash,
        _: &mut Entropy,
        _: &Signer,
    ) -> PasswordCheck {
        let matched_salt = if hash.matches(&request.password) { hash.salt } else { Vec::new() };
        PasswordCheck { matched_salt, grant: None }
    }
}

impl Feature for IssueLogin {
    fn run(tx: &mut Tx<'_>, request: IssueLoginRequest) -> Outcome<IssueLoginResponse> {
        let IssueLoginRequest { name, prepared, .. } = request;
        let matched_salt = prepared.unwrap_or_default().matched_salt;
        let Some(user) = log_in::check_password(tx, &name, &matched_salt)? else {
            return Ok(IssueLoginResponse::default());
        };
        if tx.failures().get(&name).is_some() {
            tx.record(FailuresExpired { name });
        }
        let token = tx.log_in(user.id, terms(policy::get(tx)));
        Ok(IssueLoginResponse { credential: Some(Credential { token }) })
    }

    fn specs() -> Vec<Spec> {
        let issue = |password: &str| IssueLoginRequest {
            name: "ann".into(),
            password: password.into(),
            prepared: None,
        };
        let credential = Some(Credential { token: "token".into() });
        vec![
            spec("the password begins a login, and ends the count of failures")
                .given(given::user())
                .given([given::failed("ann")])
                .when(issue(given::PASSWORD))
                .returns(IssueLoginResponse { credential })
                .records([FailuresExpired { name: "ann".into() }])
                .records([LoginIssued::new(1, terms(policy::CHEAP))]),
            spec("wrong passwords lock the name")
                .given(given::user())
                .given_requests([issue("guess"), issue("guess")])
                .when(issue(given::PASSWORD))
                .refused(LockedOut { until: Some(given::time(2)) }),
        ]
    }
}

fn terms(policy: Policy) -> Login<'static> {
    let seconds = Login::LIFETIME_MAX.seconds.min(policy.session_seconds.into());
    Login { lifetime: Duration::from_secs(seconds), ..Login::default() }
}

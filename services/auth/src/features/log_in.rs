//! Checks a password, and begins a session.
//!
//! Invariants: only the feature reveals the result of a guess, after it has checked the lockout.
//! Concurrent guesses therefore count one by one. An unknown name behaves like a wrong password.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Prepare for LogIn {
    type Input = PasswordHash;

    fn read(reader: &Reader<'_>, request: LogInRequest) -> PasswordHash {
        let nobody = PasswordHash::of_nobody(policy::get(reader));
        reader.users().get(&request.name).and_then(|user| user.password).unwrap_or(nobody)
    }

    fn prepare(
        request: &LogInRequest,
        hash: PasswordHash,
        entropy: &mut Entropy,
        signer: &Signer,
    ) -> PasswordCheck {
        let matched_salt = if hash.matches(&request.password) { hash.salt } else { Vec::new() };
        PasswordCheck { matched_salt, grant: Some(Grant::first(entropy, signer)) }
    }

    /// A repetition has another session id, and gets no tokens even with the right password. The
    /// feature does not run again, so tokens would confirm guesses that no lockout counts.
    fn finish(response: &mut LogInResponse, check: PasswordCheck, signer: &Signer) {
        if let Some(tokens) = response.tokens.take() {
            response.tokens = check.grant.and_then(|grant| grant.sign(tokens, signer));
            response.needs_new_key = response.tokens.is_none();
        }
    }
}

impl Feature for LogIn {
    fn run(tx: &mut Tx<'_>, request: LogInRequest) -> Outcome<LogInResponse> {
        let LogInRequest { name, prepared, .. } = request;
        let PasswordCheck { matched_salt, grant } = prepared.unwrap_or_default();
        let Some((_, grant)) = check_password(tx, &name, &matched_salt)?.zip(grant) else {
            return Ok(LogInResponse::default());
        };
        let policy = policy::get(tx);
        let end = tx.now() + Duration::from_secs(policy.session_seconds.into());
        tx.record(LoggedIn { session: grant.session.clone(), name, expires_at: Some(end) });
        Ok(LogInResponse { tokens: Some(session::issue(tx, grant, end)), needs_new_key: false })
    }

    fn specs() -> Vec<Spec> {
        let log_in = |name: &str, password: &str| LogInRequest {
            name: name.into(),
            password: password.into(),
            prepared: None,
        };
        let (right, wrong) = (log_in("ann", given::PASSWORD), log_in("ann", "guess"));
        let fails = |text, request: LogInRequest| {
            let name = request.name.clone();
            spec(text)
                .given(given::user())
                .when(request)
                .returns(LogInResponse::default())
                .records([given::failed(&name)])
                .schedules(given::time(2), ExpireFailuresRequest { name })
        };
        let outdated = PasswordCheck { matched_salt: vec![1; 16], grant: Some(given::grant(0)) };
        vec![
            spec("the password begins a session when a lockout is over")
                .at(given::time(-2))
                .given(given::user())
                .given_requests([wrong.clone(), wrong.clone()])
                .after(Duration::from_secs(2))
                .when(right.clone())
                .returns(LogInResponse { tokens: Some(given::tokens(0)), needs_new_key: false })
                .records(events![given::logged_in(), given::issued(0)])
                .schedules(given::time(3), given::expire()),
            fails("a wrong password is counted", wrong.clone()),
            fails("an unknown name is counted", log_in("bob", given::PASSWORD)),
            fails(
                "a password that was replaced meanwhile is wrong",
                LogInRequest { prepared: Some(outdated), ..right.clone() },
            ),
            spec("a lockout refuses the right password")
                .given(given::user())
                .given_requests([wrong.clone(), wrong])
                .when(right)
                .refused(LockedOut { until: Some(given::time(2)) }),
        ]
    }
}

/// Returns the user if the step `prepare` has matched the current password. Counts a failure.
pub(super) fn check_password(
    tx: &mut Tx<'_>,
    name: &str,
    matched_salt: &[u8],
) -> Outcome<Option<User>> {
    // The timer that removes the row does not fire while outgoing work is paused.
    let failures =
        tx.failures().get(name).filter(|row| row.until.is_none_or(|until| until > tx.now().into()));
    let (policy, failures) = (policy::get(tx), failures.unwrap_or_default());
    if failures.count >= policy.failures_max {
        return refuse(LockedOut { until: failures.until });
    }
    // The password may have changed since the step `read`.
    let matches = |user: &User| user.password.as_ref().is_some_and(|it| it.salt == matched_salt);
    let user = tx.users().get(name).filter(matches);
    if user.is_none() {
        let until = tx.now() + Duration::from_secs(policy.lockout_seconds.into());
        tx.record(LoginFailed { name: name.into(), count: failures.count + 1, until: Some(until) });
        tx.schedule(until, &ExpireFailuresRequest { name: name.into() });
    }
    Ok(user)
}

impl Apply for LoginFailed {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&FailureCount { name: self.name, count: self.count, until: self.until });
    }
}

impl Apply for LoggedIn {
    fn apply(self, rows: &mut Rows<'_>) {
        let LoggedIn { session: id, name, expires_at } = self;
        let User { id: user, epoch, .. } = rows.users().get(&name).expect("the user exists");
        rows.delete::<FailureCount>(&name);
        rows.put(&Session { id, name, user, epoch, expires_at, ..Session::default() });
    }
}

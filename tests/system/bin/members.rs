//! The service of `typescript/personal` in Rust, so that one test covers both languages.

use std::process::ExitCode;

use onebox::PersonErased;
use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("members.v1");
}
use generated::*;

pub(crate) fn main() -> ExitCode {
    onebox::Binary::new(Members).run()
}

impl Feature for SignUp {
    fn run(tx: &mut Tx<'_>, request: SignUpRequest) -> Outcome<Member> {
        let SignUpRequest { name, profile, city } = request;
        let clear = tx.open_personal(&name).unwrap_or_default();
        if let Some(other) = tx.members().by_name(&clear).next() {
            return refuse(NameTaken { id: other.id, name });
        }
        let id = tx.new_id();
        tx.record(SignedUp { id, name, profile, city });
        Ok(tx.members().get(id).unwrap_or_default())
    }

    fn specs() -> Vec<Spec> {
        let ann = |id| SignedUp { id, name: "Ann".into(), ..SignedUp::default() };
        vec![
            spec("an erasure frees the name")
                .given([ann(1)])
                .given([PersonErased::new(1)])
                .when(SignUpRequest { name: "Ann".into(), ..SignUpRequest::default() })
                .returns(Member { id: 2, name: "Ann".into(), ..Member::default() })
                .records([ann(2)]),
        ]
    }
}

impl Feature for Act {
    fn run(tx: &mut Tx<'_>, ActRequest { id, action, run }: ActRequest) -> Outcome<Done> {
        let name = tx.members().get(id).unwrap_or_default().name;
        let clear = tx.open_personal(&name).unwrap_or_default();
        let kind = action.clone();
        let greeting = GreetRequest { id, name: name.clone(), kind: "greeting".into() };
        let reply = RepliedRequest { id, kind: kind.clone(), ..RepliedRequest::default() };
        let now = Timestamp::from(tx.now());
        match &action[..] {
            "erase" => tx.erase_person(id),
            "soon" => tx.schedule(now, &GreetRequest { id, name, kind }),
            "later" => tx.schedule(now + Duration::from_days(1), &greeting),
            "cancel" => tx.cancel(&greeting),
            "signal" => {
                tx.signal_workflow(run, Noted { id, kind, text: name, ..Noted::default() });
            }
            "rename" => {
                tx.record(SignedUp { id, name: format!("{clear}ie").into(), ..SignedUp::default() })
            }
            "own" => tx.send_with_reply(To::SameTenant, &greeting, &reply),
            "other" => tx.send_with_reply(To::Tenant("other"), &greeting, &reply),
            _ => tx.call_endpoint(
                &SendMail { id, text: format!("Dear {clear}").into(), kind },
                &reply,
            ),
        }
        Ok(Done {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Greet {
    fn run(tx: &mut Tx<'_>, GreetRequest { id, name, kind }: GreetRequest) -> Outcome<Letter> {
        let clear = tx.open_personal(&name);
        let text = clear.map(|it| format!("Hello {it}")).unwrap_or_default().into();
        tx.record(Noted { id, kind, text: name, ..Noted::default() });
        Ok(Letter { id, text })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Replied {
    fn run(tx: &mut Tx<'_>, request: RepliedRequest) -> Outcome<Done> {
        let RepliedRequest { id, kind, response, refusal, reason } = request;
        let error = format!("{refusal} {reason}").trim().into();
        tx.record(Noted { id, kind, text: response.unwrap_or_default().text, error });
        Ok(Done {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Workflow for Welcome {
    async fn run(flow: &Flow<'_>, request: WelcomeRequest) -> FlowResult<Letter> {
        let WelcomeRequest { id, condition: kind } = request;
        if kind == "forward" {
            loop {
                // The mail to an erased member is refused.
                let _ = forward_signal(flow).await;
            }
        }
        if kind == "undo" {
            flow.compensate(async |flow| {
                forward_signal(flow).await?;
                Err(NameTaken::default().into())
            });
            flow.sleep(Duration::default()).await;
            return Err(NameTaken::default().into());
        }
        let first_name = |tx: &mut Tx<'_>| -> String {
            let name = tx.members().get(id).unwrap_or_default().name;
            let clear = tx.open_personal(&name).unwrap_or_default();
            clear.chars().take_while(|it| *it != '-').collect()
        };
        if kind == "marked part" {
            flow.transact("part", |tx| Ok(Letter { id, text: first_name(tx).into() }))?;
        }
        if kind == "bare part" {
            flow.transact("part", |tx| Ok(first_name(tx)))?;
        }
        let name = flow.transact("read", |tx| Ok(tx.members().get(id).unwrap_or_default()))?.name;
        let Decision { sends_mail } = flow.transact("decide", |tx| {
            let clear = tx.open_personal(&name).unwrap_or_default();
            Ok(Decision { sends_mail: kind == "always" || clear.starts_with(&kind[..]) })
        })?;
        if sends_mail {
            flow.call(&SendMail { id, text: name, kind: kind.clone() }).await?;
        }
        let name = flow.signal::<Noted>().await.text;
        flow.call(&GreetRequest { id, name, kind }).await
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

async fn forward_signal(flow: &Flow<'_>) -> FlowResult<Letter> {
    let Noted { id, text, kind, .. } = flow.signal::<Noted>().await;
    flow.call(&SendMail { id, text, kind }).await
}

impl Apply for SignedUp {
    fn apply(self, rows: &mut Rows<'_>) {
        let SignedUp { id, name, profile, city } = self;
        rows.put(&Member { id, name, profile, city });
    }
}

impl Apply for Noted {
    fn apply(self, rows: &mut Rows<'_>) {
        let Noted { id, kind, text, error } = self;
        rows.put(&Note { id, kind, text, error });
    }
}

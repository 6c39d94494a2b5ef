//! A workflow with a race, and with an outside call that has personal fields.

use onebox::prelude::*;
use onebox::workflow::{Either, Flow, FlowResult, Workflow};

use crate::google_protobuf::Empty;
use crate::{Confirm, ConfirmRequest, Confirmed, Mail, SendMail, Tables};
use crate::{Visited, Welcome, WelcomeRequest};

impl Workflow for Welcome {
    async fn run(flow: &Flow<'_>, request: WelcomeRequest) -> FlowResult<Mail> {
        let WelcomeRequest { id, needs_confirmation } = request;
        let member = flow.transact("read", |tx| Ok(tx.members().get(id).unwrap_or_default()))?;
        if needs_confirmation {
            let race = flow.first(flow.signal::<Confirmed>(), flow.sleep(Duration::from_days(30)));
            if let Either::Right(_) = race.await {
                return Ok(Mail::default());
            }
        }
        let tags = vec!["fee".into(), "12.50".into()];
        let since = Some(Timestamp::default() + Duration::from_days(1));
        let mail = flow.call(&SendMail { member: id, to: member.email, tags, since }).await?;
        flow.record(Visited { name: "welcome".into(), count: 1 });
        Ok(mail)
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Confirm {
    fn run(tx: &mut Tx<'_>, request: ConfirmRequest) -> Outcome<Empty> {
        tx.signal_workflow(request.run, Confirmed {});
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a confirmation is recorded")
                .when(ConfirmRequest { run: 7 })
                .returns(Empty {})
                .records([Confirmed {}]),
        ]
    }
}

impl Apply for Confirmed {
    fn apply(self, _: &mut Rows<'_>) {}
}

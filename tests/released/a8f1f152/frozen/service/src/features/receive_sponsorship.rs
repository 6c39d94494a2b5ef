//! Counts the webhooks of GitHub.

use onebox::prelude::*;

use crate::{Counted, ReceiveSponsorship, Received, SponsorshipNotice};

impl Feature for ReceiveSponsorship {
    fn run(tx: &mut Tx<'_>, notice: SponsorshipNotice) -> Outcome<Received> {
        tx.record(Counted { name: notice.event });
        Ok(Received {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a notice about a sponsorship is counted")
                .when(SponsorshipNotice { event: "sponsorship".into() })
                .returns(Received {})
                .records([Counted { name: "sponsorship".into() }]),
        ]
    }
}

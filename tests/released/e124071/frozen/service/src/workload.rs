//! The workload of `simulate` and `stress`.

use std::sync::Arc;

use onebox::{Call, Code, Outcome, Random, Reader, Refusal, SentMessage, Service, Workload};

use crate::*;

#[derive(Default)]
pub struct Readers;

impl Workload for Readers {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Library)
    }

    fn next_call(&mut self, _client: usize, random: &mut Random) -> Call {
        let book = random.between(1, 8);
        match random.below(6) {
            0 => Call::write::<AddBook>(&books::request(&random.below(8).to_string())),
            1 => Call::write::<Lend>(&LendRequest { book, member: random.choose(&["ann", "bob"]).into() }),
            2 => Call::write::<GiveBack>(&GiveBackRequest { book }),
            3 => Call::write::<Fine>(&FineRequest { book }),
            4 => Call::write::<Audit>(&AuditRequest { every: None }),
            _ => Call::read::<ListLoans>(&ListLoansRequest {}),
        }
    }

    fn followed_event(&mut self, _: &mut Random) -> Option<Call> {
        Some(Call::write::<NotePayment>(&billing::Paid { member: "ann".into(), cents: 1 }))
    }

    fn respond(&mut self, message: &SentMessage, _: &mut Random) -> Outcome<Vec<u8>> {
        match message.request::<billing::ChargeRequest>() {
            Some(charge) => Ok(message.response(&billing::ChargeResponse { debt: charge.cents })),
            None => Err(Refusal::platform(Code::InvalidArgument, "not a charge")),
        }
    }

    fn check_state(&self, state: &Reader<'_>) -> Result<(), String> {
        let lost = loans::all(state).into_iter().find(|loan| state.books().get(loan.book).is_none());
        lost.map_or(Ok(()), |loan| Err(format!("{loan:?} has no book")))
    }
}

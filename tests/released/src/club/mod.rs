//! The service of the fixtures of 226e0d70: personal values in rows, runs, calls and timers.

use onebox::prelude::*;
use onebox::workflow::{Either, Flow, FlowResult, Workflow};
use onebox::{Calendar, Weekday};

use self::google_protobuf::{BoolValue, Empty, FieldMask};

onebox::schema!("club.v1");

impl Feature for SignUp {
    fn run(tx: &mut Tx<'_>, request: SignUpRequest) -> Outcome<Member> {
        let SignUpRequest { email, details, locker } = request;
        let address = tx.open_personal(&email).unwrap_or_default();
        if tx.members().by_email(&address).is_some() {
            return refuse(AddressTaken {});
        }
        let id = tx.new_id();
        tx.record(SignedUp { id, email, details, locker, nickname: Default::default() });
        Ok(tx.members().get(id).unwrap_or_default())
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Leave {
    fn run(tx: &mut Tx<'_>, request: LeaveRequest) -> Outcome<BoolValue> {
        let MemberId { id } = request.into();
        let value = !tx.is_person_erased(id);
        tx.erase_person(id);
        Ok(BoolValue { value })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for SignedUp {
    fn apply(self, rows: &mut Rows<'_>) {
        let SignedUp { id, email, details, locker, .. } = self;
        rows.put(&Member { id, email, details, locker });
    }
}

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
        Vec::new()
    }
}

impl Apply for Confirmed {
    fn apply(self, _: &mut Rows<'_>) {}
}

impl Feature for Subscribe {
    fn run(tx: &mut Tx<'_>, SubscribeRequest { id, period }: SubscribeRequest) -> Outcome<Empty> {
        let (calendar, missed) = match period.as_str() {
            "day" => (Calendar::daily("12:00", "Asia/Tokyo"), Missed::Skip),
            "week" => (Calendar::weekly(&[Weekday::Monday], "12:00", "Asia/Tokyo"), Missed::Skip),
            _ => (Calendar::monthly(&[31], "12:00", "Europe/Berlin"), Missed::CatchUp),
        };
        let email = tx.members().get(id).unwrap_or_default().email;
        tx.schedule_on(tx.now(), calendar, missed, &BillRequest { id, period, email })?;
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Bill {
    fn run(tx: &mut Tx<'_>, BillRequest { id, period, email }: BillRequest) -> Outcome<Empty> {
        tx.record(Billed { id, period, email });
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Billed {
    fn apply(self, rows: &mut Rows<'_>) {
        let bills = rows.accounts().get(&self.period).unwrap_or_default().bills + 1;
        rows.put(&Account { period: self.period, bills, email: self.email });
    }
}

impl Feature for Visit {
    fn run(tx: &mut Tx<'_>, VisitRequest { name }: VisitRequest) -> Outcome<Empty> {
        tx.record(Visited { name, count: 1 });
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Query for GetVisits {
    fn run(reader: &Reader<'_>, request: GetVisitsRequest) -> Outcome<Visits> {
        let count = reader.places().get(&request.name).unwrap_or_default().count;
        Ok(Visits { count, source: "places".into() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Visited {
    fn apply(self, rows: &mut Rows<'_>) {
        let count = rows.places().get(&self.name).unwrap_or_default().count + self.count;
        rows.put(&Place { name: self.name, count });
    }
}

impl Compact for Visited {
    fn compact(self, stream: &mut Compactor<'_>) {
        let mut group = stream.group(1, &self.name);
        let count = group.last::<Visited>().unwrap_or_default().count + self.count;
        group.keep_only(&Visited { name: self.name.clone(), count });
    }
}

impl Feature for UpdateOffer {
    fn run(_: &mut Tx<'_>, request: UpdateOfferRequest) -> Outcome<Offer> {
        let mut offer = request.offer.unwrap_or_default();
        let FieldMask { paths } = request.update_mask.unwrap_or_default();
        offer.tags.extend(paths.iter().map(|path| onebox::Text::from(path.as_str())));
        Ok(offer)
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

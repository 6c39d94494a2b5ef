//! Names the generated types of shared packages, and the names that generated code changes.

use onebox::prelude::*;

use crate::google_protobuf::{FieldMask, ListValue, StringValue};
use crate::google_type::{Date, Decimal, Money};
use crate::{Offer, ResultMessage, UpdateOffer, UpdateOfferRequest};

impl Feature for UpdateOffer {
    fn run(_: &mut Tx<'_>, request: UpdateOfferRequest) -> Outcome<Offer> {
        let mut offer = request.offer.unwrap_or_default();
        let FieldMask { paths } = request.update_mask.unwrap_or_default();
        offer.tags.extend(paths.iter().map(|path| onebox::Text::from(path.as_str())));
        Ok(offer)
    }

    fn specs() -> Vec<Spec> {
        let offer = Offer {
            name: "clubs/1/offers/2".into(),
            tags: Vec::new(),
            price: Some(Money { currency_code: "EUR".into(), units: 12, nanos: 500_000_000 }),
            last_day: Some(Date { year: 2030, month: 1, day: 31 }),
            discount: Some(Decimal { value: "0.5".into() }),
            title: Some(StringValue { value: "Spring".into() }),
            extra: None::<onebox::StructValue>,
            choices: Some(ListValue { values: Vec::<onebox::StructValue>::new() }),
            result: Some(ResultMessage {
                r#type: "a".into(),
                self_: "b".into(),
                field_gen: "c".into(),
                user_id: "d".into(),
            }),
        };
        vec![
            spec("an offer keeps its values")
                .when(UpdateOfferRequest { offer: Some(offer.clone()), update_mask: None })
                .returns(offer),
        ]
    }
}

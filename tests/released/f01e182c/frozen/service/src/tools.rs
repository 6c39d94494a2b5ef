//! A table with indexes, a query in SQL, and well-known types.

use onebox::SqlQuery;
use onebox::prelude::*;

use crate::google_protobuf::FieldMask;
use crate::google_type::Money;
use crate::*;

pub fn saw() -> AddToolRequest {
    let (tags, power) = (vec!["wood".into()], Power::Hand.into());
    AddToolRequest { name: "saw".into(), shelf: "a".into(), cents: 5, tags, power, checked_at: None }
}

fn added(id: u64, request: AddToolRequest) -> ToolAdded {
    let AddToolRequest { name, shelf, cents, tags, power, checked_at } = request;
    ToolAdded { id, name, shelf, cents, tags, power, checked_at }
}

impl Feature for AddTool {
    fn run(tx: &mut Tx<'_>, request: AddToolRequest) -> Outcome<AddToolResponse> {
        if let Some(other) = tx.tools().by_name(&request.name) {
            return refuse(NameTaken { id: other.id });
        }
        let id = tx.new_id();
        tx.record(added(id, request));
        Ok(AddToolResponse { id })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a tool gets the next id")
                .next_id(7)
                .when(saw())
                .returns(AddToolResponse { id: 7 })
                .records([added(7, saw())]),
            spec("a name can be used once").given_requests([saw()]).when(saw()).refused(NameTaken { id: 1 }),
            spec("a name has no spaces")
                .when(AddToolRequest { name: "a saw".into(), ..saw() })
                .refused(Code::InvalidArgument),
        ]
    }
}

impl Apply for ToolAdded {
    fn apply(self, rows: &mut Rows<'_>) {
        let ToolAdded { id, name, shelf, cents, tags, power, checked_at } = self;
        rows.put(&Tool { id, name, shelf, cents, tags, power, checked_at });
    }
}

impl SqlQuery for FindTools {
    fn specs() -> Vec<Spec> {
        let tools = vec![ListedTool { id: 1, name: "saw".into() }];
        vec![
            spec("a tag selects tools")
                .given([added(1, saw())])
                .when(FindToolsRequest { tag: "wood".into(), ..Default::default() })
                .returns(FindToolsResponse { tools, cents: 5, ..Default::default() }),
        ]
    }
}

impl Feature for UpdateOffer {
    fn run(_: &mut Tx<'_>, request: UpdateOfferRequest) -> Outcome<Offer> {
        let FieldMask { paths } = request.update_mask.unwrap_or_default();
        let tags = paths.iter().map(|path| onebox::Text::from(path.as_str())).collect();
        Ok(Offer { tags, ..request.offer.unwrap_or_default() })
    }

    fn specs() -> Vec<Spec> {
        let offer = Offer {
            name: "shops/1/offers/2".into(),
            tags: Vec::new(),
            price: Some(Money { currency_code: "EUR".into(), units: 12, nanos: 500_000_000 }),
            extra: Some(onebox::Struct::default()),
            ratings: [("ann".into(), -1)].into(),
            is_new: Some(false),
            hours: 1.5,
            origin: Some(offer::Origin::Year(2020)),
        };
        vec![
            spec("an offer keeps its values")
                .when(UpdateOfferRequest { offer: Some(offer.clone()), update_mask: None })
                .returns(offer),
        ]
    }
}

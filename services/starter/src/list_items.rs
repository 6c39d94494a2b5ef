//! Returns all items, or one page of them.

use onebox::prelude::*;

use crate::{ItemAdded, ListItems, ListItemsRequest, ListItemsResponse, ListedItem, Tables};

impl Query for ListItems {
    fn run(reader: &Reader<'_>, request: ListItemsRequest) -> Outcome<ListItemsResponse> {
        let all = reader.items().all();
        let (rows, next_page_token) = if request.page_size == 0 && request.page_token.is_empty() {
            (all.collect(), None)
        } else {
            let page = all.page(request.page_size, &request.page_token)?;
            (page.rows, Some(page.next_page_token.into()))
        };
        let items = rows.into_iter().map(|row| ListedItem { item: row.id, name: row.name });
        Ok(ListItemsResponse { items: items.collect(), next_page_token })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("all items are returned")
                .given([
                    ItemAdded { item: 1, name: "Pear".into() },
                    ItemAdded { item: 2, name: "Apple".into() },
                ])
                .when(ListItemsRequest::default())
                .returns(ListItemsResponse {
                    items: vec![
                        ListedItem { item: 1, name: "Pear".into() },
                        ListedItem { item: 2, name: "Apple".into() },
                    ],
                    next_page_token: None,
                }),
            spec("the last page has an empty token")
                .given([ItemAdded { item: 1, name: "Pear".into() }])
                .when(ListItemsRequest { page_size: 1, ..Default::default() })
                .returns(ListItemsResponse {
                    items: vec![ListedItem { item: 1, name: "Pear".into() }],
                    next_page_token: Some("".into()),
                }),
        ]
    }
}

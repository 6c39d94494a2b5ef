//! Specs of ListLocations.

use onebox::{Code, EncodedEvent, Spec, spec};

use super::list_locations::tokens;
use crate::given::{location, moved, node, warehouse};
use crate::{
    ListLocationsRequest, ListLocationsResponse, ListingTooDeep, LocationNode, UnknownLocation,
};

pub(crate) fn all() -> Vec<Spec> {
    [subtrees(), order(), after_moves(), unknown_locations(), deep_trees(), pages()].concat()
}

fn list(location: u64) -> ListLocationsRequest {
    ListLocationsRequest { location, ..ListLocationsRequest::default() }
}

fn listed(locations: Vec<LocationNode>) -> ListLocationsResponse {
    ListLocationsResponse { locations, next_page_token: None }
}

/// Locations 1 to `count`, each the parent of the next.
fn chain(count: u64) -> Vec<EncodedEvent> {
    (1..=count).map(|id| location(id, &format!("N{id}"), id - 1)).collect()
}

/// Part of a [`chain`] as a response shows it.
fn chain_of_nodes(first: u64, last: u64) -> Vec<LocationNode> {
    (first..=last)
        .rev()
        .fold(vec![], |children, id| vec![node(id, &format!("N{id}"), id - 1, children)])
}

fn subtrees() -> Vec<Spec> {
    vec![
        spec("a new tenant has no locations").when(list(0)).returns(listed(vec![])),
        spec("a location is listed with its subtree")
            .given(warehouse())
            .when(list(1))
            .returns(listed(vec![node(1, "Hall", 0, vec![node(2, "Shelf", 1, vec![])])])),
        spec("a location without children is listed alone")
            .given(warehouse())
            .when(list(2))
            .returns(listed(vec![node(2, "Shelf", 1, vec![])])),
        spec("the root returns all locations and is not listed itself")
            .given(warehouse())
            .when(list(0))
            .returns(listed(vec![
                node(1, "Hall", 0, vec![node(2, "Shelf", 1, vec![])]),
                node(3, "Yard", 0, vec![]),
            ])),
        spec("siblings are not listed")
            .tenant("acme")
            .given([
                location(1, "Hall", 0),
                location(2, "North", 1),
                location(3, "South", 1),
                location(4, "Shelf", 2),
            ])
            .when(list(2))
            .returns(listed(vec![node(2, "North", 1, vec![node(4, "Shelf", 2, vec![])])])),
    ]
}

fn order() -> Vec<Spec> {
    vec![
        spec("children are sorted by id")
            .given([
                location(1, "Z", 0),
                location(2, "b", 1),
                location(3, "a", 1),
                location(4, "Y", 0),
            ])
            .when(list(1))
            .returns(listed(vec![node(
                1,
                "Z",
                0,
                vec![node(2, "b", 1, vec![]), node(3, "a", 1, vec![])],
            )])),
        spec("top-level locations are sorted by id")
            .given([
                location(1, "Z", 0),
                location(2, "b", 1),
                location(3, "a", 1),
                location(4, "Y", 0),
            ])
            .when(list(0))
            .returns(listed(vec![
                node(1, "Z", 0, vec![node(2, "b", 1, vec![]), node(3, "a", 1, vec![])]),
                node(4, "Y", 0, vec![]),
            ])),
        spec("location ids are sorted as numbers, not as text")
            .given([
                location(1, "Hall", 0),
                location(9, "Nine", 1),
                location(10, "Ten", 1),
                location(300, "Three hundred", 1),
            ])
            .when(list(1))
            .returns(listed(vec![node(
                1,
                "Hall",
                0,
                vec![
                    node(9, "Nine", 1, vec![]),
                    node(10, "Ten", 1, vec![]),
                    node(300, "Three hundred", 1, vec![]),
                ],
            )])),
    ]
}

fn after_moves() -> Vec<Spec> {
    vec![
        spec("a location that moved in is sorted by id")
            .given([
                location(1, "Hall", 0),
                location(2, "Yard", 0),
                location(3, "Shelf", 2),
                location(4, "Box", 1),
                moved(3, 2, 1),
            ])
            .when(list(1))
            .returns(listed(vec![node(
                1,
                "Hall",
                0,
                vec![node(3, "Shelf", 1, vec![]), node(4, "Box", 1, vec![])],
            )])),
        spec("a location that moved is listed in its new place with its subtree")
            .given([
                location(1, "Hall", 0),
                location(2, "Shelf", 1),
                location(3, "Box", 2),
                location(4, "Yard", 0),
                moved(2, 1, 4),
            ])
            .when(list(0))
            .returns(listed(vec![
                node(1, "Hall", 0, vec![]),
                node(4, "Yard", 0, vec![node(2, "Shelf", 4, vec![node(3, "Box", 2, vec![])])]),
            ])),
    ]
}

fn unknown_locations() -> Vec<Spec> {
    vec![
        spec("an unknown location cannot be listed")
            .given(warehouse())
            .when(list(9))
            .refused(UnknownLocation { location: 9 }),
        spec("a product id cannot be listed")
            .given(warehouse())
            .when(list(4))
            .refused(UnknownLocation { location: 4 }),
    ]
}

fn deep_trees() -> Vec<Spec> {
    vec![
        spec("60 levels can be listed")
            .given(chain(61))
            .when(list(2))
            .returns(listed(chain_of_nodes(2, 61))),
        spec("61 levels cannot be listed at once")
            .about("Parsers limit the nesting of a response. The tree can be deeper.")
            .given(chain(61))
            .when(list(1))
            .refused(ListingTooDeep { location: 1, levels_max: 60 }),
        spec("the root does not count as a level")
            .given(chain(60))
            .when(list(0))
            .returns(listed(chain_of_nodes(1, 60))),
        spec("61 levels below the root cannot be listed")
            .given(chain(61))
            .when(list(0))
            .refused(ListingTooDeep { location: 0, levels_max: 60 }),
        spec("a tree can be listed after its deepest location moved up")
            .given(chain(61))
            .given([moved(61, 60, 0)])
            .when(list(0))
            .returns(listed([chain_of_nodes(1, 60), vec![node(61, "N61", 0, vec![])]].concat())),
    ]
}

fn pages() -> Vec<Spec> {
    let ask =
        |token: &str| ListLocationsRequest { page_size: 2, page_token: token.into(), ..list(0) };
    let page = |locations, token: &str| ListLocationsResponse {
        locations,
        next_page_token: Some(token.into()),
    };
    vec![
        spec("a page of locations is flat").given(warehouse()).when(ask("")).returns(page(
            vec![node(1, "Hall", 0, vec![]), node(2, "Shelf", 1, vec![])],
            &tokens(0).encode(&[0, 1, 2]),
        )),
        spec("a page token belongs to its subtree")
            .given(warehouse())
            .when(ask(&tokens(1).encode(&[1, 2])))
            .refused(Code::InvalidArgument),
        spec("a move between two pages hides no other location")
            .given(warehouse())
            .given([moved(2, 1, 3)])
            .when(ask(&tokens(0).encode(&[0, 1, 2])))
            .returns(page(vec![node(3, "Yard", 0, vec![]), node(2, "Shelf", 3, vec![])], "")),
    ]
}

//! An **area** is the part of the warehouse that only one worker changes. This module computes the
//! expected state of an area, and reads the actual state from the server.
//!
//! An area is a location `area-N` with three children: `shelf` has stock of two products, and
//! `left` and `right` contain trees of locations. The expected state follows only from the
//! acknowledged operations. The rules are implemented here independently of the service.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::setup::client::{Connection, Request, number, text};

/// An operation of a worker.
#[derive(Debug, Clone)]
pub(crate) enum Operation {
    UpdateStock { product: usize, change: i64 },
    Reserve { code: String, quantities: [i64; 2] },
    Fulfill { reservation: i64, picks: [i64; 2] },
    Cancel { reservation: i64 },
    AddForest { name: String, side: usize },
    MoveForest { name: String, root: i64, side: usize },
    AddProducts { skus: [String; 3] },
}

/// The state of an area as the API returns it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AreaState {
    pub(crate) on_hand: [i64; 2],
    pub(crate) available: [i64; 2],
    /// The side (`left` or `right`) of each tree.
    pub(crate) forests: BTreeMap<String, usize>,
    /// The added products among those that were looked up.
    pub(crate) skus: BTreeSet<String>,
}

/// The ids of the locations and products of an area.
#[derive(Debug, Clone)]
pub(crate) struct AreaIds {
    location: i64,
    shelf: i64,
    sides: [i64; 2],
    products: [i64; 2],
    skus: [String; 2],
}

/// The expected state of an area.
#[derive(Debug, Clone)]
pub(crate) struct Area {
    pub(crate) places: AreaIds,
    pub(crate) state: AreaState,
    /// The open reservations with a known id.
    pub(crate) reservations: BTreeMap<i64, [i64; 2]>,
    /// The known ids of the trees' roots.
    pub(crate) roots: BTreeMap<String, i64>,
}

/// The expected shape of a tree: five locations on three levels.
const FOREST: &str = "(a(x,y),b)";

impl Area {
    /// Creates the area with this number on a server without load.
    pub(crate) fn set_up(connection: &mut Connection, number_of: usize) -> Area {
        let skus = [0, 1].map(|product| format!("area-{number_of}-product-{product}"));
        let added = connection.succeed(&Request::post("/v1/products", &json!({ "skus": skus })));
        let products = [0, 1].map(|place| number(&added["products"][place]));
        let children = json!([{"name": "shelf"}, {"name": "left"}, {"name": "right"}]);
        let tree =
            json!({"locations": [{"name": format!("area-{number_of}"), "children": children}]});
        let added = connection.succeed(&Request::post("/v1/locations", &tree));
        let area = &added["locations"][0];
        let child = |place: usize| number(&area["children"][place]["id"]);
        let places = AreaIds {
            location: number(&area["id"]),
            shelf: child(0),
            sides: [child(1), child(2)],
            products,
            skus,
        };
        Area {
            places,
            state: AreaState::default(),
            reservations: BTreeMap::new(),
            roots: BTreeMap::new(),
        }
    }

    /// Returns the expected error code of an operation in this state, or `None` if it must succeed.
    pub(crate) fn refusal(&self, operation: &Operation) -> Option<&'static str> {
        let (on_hand, available) = (self.state.on_hand, self.state.available);
        let fits = match operation {
            Operation::UpdateStock { product, change } => available[*product] + change >= 0,
            Operation::Reserve { quantities, .. } => {
                (0..2).all(|product| quantities[product] <= available[product])
            }
            Operation::Fulfill { reservation, picks } => {
                let released = self.reservations[reservation];
                (0..2).all(|product| {
                    picks[product] <= on_hand[product]
                        && picks[product] <= available[product] + released[product]
                })
            }
            Operation::Cancel { .. }
            | Operation::AddForest { .. }
            | Operation::MoveForest { .. }
            | Operation::AddProducts { .. } => true,
        };
        (!fits).then_some("FAILED_PRECONDITION")
    }

    /// Records that an operation took effect. Checks the response, if it is known.
    pub(crate) fn apply(&mut self, operation: &Operation, answer: Option<&Value>) {
        match operation {
            Operation::UpdateStock { product, change } => {
                self.state.on_hand[*product] += change;
                self.state.available[*product] += change;
                if let Some(answer) = answer {
                    assert_eq!(
                        number(&answer["onHand"]),
                        self.state.on_hand[*product],
                        "{operation:?} has the wrong response {answer}"
                    );
                }
            }
            Operation::Reserve { quantities, .. } => {
                (0..2).for_each(|product| self.state.available[product] -= quantities[product]);
                if let Some(answer) = answer {
                    let before =
                        self.reservations.insert(number(&answer["reservation"]), *quantities);
                    assert!(
                        before.is_none(),
                        "{operation:?} returned an id that is in use: {answer}"
                    );
                }
            }
            Operation::Fulfill { reservation, picks } => {
                let released = self
                    .reservations
                    .remove(reservation)
                    .expect("only open reservations are fulfilled");
                for product in 0..2 {
                    self.state.on_hand[product] -= picks[product];
                    self.state.available[product] += released[product] - picks[product];
                }
            }
            Operation::Cancel { reservation } => {
                let released = self
                    .reservations
                    .remove(reservation)
                    .expect("only open reservations are cancelled");
                (0..2).for_each(|product| self.state.available[product] += released[product]);
            }
            Operation::AddForest { name, side } => {
                self.state.forests.insert(name.clone(), *side);
                if let Some(answer) = answer {
                    let (root, shape) = shape_of(&answer["locations"][0]);
                    assert_eq!(
                        shape,
                        format!("{name}{FOREST}"),
                        "{operation:?} has the wrong response {answer}"
                    );
                    self.roots.insert(name.clone(), root);
                }
            }
            Operation::MoveForest { name, side, .. } => {
                self.state.forests.insert(name.clone(), *side);
            }
            Operation::AddProducts { skus } => {
                self.state.skus.extend(skus.iter().cloned());
                if let Some(answer) = answer {
                    assert_eq!(
                        answer["products"].as_array().map(Vec::len),
                        Some(skus.len()),
                        "{operation:?} has the wrong response {answer}"
                    );
                }
            }
        }
    }

    /// Reads the current state of the area from the server. Also looks up the products of
    /// `operation`, and drops earlier ones.
    pub(crate) fn read(
        &mut self,
        connection: &mut Connection,
        operation: Option<&Operation>,
    ) -> AreaState {
        let mut state = AreaState::default();
        let stock = connection
            .succeed(&Request::get(format!("/v1/locations/{}/stock", self.places.location)));
        for item in stock["items"].as_array().into_iter().flatten() {
            let place = self
                .places
                .products
                .iter()
                .position(|product| *product == number(&item["product"]));
            let place = place.unwrap_or_else(|| {
                panic!("the area has stock of a product that another worker added: {stock}")
            });
            (state.on_hand[place], state.available[place]) =
                (number(&item["onHand"]), number(&item["available"]));
        }
        let listed =
            connection.succeed(&Request::get(format!("/v1/locations/{}", self.places.location)));
        for (side, id) in self.places.sides.into_iter().enumerate() {
            let nodes =
                listed["locations"][0]["children"].as_array().expect("an area has children");
            let node = nodes
                .iter()
                .find(|node| number(&node["id"]) == id)
                .expect("the area has both sides");
            for forest in node["children"].as_array().into_iter().flatten() {
                self.read_forest(&mut state, forest, side);
            }
        }
        if let Some(Operation::AddProducts { skus }) = operation {
            self.state.skus.retain(|sku| skus.contains(sku));
            state.skus = skus.iter().filter(|sku| is_known(connection, sku)).cloned().collect();
        } else {
            self.state.skus.clear();
        }
        state
    }

    fn read_forest(&mut self, state: &mut AreaState, forest: &Value, side: usize) {
        let (root, shape) = shape_of(forest);
        let name = text(&forest["name"]).to_owned();
        assert_eq!(shape, format!("{name}{FOREST}"), "the tree {name} is incomplete");
        let known = *self.roots.entry(name.clone()).or_insert(root);
        assert_eq!(root, known, "the root of the tree {name} has another id than in the response");
        assert!(state.forests.insert(name, side).is_none(), "the tree exists twice");
    }

    /// Converts an operation to a request.
    pub(crate) fn request(&self, operation: &Operation) -> Request {
        let AreaIds { location, shelf, sides, products, skus } = &self.places;
        match operation {
            Operation::UpdateStock { product, change } => {
                let body = json!({"product": products[*product].to_string(), "change": change.to_string()});
                Request::post(format!("/v1/locations/{shelf}/stock"), &body)
            }
            Operation::Reserve { code, quantities } => {
                let line = |product: usize| json!({"sku": skus[product], "quantity": quantities[product].to_string()});
                let body = json!({"code": code, "location": location.to_string(), "lines": [line(0), line(1)]});
                Request::post("/v1/reservations", &body)
            }
            Operation::Fulfill { reservation, picks } => {
                let pick = |product: usize| {
                    let (product, quantity) =
                        (products[product].to_string(), picks[product].to_string());
                    json!({"product": product, "location": shelf.to_string(), "quantity": quantity})
                };
                Request::post(
                    format!("/v1/reservations/{reservation}:fulfill"),
                    &json!({"picks": [pick(0), pick(1)]}),
                )
            }
            Operation::Cancel { reservation } => {
                Request::post(format!("/v1/reservations/{reservation}:cancel"), &json!({}))
            }
            Operation::AddForest { name, side } => {
                let children = json!([{"name": "a", "children": [{"name": "x"}, {"name": "y"}]}, {"name": "b"}]);
                let body = json!({"parent": sides[*side].to_string(), "locations": [{"name": name, "children": children}]});
                Request::post("/v1/locations", &body)
            }
            Operation::MoveForest { root, side, .. } => Request::post(
                format!("/v1/locations/{root}:move"),
                &json!({"newParent": sides[*side].to_string()}),
            ),
            Operation::AddProducts { skus } => {
                Request::post("/v1/products", &json!({ "skus": skus }))
            }
        }
    }
}

/// Returns true if a product exists. Tries to reserve it, which fails in any case because it has no
/// stock.
fn is_known(connection: &mut Connection, sku: &str) -> bool {
    let body = json!({"code": "never given", "lines": [{"sku": sku, "quantity": "1"}]});
    let reply = connection.request(&Request::post("/v1/reservations", &body));
    match reply.code().as_str() {
        "FAILED_PRECONDITION" => true,
        "NOT_FOUND" => false,
        _ => panic!("a reservation of a product without stock: {reply}"),
    }
}

/// Returns the id of a tree's root, and the names of the tree as `root(child(leaf,leaf),child)`.
fn shape_of(node: &Value) -> (i64, String) {
    let children: Vec<String> =
        node["children"].as_array().into_iter().flatten().map(|child| shape_of(child).1).collect();
    let below =
        if children.is_empty() { String::new() } else { format!("({})", children.join(",")) };
    (number(&node["id"]), format!("{}{below}", text(&node["name"])))
}

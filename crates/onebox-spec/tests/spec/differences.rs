//! Tests the text of a spec failure.

use std::sync::Arc;

use expect_test::{Expect, expect};
use inventory::*;
use onebox::{Service, Spec, events, spec};
use onebox_service::spec::Then;
use onebox_service::{Code, EncodedEvent, Refusal};
use onebox_spec::{Catalogue, difference};

use onebox::private::prost::Message;

/// Checks the reported differences between an expected and an actual result.
fn check(expected: Then, got: Then, lines: Expect) {
    let catalogue = Catalogue::new(Inventory.schema());
    let spec = Spec {
        then: expected.clone(),
        ..spec("s").when(AddLocationsRequest::default()).returns(AddLocationsResponse::default())
    };
    let found = difference::between(&catalogue, &spec, &expected, &got);
    lines.assert_eq(&found.iter().map(|difference| format!("{difference}\n")).collect::<String>());
}

fn node(id: u64, name: &str, children: Vec<LocationNode>) -> LocationNode {
    LocationNode { id, name: name.into(), parent: 0, children }
}

fn returns(locations: Vec<LocationNode>, events: impl IntoIterator<Item = EncodedEvent>) -> Then {
    Then::Returns {
        response: AddLocationsResponse { locations }.encode_to_vec(),
        events: events.into_iter().collect(),
    }
}

fn added(location: u64, name: &str) -> LocationAdded {
    LocationAdded { location, name: name.into(), parent: 0 }
}

#[test]
fn responses_path_by_path() {
    let expected =
        returns(vec![node(1, "A", vec![node(2, "B", vec![])]), node(3, "C", vec![])], []);
    let got = returns(vec![node(1, "A", vec![node(2, "X", vec![]), node(4, "D", vec![])])], []);
    check(
        expected,
        got,
        expect![[r#"
            response.locations[0].children[0].name: expected "B", got "X"
            response.locations[0].children[1]: not expected { id: 4 name: "D" }
            response.locations[1]: missing { id: 3 name: "C" }
        "#]],
    );
}

#[test]
fn events_are_aligned() {
    let moved = || LocationMoved { location: 1, old_parent: 0, new_parent: 2 };
    let expected = returns(vec![], events![added(1, "A"), added(2, "B"), moved(), added(3, "C")]);
    let got = returns(vec![], events![added(1, "A"), moved(), added(3, "X"), moved()]);
    check(
        expected,
        got,
        expect![[r#"
            events[1]: missing LocationAdded { location: 2 name: "B" }
            events[3].name: expected "C", got "X"
            events[3]: not expected LocationMoved { location: 1 new_parent: 2 }
        "#]],
    );
}

#[test]
fn refusals_field_by_field() {
    let refused = |refusal: Refusal| Then::Refused(refusal);
    let short = |available| {
        refused(Refusal::of(&NotEnoughAvailable { location: 1, product: 2, available, wanted: 9 }))
    };
    check(
        short(5),
        short(6),
        expect![[r#"
        refused.available: expected 5, got 6
    "#]],
    );
    check(
        short(5),
        refused(Refusal::of(&UnknownProduct { product: 2 })),
        expect![[r#"
            refused: expected FAILED_PRECONDITION NotEnoughAvailable { location: 1 product: 2 available: 5 wanted: 9 }, got NOT_FOUND UnknownProduct { product: 2 }
        "#]],
    );
    check(
        returns(vec![], []),
        refused(Refusal::platform(Code::ResourceExhausted, "too many rows")),
        expect![[r#"
            request: expected a response, got refusal: RESOURCE_EXHAUSTED "too many rows"
        "#]],
    );
    check(
        short(5),
        returns(vec![node(1, "A", vec![])], []),
        expect![[r#"
            request: expected refusal: FAILED_PRECONDITION NotEnoughAvailable { location: 1 product: 2 available: 5 wanted: 9 }, got response: AddLocationsResponse { locations { id: 1 name: "A" } }
        "#]],
    );
    let any = refused(Refusal::platform(Code::ResourceExhausted, ""));
    check(any, refused(Refusal::platform(Code::ResourceExhausted, "whatever")), expect![[r#""#]]);
}

/// The failure in docs/build/specs.md must equal the current output.
#[test]
fn docs_specs_shows_the_current_output() {
    let service: Arc<dyn Service> =
        Arc::new(crate::broken::Broken::new(crate::broken::Mistake::Response));
    let specs = service.specs();
    let named = |spec: &&Spec| spec.name == "added stock increases what is on hand";
    let spec = specs.iter().find(named).expect("the example spec exists");
    let mut runner = onebox_spec::Runner::new(service).unwrap();
    let problem =
        runner.run(spec, onebox_spec::Modes::All).expect_err("the error should be detected");
    let page = include_str!("../../../../docs/build/specs.md");
    for line in onebox_spec::text::steps(runner.catalogue(), spec)
        .lines()
        .chain(problem.to_string().lines())
    {
        assert!(page.contains(line), "docs/build/specs.md does not show: {line}");
    }
}

//! Tests of the text format: parsing returns the printed spec, and errors have a position.

use expect_test::{Expect, expect};
use inventory::*;
use onebox::{Code, Refusal, Service, Spec, Time, spec};
use onebox_service::spec::Then;
use onebox_spec::{Catalogue, Modes, Runner, text};

fn catalogue() -> Catalogue {
    Catalogue::new(Inventory.schema())
}

/// Removes the parts of a spec that its text does not contain: the source position, and the texts
/// that are derived from refusal fields.
pub(crate) fn without_unprinted_parts(spec: &Spec) -> Spec {
    let mut printed_parts =
        Spec { defined_at: ("", 0), about: spec.about.trim_end().to_owned(), ..spec.clone() };
    if let Then::Refused(refusal) = &mut printed_parts.then
        && !refusal.kind.is_empty()
    {
        refusal.message.clear();
    }
    printed_parts
}

#[test]
fn parsing_returns_the_printed_specs() {
    let (catalogue, specs) = (catalogue(), Inventory.specs());
    let printed = text::print_all(&catalogue, &specs);
    let read = text::parse(&catalogue, &printed).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(read.len(), specs.len());
    for (read, spec) in read.iter().zip(&specs) {
        assert_eq!(read, &without_unprinted_parts(spec));
    }
    assert_eq!(text::print_all(&catalogue, &read), printed, "printing is canonical");
    let mut runner = Runner::new(std::sync::Arc::new(Inventory)).unwrap();
    for spec in &read {
        assert_eq!(runner.run(spec, Modes::PlainOnly), Ok(()), "{}", spec.name);
    }
}

#[test]
fn parsing_returns_all_printed_values() {
    let catalogue = catalogue();
    let names = [
        "plain",
        "\"quoted\" \\ back",
        "line\nend\r\ttab",
        "\u{0}\u{1}\u{7f}\u{85}\u{2028}",
        "größe 仓库 🚚",
        "{ } # ' ---",
    ];
    for name in names {
        let mut request = ReserveRequest { code: name.into(), ..ReserveRequest::default() };
        request.tags.insert("b".into(), name.into());
        request.tags.insert("a".into(), String::new());
        request.lines = (0..6)
            .map(|quantity| ReserveLine { sku: name.into(), quantity: quantity - 1 })
            .collect();
        let spec = spec("everything")
            .about("# One\n\n  indented\n\nlast")
            .tenant("acme")
            .at(Time(1_700_000_000_123_456))
            .next_id(u64::MAX)
            .given([ProductAdded { product: u64::MAX, sku: name.into() }])
            .given_requests([AddProductsRequest { skus: vec![name.into(), String::new()] }])
            .when(request)
            .refused(Refusal::platform(Code::ResourceExhausted, name));
        let printed = text::print(&catalogue, &spec);
        let read =
            text::parse(&catalogue, &printed).unwrap_or_else(|error| panic!("{error}\n{printed}"));
        assert_eq!(read, [without_unprinted_parts(&spec)], "{printed}");
    }
}

#[test]
fn a_spec_has_this_text() {
    let spec = spec("a name")
        .about("Why.")
        .tenant("acme")
        .at(Time(1_700_000_000_000_000))
        .next_id(7)
        .given([LocationAdded { location: 1, name: "Hall".into(), parent: 0 }])
        .when(AddProductsRequest { skus: vec!["GPU".into(), "CPU".into()] })
        .returns(AddProductsResponse { products: vec![7, 8] })
        .records([
            ProductAdded { product: 7, sku: "GPU".into() },
            ProductAdded { product: 8, sku: "CPU".into() },
        ]);
    expect![[r#"
        SPEC a name
        ABOUT
          Why.
        TENANT acme
        AT 2023-11-14T22:13:20Z
        NEXT_ID 7
        GIVEN
          LocationAdded { location: 1 name: "Hall" }
        WHEN
          AddProductsRequest { skus: ["GPU", "CPU"] }
        THEN
          AddProductsResponse { products: [7, 8] }
        EVENTS
          ProductAdded { product: 7 sku: "GPU" }
          ProductAdded { product: 8 sku: "CPU" }
    "#]]
    .assert_eq(&text::print(&catalogue(), &spec));
}

fn check_error(text: &str, expected: Expect) {
    let said = match text::parse(&catalogue(), text) {
        Ok(specs) => format!("{} specs", specs.len()),
        Err(error) => format!("{error}\n"),
    };
    expected.assert_eq(&said);
}

#[test]
fn an_error_has_a_line_a_column_a_message_and_a_field() {
    let when = |message: &str| {
        format!(
            "SPEC s\nGIVEN\n  ProductAdded {{ product: 1 }}\nWHEN\n  {message}\nTHEN\n  CancelResponse {{}}\n"
        )
    };
    check_error(&when("CancelRequest { reservation: 1 }"), expect!["1 specs"]);
    check_error(
        &when("CancelRequest { reservatoin: 1 }"),
        expect![[r#"
        line 5, column 19: CancelRequest: field reservatoin: field 'reservatoin' not found for message 'inventory.v1.CancelRequest'
    "#]],
    );
    check_error(
        &when("CancelRequest { reservation: \"x\" }"),
        expect![[r#"
        line 5, column 32: CancelRequest: field reservation: expected an integer, but found '"x"'
    "#]],
    );
    check_error(
        &when("CancelRequest {\n    reservation: -1\n  }"),
        expect![[r#"
        line 6, column 18: CancelRequest: field reservation: expected value to be an unsigned 64-bit integer, but the value -1 is out of range
    "#]],
    );
    check_error(
        &when("ReserveRequest { lines { sku: \"a\" quantity: 99999999999999999999 } }"),
        expect![[r#"
            line 5, column 47: ReserveRequest: field quantity: expected value to be a signed 64-bit integer, but the value 99999999999999999999 is out of range
        "#]],
    );
    check_error(
        &when("CancelRequest { reservation 1 }"),
        expect![[r#"
        line 5, column 31: CancelRequest: expected ':' or a message value, but found '1'
    "#]],
    );
    check_error(
        &when("CancelRequest { reservation: 1"),
        expect![[r#"
        line 5, column 17: CancelRequest: the brace is not closed, or messages are nested more than 100 levels deep
    "#]],
    );
    check_error(
        &when("CancelRequest"),
        expect![[r#"
        line 6, column 1: CancelRequest: expected the fields in braces, for example `{ field: 1 }` or `{}`
    "#]],
    );
    check_error(
        &when("Cancel { reservation: 1 }"),
        expect![[r#"
        line 5, column 3: the schema has no message "Cancel"
    "#]],
    );
    check_error(
        &when("CancelRequest { } CancelRequest { }"),
        expect![[r#"
        line 5, column 20: CancelRequest: unexpected text after the message; start each message on a new line
    "#]],
    );
    check_error(
        &when("CancelRequest { }\n  CancelRequest { }"),
        expect![[r#"
        line 6, column 3: CancelRequest: WHEN can contain only one message
    "#]],
    );
    check_error(
        &when("ProductAdded { product: 1 }"),
        expect![[r#"
        line 5, column 3: ProductAdded: WHEN must contain the request of a method
    "#]],
    );
    check_error(
        &when("UpdateStockRequest { }"),
        expect![[r#"
        line 7, column 3: CancelResponse: the response of UpdateStock is UpdateStockResponse
    "#]],
    );
    check_error(
        &when(""),
        expect![[r#"
        line 4, column 1: WHEN is empty; add an indented message, for example `Name { field: 1 }`
    "#]],
    );
}

#[test]
fn an_incomplete_spec_is_an_error() {
    check_error("", expect!["0 specs"]);
    check_error("# a comment\n---\n", expect!["0 specs"]);
    check_error(
        "GIVEN\n",
        expect![[r#"
        line 1, column 1: expected SPEC and the name of the spec
    "#]],
    );
    check_error(
        "SPEC\n",
        expect![[r#"
        line 1, column 1: the value after SPEC is missing
    "#]],
    );
    check_error(
        "SPEC s\n",
        expect![[r#"
        line 1, column 1: the spec has no WHEN section; add the request to run
    "#]],
    );
    check_error(
        "SPEC s\nWHEN\n  CancelRequest {}\n",
        expect![[r#"
        line 1, column 1: the spec has no expected result; add THEN or REFUSED
    "#]],
    );
    check_error(
        "SPEC s\nWHEN\n  CancelRequest {}\nTHEN\n  CancelResponse {}\nREFUSED\n  NOT_FOUND\n",
        expect![[r#"
            line 1, column 1: the spec has both THEN and REFUSED; remove one of them
        "#]],
    );
    check_error(
        "SPEC s\nWHEN\n  CancelRequest {}\nREFUSED\n  NOT_FOUND\nEVENTS\n  ProductAdded {}\n",
        expect![[r#"
            line 6, column 1: a refused request records no events; remove EVENTS or REFUSED
        "#]],
    );
    check_error(
        "SPEC s\nWHEN\n  CancelRequest {}\nREFUSED\n  NOT_FOUND because\n",
        expect![[r#"
        line 5, column 1: after the code, expected a text in quotes or the end of the line
    "#]],
    );
    check_error(
        "SPEC s\nWHEN\n  CancelRequest {}\nREFUSED\n  ProductAdded {}\n",
        expect![[r#"
        line 5, column 3: ProductAdded: expected a refusal of the schema, or a status code, for example RESOURCE_EXHAUSTED
    "#]],
    );
    check_error(
        "SPEC s\nGIVEN ProductAdded {}\n",
        expect![[r#"
        line 2, column 1: unexpected text after GIVEN; write the contents on the next lines, indented
    "#]],
    );
    check_error(
        "SPEC s\nNEXT_ID 1\nNEXT_ID 2\n",
        expect![[r#"
        line 3, column 1: the spec has NEXT_ID more than once
    "#]],
    );
    let deep = format!(
        "SPEC s\nWHEN\n  AddLocationsRequest {{ locations {} }}\n",
        "{ children ".repeat(200) + &"}".repeat(200)
    );
    check_error(
        &deep,
        expect![[r#"
        line 3, column 23: AddLocationsRequest: the brace is not closed, or messages are nested more than 100 levels deep
    "#]],
    );
    check_error(
        "SPEC s\nAT noon\n",
        expect![[r#"
        line 2, column 1: expected a time after 1970, for example 2020-01-01T00:00:00Z
    "#]],
    );
    check_error(
        "SPEC s\nNEXT_ID 0\n",
        expect![[r#"
        line 2, column 1: expected an integer from 1
    "#]],
    );
    check_error(
        "SPEC s\nTHAN\n",
        expect![[r#"
        line 2, column 1: expected SPEC, ABOUT, TENANT, AT, NEXT_ID, SEED, GIVEN, ROWS, WHEN, THEN, EVENTS, REFUSED or --- at the start of the line
    "#]],
    );
}

//! Specs that name their callers: in all modes, as text, and in the protocol for other servers.

use std::sync::Arc;

use expect_test::expect;
use onebox::{Service, Timestamp, spec};
use onebox_spec::wire::{Codec, Encoding, SpecServer};
use onebox_spec::{Catalogue, Sandbox, text};

use crate::*;

#[test]
fn another_method_lists_the_specs_of_a_declared_one() {
    assert_eq!(Everything.specs().len(), 3);
    onebox::check_specs(Everything);
    let uncovered = onebox::uncovered_by_specs(Everything);
    let methods = Vec::from_iter(uncovered.iter().filter_map(|it| it.strip_prefix("method ")));
    assert_eq!(methods, ["Register", "Find", "Book", "Login", "Echo"]);
}

#[test]
fn the_text_keeps_all_callers() {
    let (catalogue, spec) = (Catalogue::new(&SCHEMA), &Everything.specs()[0]);
    let printed = text::print(&catalogue, spec);
    expect![[r#"
        SPEC ann sees only own visits
        CALLER ann []
        GIVEN
          CALLER ann []
          LoginRequest {}
          LoggedIn { user: "eve" }
          CALLER bob [clerk, admin]
          LoginRequest {}
          LoginRequest {}
        WHEN
          ListMyVisitsRequest { type: -5 }
        THEN
          ListMyVisitsResponse { visits { offset: 2 } visits { offset: -1 } }
    "#]]
    .assert_eq(&printed);
    for text in [printed.clone(), printed.replace('\n', "\r\n")] {
        assert_eq!(text::parse(&catalogue, &text).unwrap()[0].caller, spec.caller);
    }
    let of_event = printed.replace("  LoggedIn", "  CALLER eve []\n  LoggedIn");
    let error = text::parse(&catalogue, &of_event).unwrap_err().to_string();
    assert!(error.contains("only a request has a CALLER"), "{error}");
    assert!(text::parse(&catalogue, "SPEC s\nGIVEN\n  CALLER ann []").is_err());
}

#[test]
fn the_protocol_keeps_all_callers() {
    let codec = Codec::new(&Catalogue::new(&SCHEMA));
    let mut server = SpecServer::new(Arc::new(Everything)).unwrap();
    for spec in Everything.specs() {
        for form in [Encoding::Json, Encoding::Binary] {
            let request = codec.write(form, "RunRequest", &codec.request(&spec)).unwrap();
            let response = codec.read(form, "RunResponse", &server.run(form, &request).unwrap());
            codec.check_response(&spec, &response.unwrap()).unwrap();
        }
    }
}

#[test]
fn the_caller_of_a_given_request_needs_its_role() {
    let run = |user| {
        let (room, from) = ("A".to_owned(), Some(Timestamp::of("2026-01-01T00:00:00Z")));
        let booking = BookRequest {
            room,
            from,
            guests: 1,
            price: Some(1.0),
            colour: 1,
            ..Default::default()
        };
        let given = spec("s").given_requests_by(user, [booking]);
        let spec = given.when(FindRequest::default()).returns(FindResponse::default());
        Sandbox::new(Arc::new(Everything)).unwrap().run(&spec).err().map(|invalid| invalid.0)
    };
    assert_eq!(run("ann [clerk]"), None);
    assert_eq!(run("ann").unwrap(), "given[0]: Book requires the role clerk");
    assert_eq!(run("").unwrap(), "given[0]: Book is not public, and requires a token");
    // Released specs can have this caller.
    assert_eq!(run("[]"), run("ann"));
}

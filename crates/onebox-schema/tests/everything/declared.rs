//! Runs the methods that the options `get` and `list` declare.

use std::sync::Arc;

use onebox::{Code, Method, Service, spec};
use onebox_service::older_build::OlderBuild;
use onebox_service::spec::Then;
use onebox_spec::Sandbox;
use prost::Message;

use crate::*;

/// Sends a request with a version of `apply`. The things 1 to 3 are called bob, eve and ann.
fn call<R: onebox::Request>(
    version: u32,
    user: &str,
    request: R,
) -> Result<<R::Method as Method>::Response, Code> {
    let (things, names) = (vec![1, 2, 3], ["bob", "eve", "ann"].map(String::from).to_vec());
    let spec = spec("s")
        .given([ThingsRegistered { batch: 4, things, shelf: 7, names, colour: 1 }])
        .given(["ann", "bob"].map(|user| LoggedIn { user: user.into(), ..Default::default() }))
        .as_user(user)
        .when(request)
        .refused(Code::Unknown);
    let service: Arc<dyn Service> = Arc::new(Everything);
    match Sandbox::new(Arc::new(OlderBuild { service, version })).unwrap().run(&spec).unwrap() {
        Then::Returns { response, .. } => Ok(Message::decode(&response[..]).unwrap()),
        Then::Refused(refusal) => Err(refusal.code),
    }
}

#[test]
fn a_get_finds_a_row_by_a_unique_index() {
    let get = |colour| call(2, "", GetThingRequest { shelf: 7, name: "eve".into(), colour });
    assert_eq!(get(1).unwrap().id, 2);
    assert_eq!(get(1).unwrap().shelf, 0, "the field is hidden");
    assert_eq!(get(0), Err(Code::NotFound));
}

#[test]
fn only_the_owner_gets_a_row() {
    let get = |user, id| call(2, user, GetMyThingRequest { id }).map(|it| it.place.unwrap().shelf);
    assert_eq!(get("ann", 3), Ok(7));
    assert_eq!([get("ann", 1), get("ann [admin]", 1), get("ann", 9)], [Err(Code::NotFound); 3]);
    assert_eq!(get("[]", 3), Err(Code::PermissionDenied));
    assert_eq!(get("", 3), Err(Code::Unauthenticated));
}

#[test]
fn a_token_continues_only_the_list_of_its_owner() {
    let list = |user, r#type, token: &str| {
        let request = ListMyVisitsRequest { r#type, page_size: 1, page_token: token.into() };
        call(2, user, request).map(|page| (page.visits[0].offset, page.next_page_token))
    };
    let (first, token) = list("ann", -5, "").unwrap();
    assert_eq!((first, list("ann", -5, &token)), (2, Ok((-1, String::new()))));
    assert_eq!(list("bob", -5, &token), Err(Code::InvalidArgument));
    assert_eq!(list("ann", 5, &token), Err(Code::InvalidArgument));
}

#[test]
fn a_list_is_unavailable_until_its_index_exists() {
    let list = |version| call(version, "ann", ListThingsRequest::default());
    assert_eq!(list(1), Err(Code::Unavailable));
    assert_eq!(Vec::from_iter(list(2).unwrap().things.iter().map(|it| it.id)), [3, 1, 2]);
}

//! Headers, page tokens and streams carry nothing that their caller may not see.

use std::io::{Read, Write};
use std::net::TcpStream;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onebox_harness::WAIT_MAX;
use serde_json::json;

use super::{SETTINGS, Shop};
use crate::setup::client::{Request, text};
use crate::turn;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn headers_are_right_behind_a_proxy_and_a_cache() {
    let (_turn, shop) = (turn(), Shop::start("headers"));
    let behind_proxy = |request: Request| {
        let request = request.with("Origin", "https://shop.example");
        shop.send(
            "",
            request.with("Sec-Fetch-Site", "same-origin").with("Authorization", "Basic YTpi"),
        )
    };
    let login = behind_proxy(Request::post("/users", &json!({ "name": "ann", "password": "a" })));
    let cookie = login.header("set-cookie").unwrap();
    assert!(cookie.ends_with("; Secure"), "{cookie}");
    let own = behind_proxy(Request::get("/name").with("Cookie", cookie.split(';').next().unwrap()));
    assert_eq!(own.json()["name"], "customer:ann");
    assert_eq!(own.header("cache-control"), Some("no-store"));
    assert_eq!(behind_proxy(Request::get("/name")).status, 401);

    let token = text(&login.json()["token"]).to_owned();
    assert_eq!(
        shop.send(&token, Request::get("/orders")).header("cache-control"),
        Some("no-store")
    );
    let time = json!("1994-11-06T08:49:37Z");
    for (date, since) in [
        ("Sun, 06 Nov 1994 08:49:37 GMT", &time),
        ("Sunday, 06-Nov-94 08:49:37 GMT", &time),
        ("Sun Nov  6 08:49:37 1994", &time),
        ("yesterday", &json!(null)),
    ] {
        let reply = shop.send(&token, Request::get("/name").with("If-Modified-Since", date));
        assert_eq!((reply.status, &reply.json()["since"]), (200, since), "{date}");
        assert_eq!(reply.header("retry-after"), Some("30"));
        assert_eq!(reply.header("cache-control"), Some("private, max-age=5"));
        assert!(reply.header("vary").unwrap().contains("authorization"));
    }
    let api = shop.send("", Request::get("/openapi.json")).json();
    let get = &api["paths"]["/name"]["get"];
    assert_eq!(get["responses"]["200"]["headers"]["Retry-After"]["schema"]["type"], "integer");
    assert_eq!(
        get["parameters"].as_array().unwrap().last().unwrap()["schema"]["format"],
        "http-date"
    );
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_page_token_hides_its_position_and_survives_moves_a_push_and_a_restore() {
    let (_turn, mut shop) = (turn(), Shop::start("pages"));
    shop.create_tenant("acme");
    let key = shop.key("till --role customer --tenant acme");
    for item in ["tea", "milk"] {
        shop.send(&key, Request::post("/orders", &json!({ "item": item })));
    }
    let page = |shop: &Shop, token: &str| {
        shop.send(&key, Request::get(format!("/orders?page_size=1&page_token={token}"))).json()
    };
    let token = text(&page(&shop, "")["nextPageToken"]).to_owned();
    let bytes = URL_SAFE_NO_PAD.decode(&token).unwrap();
    assert!(!String::from_utf8_lossy(&bytes).contains("fraud"), "{token}");
    let check = |shop: &Shop| {
        assert_eq!(page(shop, "")["nextPageToken"], token);
        assert_eq!(page(shop, &token)["orders"][0]["item"], "milk");
    };
    // A restore must keep a derived key, and a later move a stored one.
    shop.run("backup --to backup");
    shop.node.stop();
    std::fs::remove_dir_all(shop.project.path("data")).unwrap();
    let mut restore = shop.project.command(&SETTINGS);
    super::super::run(restore.args(["restore", "--from", "backup", "--data", "data"])).unwrap();
    shop.node = shop.project.serve(&[], &SETTINGS);
    check(&shop);
    shop.run("resume");
    for partition in [1, 0] {
        shop.run(&format!("tenant move acme --to-partition {partition}"));
        check(&shop);
    }
    shop.project.edit("src/callers.ts", "seconds(30)", "seconds(31)");
    shop.run("push --unchecked");
    check(&shop);
    let rename = |old, new| {
        shop.project.edit(super::PROTO, &format!("name: {old:?}"), &format!("name: {new:?}"));
        shop.project.edit(super::PROTO, &format!("table: {old:?}"), &format!("table: {new:?}"));
        shop.project.edit("src/callers.ts", &format!("rows.{old}"), &format!("rows.{new}"));
        shop.run("push --unchecked");
    };
    rename("orders", "sales");
    assert_eq!(page(&shop, &token)["orders"][0]["item"], "milk");
    rename("sales", "orders");
    // An index before the scanned one changes its number, and copies the table.
    shop.project.edit(
        super::PROTO,
        r#"index: [{ fields"#,
        r#"index: [{ fields: ["item"] }, { fields"#,
    );
    shop.run("push --unchecked --yes");
    assert_eq!(page(&shop, &token)["orders"][0]["item"], "milk");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_live_query_delivers_nothing_after_the_end_of_its_token() {
    let (_turn, shop) = (turn(), Shop::start("streams"));
    let (ann, key) = (shop.sign_up("ann"), shop.key("till --role customer"));
    let streams = [&ann, &key].map(|token| {
        let mut stream = TcpStream::connect(shop.node.address()).unwrap();
        stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
        let headers = format!("Accept: text/event-stream\r\nAuthorization: Bearer {token}");
        write!(stream, "GET /orders HTTP/1.0\r\n{headers}\r\n\r\n").unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).unwrap();
        assert!(status.ends_with(b"200"));
        stream
    });
    shop.run(r#"call Ban {"name":"ann"}"#);
    shop.run(&format!("keys revoke {}", key.split('_').nth(1).unwrap()));
    assert_eq!(shop.send("", Request::post("/orders", &json!({ "item": "later" }))).status, 200);
    for stream in streams {
        let received = std::io::read_to_string(stream).unwrap();
        assert!(received.contains("orders") && !received.contains("later"), "{received}");
    }
}

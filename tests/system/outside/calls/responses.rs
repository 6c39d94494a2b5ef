//! Errors of providers, and oddities in their JSON.

use super::*;

#[test]
fn an_invalid_value_matters_only_in_a_declared_field() {
    let site = Site::new("calls-oddities");
    let server = site.start("data", &[]);
    let result = |parts: &[&[u8]]| {
        site.provider.prepare("visa", "200", parts.concat());
        await_done(&server, &pay(&server, "visa"))
    };
    let deep = "[".repeat(50_000) + "\"]\"" + &"]".repeat(50_000);
    let oddities: [&[u8]; 11] = [
        br#""\ud83d""#,
        b"\"caf\xe9\"",
        b"\"a\n\0b\"",
        br#""\x41\'\"""#,
        b"NaN",
        b"-Infinity",
        b"1e999",
        b"007",
        b"{\"\xe9\": 1}",
        b"[1,]",
        deep.as_bytes(),
    ];
    for oddity in oddities {
        let ignored = result(&[br#"{"memo": "#, oddity, br#", "id": "ch"}"#]);
        assert_eq!(ignored["charge"], "ch", "{ignored}");
        let declared = result(&[br#"{"id": "#, oddity, b"}"]);
        assert!(text(&declared["reason"]).contains("field id"), "{declared}");
    }
    for broken in [r#"{"id": "ch", "memo": "cut"#, r#"{"id": "ch"} {}"#, "OK"] {
        assert_eq!(result(&[broken.as_bytes()])["refusal"], "UNKNOWN", "{broken}");
    }
    let wrapped = result(&[br#"{"data": {"id": "ch"}}"#]);
    assert_eq!(wrapped["refusal"], "UNKNOWN");
    assert!(text(&wrapped["reason"]).contains(r#""data", but Charge has id"#), "{wrapped}");
    for empty in ["{}", r#"{"id": null, "data": 1}"#] {
        assert_ne!(result(&[empty.as_bytes()])["refusal"], "UNKNOWN", "{empty}");
    }
}

#[test]
fn a_transient_refusal_is_retried_and_a_long_reason_stays_json() {
    let site = Site::new("calls-reason");
    let server = site.start("data", &[]);
    let error = json!({ "error": { "charge": vec!["detail"; 2_000], "code": "poor" } });
    site.provider.prepare("visa", "402\r\ntransient-error: true", "{}");
    site.provider.prepare("visa", "402", format!("{error:#}"));
    let result = await_done(&server, &pay(&server, "visa"));
    let reason: Value = text(&result["reason"]).parse().unwrap();
    assert_eq!(reason["error"]["code"], "poor");
}

#[test]
fn only_the_declared_fields_of_an_error_reach_the_log() {
    let site = Site::new("calls-error");
    let server = site.start("data", &[]);
    let error = r#"{"code": 21211, "detail": {"to": "Mallory"}, "owner": "Mallory \ud83d"}"#;
    let page = "<p>Mallory</p>";
    for (status, body) in [("429", error), ("402", error), ("402", page), ("400", error)] {
        site.provider.prepare("texts", status, body);
    }
    let results = await_results(&server, &notify(&server, &notification(&["1", "2", "3"])));
    assert_eq!(results, json!(["21211", "", "UNKNOWN"]));
    server.stop();
    let is_stored = |text: &str| {
        let mut grep = Command::new("grep");
        grep.args(["-rqF", text]).arg(site.folder.join("data")).status().unwrap().success()
    };
    assert!(is_stored(r#"{"code":"21211"}"#) && !is_stored("Mallory"));
}

#[test]
fn a_call_has_its_own_headers_lists_and_times() {
    let site = Site::new("calls-forms");
    let server = site.start("data", &[("ONEBOX_ENDPOINT_HEADERS", "provider=Account: usual")]);
    let request = |account: &str| {
        let body =
            json!({ "phones": ["1"], "account": account, "paidAt": "1970-01-01T00:01:00.5Z" });
        Request::post("/v1/notifications", &body)
    };
    for (account, expected) in [("{token}", "{token}"), ("", "usual")] {
        await_done(&server, &notify(&server, &request(account)));
        let Attempt { headers, body, .. } = site.provider.attempts("").pop().unwrap();
        assert_eq!([&headers["account"], &body], [expected, "lines=Paid&lines=Thanks&paid_at=60"]);
    }
    assert_eq!(server.connect().request(&request("a\r\nb")).code(), "INVALID_ARGUMENT");
}

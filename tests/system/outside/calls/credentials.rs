//! OAuth, and a proxy with a password.

use std::io;
use std::net::TcpStream;

use test_harness::await_condition;

use super::*;

#[test]
fn an_oauth_token_is_shared_until_it_expires_or_is_rejected() {
    let site = Site::new("calls-oauth");
    let oauth = "provider=url: /token,provider=client_id: shop,provider=scope: a b";
    let server = site.start("data", &[("ONEBOX_ENDPOINT_OAUTH", oauth)]);
    site.provider.prepare("/token", "401", r#"{"error": "invalid_client"}"#);
    for (token, seconds) in [("expires", "0"), ("revoked", "600"), ("a-lasting-token", "600")] {
        let body = json!({ "access_token": token, "expires_in": seconds });
        site.provider.prepare("/token", "200", body.to_string());
    }
    let token_of_payment = || {
        await_done(&server, &pay(&server, "visa"));
        site.provider.attempts("visa").pop().unwrap().headers["authorization"]
            .replace("Bearer ", "")
    };
    assert_eq!([(); 3].map(|()| token_of_payment()), ["expires", "revoked", "revoked"]);
    assert!(server.log().contains("status 401, invalid_client"), "{}", server.log());
    site.provider.prepare("visa", "401", "");
    await_condition("the token is replaced", || token_of_payment() == "a-lasting-token");
    site.provider.prepare("visa", "402", "no funds for a-lasting-token");
    assert_eq!(await_done(&server, &pay(&server, "visa"))["reason"], "no funds for [token]");
    let fetches = site.provider.attempts("/token");
    assert_eq!(fetches.len(), 4);
    assert_eq!(fetches[0].body, "grant_type=client_credentials&scope=a+b");
    assert_eq!(fetches[0].headers["authorization"], "Basic c2hvcDpza19tb2NrXzAxMjM0NTY3ODk=");
}

/// Starts a proxy that connects each tunnel to `target`. Returns its URL and its received lines.
fn start_proxy(target: String) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://me:p%40ss@{}", listener.local_addr().unwrap());
    let lines = Arc::<Mutex<Vec<String>>>::default();
    let received = Arc::clone(&lines);
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let head = BufReader::new(&client).lines().map_while(Result::ok);
            received.lock().unwrap().extend(head.take_while(|line| !line.is_empty()));
            client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n").unwrap();
            let server = TcpStream::connect(&target).unwrap();
            for ends in [[&client, &server], [&server, &client]] {
                let [mut from, mut to] = ends.map(|end| end.try_clone().unwrap());
                thread::spawn(move || io::copy(&mut from, &mut to));
            }
        }
    });
    (url, lines)
}

#[test]
fn calls_and_webhooks_pass_through_the_proxy_unless_their_host_is_local() {
    for host in ["provider.test", "127.0.0.1"] {
        let (authority, tls) = certified(host);
        let mut site = Site::with_tls("calls-proxy", Some(tls));
        fs::write(site.folder.join("trusted.pem"), authority).unwrap();
        let (proxy, lines) = start_proxy(site.endpoints.split('/').nth(2).unwrap().to_owned());
        site.endpoints = site.endpoints.replace("127.0.0.1", host);
        let settings = [
            ("SSL_CERT_FILE", "trusted.pem"),
            ("HTTPS_PROXY", &proxy),
            ("NO_PROXY", "other.test"),
            ("ONEBOX_USE_PROXY", "always"),
        ];
        let server = site.start("data", &settings);
        let url = site.endpoints.trim_start_matches("provider=");
        site.run(&format!("subscription create all --url {url}hook --at {}", server.address()));
        assert_eq!(await_done(&server, &pay(&server, "visa"))["refusal"], "");
        await_condition("a webhook arrives", || !site.provider.attempts("/hook").is_empty());
        let lines = lines.lock().unwrap().join("\n");
        for part in [&format!("CONNECT {host}:"), "Proxy-Authorization: Basic bWU6cEBzcw=="] {
            assert_eq!(lines.contains(part), host == "provider.test", "{lines}");
        }
    }
}

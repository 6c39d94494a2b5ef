//! Customers and the console in Chromium, behind nginx with TLS and a plain `proxy_pass`.

use std::net::TcpStream;

use onebox_harness::{Process, Signal};
use test_harness::{await_condition, reserve_port, succeed};

use super::{FOLDER, Project, SETTINGS, Shop};
use crate::drills::balancers;
use crate::setup::programs::{in_chromium, installed};
use crate::turn;

#[test]
#[ignore = "needs nginx, Chromium, oidc-provider, esbuild and tsc; run tests/all"]
fn users_of_one_browser_see_only_their_own_data_and_the_console_logs_in() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "callers-browser"));
    let ports = [reserve_port(), reserve_port()];
    let [proxy, provider] = ports.each_ref().map(|port| port.local_addr().unwrap());
    let issuer = format!("http://{provider}");
    let jwts = [
        ("ONEBOX_GATEWAY_JWT_ISSUER", issuer.as_str()),
        ("ONEBOX_GATEWAY_JWT_AUDIENCE", "shop"),
        ("ONEBOX_GATEWAY_JWT_ADMINS", "sub=root"),
        ("ONEBOX_GATEWAY_OIDC_CLIENT_ID", "console"),
    ];
    let shop = Shop { node: project.serve(&[], &[&SETTINGS[..], &jwts[..]].concat()), project };
    let key = shop.key("operator --role admin --role events --role staff");

    let tls = rcgen::generate_simple_self_signed(["shop.test".to_owned()]).unwrap();
    shop.project.write("../tls.pem", &tls.cert.pem());
    shop.project.write("../tls.key", &tls.signing_key.serialize_pem());
    let (node, folder) = (shop.node.url(), &shop.project.0);
    let configuration = format!(
        "events {{}} http {{ access_log off; server {{
            listen {proxy} ssl; ssl_certificate tls.pem; ssl_certificate_key tls.key;
            location / {{ proxy_pass {node}; }}
        }} }}"
    );
    let mut nginx = balancers::command("nginx", &configuration, folder);
    let _nginx = Process::start(&mut nginx, Signal::TERM).unwrap();
    await_condition("nginx listens", || TcpStream::connect(proxy).is_ok());

    let mut script = in_chromium("typescript/callers/browser.mjs");
    script.arg(installed("oidc-provider", "node_modules")).arg(folder.join("tls.pem"));
    succeed(script.args([format!("https://shop.test:{}", proxy.port()), node, issuer, key]));
}

//! The recipes of docs/build/providers/webhooks.md, in TypeScript and in Rust. The script
//! `provider_webhooks.mjs` acts as the providers.

use std::fs;
use std::process::Command;

use test_harness::{Server, TestFolder, command_of, reserve_port};

use super::{Project, check_error, run};
use crate::setup::client::Request;
use crate::setup::programs;
use crate::turn;

const IN_RUST: &str = concat!(env!("OUT_DIR"), "/provider-webhooks");
const SECRETS: [(&str, &str); 7] = [
    ("STRIPE_SIGNING_SECRET", "whsec_stripe"),
    ("ADYEN_HMAC_KEY", "00FFA1b2"),
    ("ADYEN_TOKENS_HMAC_KEY", "C3D4"),
    ("PAYPAL_WEBHOOK_ID", "1JE4291016473214C"),
    ("SHOPIFY_CLIENT_SECRET", "shopify"),
    ("TWILIO_AUTH_TOKEN", "twilio"),
    ("TWILIO_SHARED_KEY", "twilio-shared"),
];
/// SendGrid's libraries have this key in their tests, with a webhook from SendGrid itself.
const SENDGRID_KEY: &str = "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE83T4O/n84iotIvIW4mdBgQ/7dAfSmpqIM8\
                            kF9mN1flpVKS3GRqe62gw+2fNNRaINXvVpiglSI8eNEc6wEA3F+g==";
const FURTHER_TENANT: &str = r#"
[[gateway.webhooks]]
method = "ReceiveTwilio"
tenant = "acme"
secrets = ["twilio"]
base_url = "https://shop.example:8443/api/"
shares_secrets = true
"#;

#[test]
#[ignore = "needs Node.js, the libraries of providers, openssl, esbuild and tsc; run tests/all"]
fn the_webhooks_of_providers_take_effect_once_in_both_languages() {
    let _turn = turn();
    let project = Project::at("examples/providers/webhooks", "provider-webhooks");
    project.run("check").unwrap();
    create_keys(&project);
    let reservation = reserve_port();
    let port = reservation.local_addr().unwrap().port();
    use_test_keys(&project, port);

    let own = [
        ("ONEBOX_GATEWAY_REQUEST_TIMEOUT_DEFAULT_MS", "60000"),
        ("ONEBOX_SETTINGS", "webhooks.toml"),
        ("SENDGRID_VERIFICATION_KEY", SENDGRID_KEY),
    ];
    let settings = [&SECRETS[..], &own[..]].concat();
    let in_rust = || {
        let mut command = command_of(&[], IN_RUST, &settings);
        command.current_dir(project.path(""));
        command
    };
    let nodes = [project.serve(&[], &settings), Server::serve(in_rust(), project.0.join("rust"))];
    nodes[1].await_ready();

    let mut script = programs::command("node");
    script.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/typescript/provider_webhooks.mjs"));
    script.arg(port.to_string()).args(nodes.iter().map(Server::url));
    script.env("NODE_PATH", programs::installed("providers", "node_modules")).envs(SECRETS);
    run(script.current_dir(project.path(""))).unwrap_or_else(|output| panic!("{output}"));

    check_verb(&nodes[0], &|| project.command(&settings));
    check_verb(&nodes[1], &in_rust);
}

fn create_keys(project: &Project) {
    for words in [
        "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out ec.key",
        "pkey -in ec.key -pubout -out ec.pub",
        "genpkey -algorithm RSA -out rsa.key",
        "pkey -in rsa.key -pubout -out rsa.pub",
        "req -x509 -newkey rsa:2048 -nodes -subj /CN=first -keyout first.key -out first.pem",
        "req -x509 -newkey rsa:2048 -nodes -subj /CN=next -keyout next.key -out next.pem",
        "x509 -in first.pem -key first.key -days -1 -out expired.pem",
    ] {
        let mut openssl = programs::command("openssl");
        run(openssl.args(words.split(' ')).current_dir(project.path(""))).unwrap();
    }
}

fn use_test_keys(project: &Project, port: u16) {
    let edit = |old: &str, new: &str| project.edit("webhooks.toml", old, new);
    edit("https://api.paypal.com", &format!("http://127.0.0.1:{port}"));
    edit("public_keys = [", "public_keys = ['file:ec.pub', ");
    edit("certificate_urls", "public_keys = 'file:rsa.pub'\ncertificate_urls");
    edit("base_url", "shares_secrets = true\nbase_url");
    let text = fs::read_to_string(project.path("webhooks.toml")).unwrap();
    project.write("webhooks.toml", &(text + FURTHER_TENANT));
}

fn check_verb(node: &Server, binary: &dyn Fn() -> Command) {
    let url = node.url();
    let verb = |words: &str| run(binary().args(words.split(' ')).args(["--at", &url]));
    let send = |words: &str| verb(&format!("webhook send Receive{words}"));
    let reports = |name: &str| {
        node.connect().succeed(&Request::get(format!("/v1/subjects/{name}")))["reports"].take()
    };
    let adyen = r#"Adyen {"merchantReference":"v","eventCode":"CAPTURE","success":"true"} --id 1"#;
    let shopify = "Shopify {} --header X-Shopify-Shop-Domain:v";
    for (words, response) in [
        (adyen, "[accepted]"),
        (adyen, "[accepted]"),
        (r#"AdyenToken {"type":"created"} --id v"#, "{}"),
        (r#"Paypal {"resource":{"id":"v"}} --private-key rsa.key"#, "{}"),
        (r#"Twilio {"MessageSid":"v","SmsStatus":"sent"}"#, "<Response/>"),
        ("Twilio SmsStatus=sent&MessageSid=v", "<Response/>"),
        ("TwilioCall CallStatus=busy --query order=v", "<Response/>"),
        (&format!("{shopify} --header X-Shopify-Topic:orders/paid")[..], "{}"),
    ] {
        assert_eq!(send(words).unwrap().trim(), response, "{words}");
    }
    assert_eq!([reports("v"), reports("0@v")], [5, 1]);
    check_error(send(shopify), "give --header X-Shopify-Topic:VALUE");
    check_error(send("Sendgrid {} --private-key rsa.key"), "give --private-key");
    check_error(send("Twilio {} --id 1"), "omit --id");

    // This batch exceeds the requests that the tenant may send at once.
    verb("tenant quota default --requests-per-second 40").unwrap();
    let batch = [r#"{"sg_message_id":"many"}"#; 60].join(",");
    send(&format!("Sendgrid [{batch}] --private-key ec.key")).unwrap();
    verb("tenant quota default --requests-per-second 1000000").unwrap();
    assert_eq!(reports("many"), 60);
}

#[test]
fn a_node_does_not_start_with_settings_that_contradict_the_scheme() {
    let folder = TestFolder::new("provider-webhook-settings");
    for (method, keys, words) in [
        ("Adyen", "secrets = 'hidden'", "must be hex"),
        ("Twilio", "secrets = 'hidden'", "needs base_url"),
        ("Twilio", "secrets = 'hidden', base_url = 'shop.example'", "write base_url like"),
        ("Stripe", "secrets = 'hidden', public_keys = 'a'", "does not use public_keys"),
        ("Sendgrid", "secrets = 'hidden'", "needs public_keys"),
        ("Sendgrid", "public_keys = 'hiddenAA'", "a PUBLIC KEY in PEM"),
        ("Paypal", "secrets = 'hidden'", "needs certificate_urls"),
        ("Paypal", "certificate_urls = 'https://127.0.0.1/'", "needs secrets"),
        ("Paypal", "certificate_urls = 'https://127.0.0.1'", "end with /"),
        ("Paypal", "certificate_urls = 'http://127.0.0.2/'", "must use https"),
    ] {
        let senders = format!("[{{ method = 'Receive{method}', {keys} }}]");
        let command = command_of(&[], IN_RUST, &[("ONEBOX_GATEWAY_WEBHOOKS", &senders)]);
        let (code, log) = Server::try_serve(command, folder.join("data")).exit();
        assert!(code != Some(0) && log.contains(words) && !log.contains("hidden"), "{keys}: {log}");
    }
}

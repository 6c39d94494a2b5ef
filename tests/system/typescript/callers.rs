//! With the default settings, a caller does and sees only what the schema gives that caller.

mod browser;
mod responses;
mod retries;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use super::{Project, check_error};
use crate::setup::client::{Reply, Request, text};
use crate::turn;

const FOLDER: &str = "tests/system/typescript/callers";
const PROTO: &str = "callers.proto";
/// An empty value selects the default of the product, and not that of the harness.
const SETTINGS: [(&str, &str); 3] = [
    ("ONEBOX_GATEWAY_AUTHENTICATION", ""),
    ("ONEBOX_WITHOUT_KEYRING", "true"),
    ("ONEBOX_PARTITIONS", "2"),
];

const DENIALS: [&str; 2] = ["requires the role", "accepts no client"];

struct Shop {
    node: Server,
    project: Project,
}

impl Shop {
    fn start(test: &str) -> Shop {
        let project = Project::of(FOLDER, &format!("callers-{test}"));
        Shop { node: project.serve(&[], &SETTINGS), project }
    }

    /// An empty token is not sent.
    fn send(&self, token: &str, request: Request) -> Reply {
        self.node.connect().request(&match token {
            "" => request,
            token => request.with("Authorization", format!("Bearer {token}")),
        })
    }

    fn sign_up(&self, name: &str) -> String {
        let request = Request::post("/users", &json!({ "name": name, "password": "secret" }));
        text(&self.send("", request).json()["token"]).to_owned()
    }

    fn key(&self, flags: &str) -> String {
        let token = self.project.run(&format!("keys create {flags}")).unwrap().trim().to_owned();
        await_condition("the node knows the key", || self.name_of(&token).is_string());
        token
    }

    fn name_of(&self, token: &str) -> Value {
        self.send(token, Request::get("/name")).json()["name"].clone()
    }

    /// The tenant begins in the first partition.
    fn create_tenant(&self, name: &str) {
        let request = Request::post("/onebox/v1/tenants", &json!({ "name": name, "partition": 0 }));
        assert_eq!(self.send(&self.key("root --role admin"), request).code(), "");
    }

    /// Runs a verb that proves itself by the data directory.
    fn run(&self, words: &str) -> String {
        self.project.run(&format!("{words} --at data")).unwrap()
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn only_the_data_directory_replaces_a_token_on_loopback() {
    let (_turn, shop) = (turn(), Shop::start("loopback"));
    for path in ["/orders", "/onebox/v1/admin/rows?table=orders", "/metrics"] {
        assert_eq!(shop.send("", Request::get(path)).status, 401, "{path}");
    }
    assert!(shop.run("call ListOrders {}").contains("orders"));
    check_error(shop.project.run_at(&shop.node, "call ListOrders {}"), "no token");
    let other = format!("obd_{}", "A".repeat(43));
    assert_eq!(shop.send(&other, Request::get("/orders")).status, 401);
    let proxied = Request::post("/orders", &json!({})).with("Origin", "https://shop.example");
    assert_eq!(shop.send("", proxied.with("X-Forwarded-For", "192.0.2.1")).status, 200);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn each_method_admits_the_callers_of_its_schema() {
    let (_turn, shop) = (turn(), Shop::start("methods"));
    let (ann, staff) = (shop.sign_up("ann"), shop.key("ann --role staff --role (platform)"));
    assert_eq!([&ann, &staff].map(|it| shop.name_of(it)), ["customer:ann", "key:ann"]);
    let admitted = |token: &str| {
        let is_admitted = |method: &&str| {
            let words = format!("call {method} {{}} --token {token}");
            let result = shop.project.run_at(&shop.node, &words);
            let is_denied = |error: &String| DENIALS.iter().any(|words| error.contains(words));
            assert!(result.as_ref().err().is_none_or(is_denied), "{result:?}");
            result.is_ok()
        };
        Vec::from_iter(
            ["ListOrders", "GetName", "Ban", "Remind", "Charged"].into_iter().filter(is_admitted),
        )
    };
    assert_eq!(admitted(&ann), ["ListOrders", "GetName"]);
    assert_eq!(admitted(&staff), ["GetName", "Ban"]);
    let of_service = |name| shop.key(&format!("service:{name} --role service:{name}"));
    assert_eq!(admitted(&of_service("mail")), ["GetName"]);
    let itself = of_service("callers");
    assert_eq!(admitted(&itself), ["ListOrders", "GetName", "Remind", "Charged"]);
    let opened = r#"(Text) { option (onebox.method) = { allow: ["staff"] }; }"#;
    shop.project.edit(PROTO, "(Text);", opened);
    shop.run("push --unchecked");
    assert_eq!(admitted(&staff), ["GetName", "Ban", "Charged"]);
    assert_eq!(admitted(&itself), ["ListOrders", "GetName", "Remind", "Charged"]);

    shop.create_tenant("acme");
    check_error(shop.project.run("keys create bob"), "the cluster has several tenants");
    let bob = shop.key("bob --tenant *");
    assert_eq!(shop.send(&bob, Request::get("/name").with("Onebox-Tenant", "acme")).status, 200);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_build_demands_each_decision() {
    let _turn = turn();
    let route = r#"{ option (google.api.http) = { post: "/paid" body: "*" }; }"#;
    for (old, new, expected) in [
        (r#"allow: ["customer"]"#, "", "method ListOrders would be open to each user who logs in"),
        (r#"allow: ["customer"]"#, "public: true", "write `public: true` at each method"),
        ("(Text);", &format!("(Text) {route}"), "Charged receives replies, and has a route"),
        ("hash = 2 [(onebox.field).personal = true]", "hash = 2", "would survive the erasure"),
        ("hash = 1 [(onebox.field).personal = true]", "hash = 1", "would survive the erasure"),
    ] {
        let project = Project::of(FOLDER, "callers-build");
        project.edit(PROTO, old, new);
        check_error(project.run("build --out bundle.onebox"), expected);
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_node_with_jwts_demands_the_decisions_of_new_code() {
    let (_turn, project) = (turn(), Project::of("services/starter", "callers-provider"));
    project.write("jwks.json", r#"{"keys": [{"kty": "oct", "alg": "HS256", "k": "c2VjcmV0"}]}"#);
    let settings = [("ONEBOX_GATEWAY_JWT_KEYS", "jwks.json"), ("ONEBOX_GATEWAY_JWT_AUDIENCE", "a")];
    let demand = "does not state who may call methods such as AddItem";
    check_error(super::run(project.command(&settings).args(["serve", "--check"])), demand);
    project.serve(&[], &[]).stop();
    let node = project.serve(&[], &settings);
    let list = |role: &str| {
        let claims =
            json!({ "sub": "ann", "aud": "a", "tenant": "*", "roles": [role], "exp": 1_u64 << 40 });
        let [header, claims] =
            [json!({ "alg": "HS256" }), claims].map(|it| URL_SAFE_NO_PAD.encode(it.to_string()));
        let signed = format!("{header}.{claims}");
        let mac = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"secret"), signed.as_bytes());
        let token = format!("Bearer {signed}.{}", URL_SAFE_NO_PAD.encode(mac));
        node.connect().request(&Request::get("/v1/items").with("Authorization", token)).status
    };
    assert_eq!(["clerk", "admin"].map(list), [403, 200]);
    project.edit("starter.proto", "service Starter {", "// Changed.\nservice Starter {");
    check_error(project.run_at(&node, "push --unchecked"), demand);
    project.edit("starter.proto", "edition: 2027", "edition: 2027 public: false");
    project.run_at(&node, "push --unchecked").unwrap();
    assert_eq!(list("clerk"), 200);
    let token = "message AddItemResponse { string token = 9 [(onebox.field).login_token = true];";
    project.edit("starter.proto", "message AddItemResponse {", token);
    check_error(project.run_at(&node, "push --unchecked"), "only administrators keep their JWTs");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_key_from_before_the_logins_keeps_its_name_also_after_its_revocation() {
    let (_turn, shop) = (turn(), Shop::start("older-key"));
    let mut create = shop.project.command(&[("ONEBOX_GATEWAY_SHARED_CALLERS", "*")]);
    let key = super::run(create.args(["keys", "create", "customer:ann"])).unwrap();
    shop.run(&format!("keys revoke {}", key.split('_').nth(1).unwrap()));
    assert_eq!(shop.send(key.trim(), Request::get("/name")).status, 401);
    assert!(!shop.run("keys list").contains("ann"));
    assert_eq!(shop.send(&shop.sign_up("ann"), Request::get("/name")).status, 401);
    assert_eq!(shop.name_of(&shop.key("customer:ann")), "customer:ann");
}

#[test]
#[ignore = "needs esbuild and tsc, and waits for 30 seconds; run tests/all"]
fn a_node_that_is_cut_off_stops_trusting_keys_and_logins() {
    let project = Project::of(FOLDER, "callers-cut-off");
    let command = |peers: &str| {
        let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", peers)];
        project.command(&[&SETTINGS[..2], &settings].concat())
    };
    let first = Server::try_serve(command(""), project.path("data"));
    first.create_cluster(project.command(&[]));
    let other = Server::serve(command(&first.peer_address().to_string()), project.path("other"));
    other.await_voter();
    let shop = Shop { node: first.until_ready(), project };
    let [login, key, admin] =
        [shop.sign_up("ann"), shop.key("till"), shop.key("root --role admin")];
    let read = |token| shop.send(token, Request::get("/name").with("Onebox-Read", "stale")).status;
    other.kill();
    assert_eq!([read(&login), read(&key)], [200, 200]);
    await_condition("the node refuses the key", || read(&key) == 503);
    assert_eq!([read(&login), read(&admin)], [503, 503]);
    assert_eq!(shop.send(&admin, Request::get("/metrics")).status, 200);
    check_error(shop.project.run_at(&shop.node, "cluster status"), "no token");
    let status = shop.project.run_at(&shop.node, &format!("cluster status --token {admin}"));
    assert!(!format!("{status:?}").contains("cannot confirm"), "{status:?}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_users_of_an_older_system_log_in_with_each_form_of_their_password() {
    let (_turn, shop) = (turn(), Shop::start("passwords"));
    let log_in = |name: &str, password: &str| {
        let body = json!({ "name": name, "password": password });
        shop.send("", Request::post("/logins", &body)).status
    };
    // The result of crypt(3) for the password `U*U`.
    let imported = "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";
    shop.send("", Request::post("/users", &json!({ "name": "old", "imported": imported })));
    assert_eq!(["U*U", "U*V"].map(|it| log_in("old", it)), [200, 401]);
    let forms = ["Caf\u{e9} 1", "Cafe\u{301} 1", "Caf\u{e9} \u{ff11}"];
    for (name, password) in ["a", "b", "c"].into_iter().zip(forms) {
        shop.send("", Request::post("/users", &json!({ "name": name, "password": password })));
        assert_eq!(forms.map(|it| log_in(name, it)), [200; 3]);
        assert_eq!(log_in(name, "Cafe 1"), 401);
    }
    let export = shop.run("person export old");
    assert!(export.contains("(password hash)") && !export.contains(imported), "{export}");

    let spellings = (1..=20).map(|count| format!("A{}", "\u{feff}".repeat(count)));
    assert!(Vec::from_iter(spellings.map(|name| log_in(&name, "guess"))).ends_with(&[429]));
}

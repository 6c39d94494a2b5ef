//! The npm and Python packages, installed and used as a user would. `install/clients` installs the
//! tools, so that the tests need no registry.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, succeed};

use crate::setup::client::Request;
use crate::setup::programs::{self, in_chromium, installed};
use crate::setup::server::{InventoryServer, command};
use crate::turn;
use crate::world::{assert_contains, run};

const SETTINGS: &[(&str, &str)] = &[("ONEBOX_GATEWAY_AUTHENTICATION", "required")];

/// The folder of a user's application, with the programs of `clients/`.
struct Application(TestFolder);

impl Application {
    fn new(name: &str) -> Application {
        let folder = TestFolder::new(name);
        let programs = Path::new(env!("CARGO_MANIFEST_DIR")).join("people/clients");
        for file in fs::read_dir(programs).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), folder.join("").join(file.file_name())).unwrap();
        }
        Application(folder)
    }

    #[track_caller]
    fn run(&self, command: &mut Command, words: &str) -> String {
        succeed(command.args(words.split(' ')).current_dir(self.0.join(""))).trim().to_owned()
    }

    /// Runs a program with the URL of a node and the keys of two tenants. Kills and restarts the node
    /// when the program prints `restart`, and then sends a line.
    fn run_with_node(&self, name: &str, program: &mut Command) {
        let data = self.0.join(name);
        let mut server = Server::start(&data, SETTINGS);
        let key =
            |words| self.run(&mut command(&[]), &format!("keys create {words} --at ./{name}"));
        let keys = ["ann --tenant default --role events", "bob --tenant other"].map(key);
        let tenant = Request::post("/onebox/v1/tenants", &json!({ "name": "other" }))
            .with("Authorization", format!("Bearer {}", key("operator --role admin")));
        await_condition("the keys are valid", || server.connect().request(&tenant).status == 201);

        let address = server.address().to_string();
        program.arg(server.url()).args(keys).current_dir(self.0.join(""));
        let mut child = program.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let mut line = lines.next();
        while line.as_deref() == Some("restart") {
            server.kill();
            server = Server::spawn(&data, &address, SETTINGS);
            writeln!(child.stdin.as_ref().unwrap()).unwrap();
            line = lines.next();
        }
        assert!(child.wait().unwrap().success(), "{name} has failed");
        assert_eq!(line.as_deref(), Some("done"));
    }
}

#[test]
#[ignore = "needs npm, React and Chromium; run tests/all"]
fn the_npm_package_works_in_node_and_in_a_react_page() {
    let modules = installed("clients", "node_modules");
    let _turn = turn();
    let app = Application::new("clients-npm");
    let tool = |name| Command::new(modules.join(".bin").join(name));
    app.run(&mut command(&[]), "client npm");
    fs::write(app.0.join("package.json"), r#"{ "type": "module" }"#).unwrap();
    // This option packs the folder as for a registry, so a file that the manifest omits is missing.
    let install = "install --offline --no-audit --install-links ./inventory-client";
    app.run(&mut programs::command("npm"), install);
    for name in ["react", "react-dom", "@types"] {
        std::os::unix::fs::symlink(modules.join(name), app.0.join("node_modules").join(name))
            .unwrap();
    }
    let check = "--strict --module nodenext --jsx react-jsx --types node program.ts page.tsx";
    app.run(&mut tool("tsc"), check);
    app.run(&mut programs::command("node"), "faults.mjs");
    app.run(&mut programs::command("node"), "overload.mjs");
    app.run(&mut in_chromium("people/clients/tabs.mjs"), "inventory-client/index.mjs");
    app.run_with_node("program", programs::command("node").arg("program.js"));

    let mut chromium = in_chromium("people/clients/browser.mjs");
    app.run(&mut tool("esbuild"), "page.js --bundle --outfile=bundle.js");
    app.run_with_node("page", &mut chromium);
}

#[test]
#[ignore = "needs pip and mypy; run tests/all"]
fn the_python_package_works_with_threads_and_with_asyncio() {
    let tools = installed("clients", "bin");
    let _turn = turn();
    let app = Application::new("clients-pip");
    let tool = |name| Command::new(tools.join(name));
    app.run(&mut command(&[]), "client pip");
    app.run(&mut tool("python"), "-m venv --without-pip venv");
    let install = "--python venv install --no-compile --no-index ./inventory-client";
    app.run(tool("pip").env("PIP_FIND_LINKS", tools.join("../wheels")), install);
    // mypy reports no errors inside of an installed package, so it also gets the source.
    for files in ["program.py", "inventory-client/src"] {
        let check = format!("--strict --python-executable venv/bin/python {files}");
        app.run(&mut tool("mypy"), &check);
    }
    let python = app.0.join("venv/bin/python");
    app.run(&mut Command::new(&python), "faults.py");
    app.run_with_node("program", Command::new(python).arg("program.py"));
}

#[test]
fn a_package_replaces_only_a_generated_one() {
    for (installer, manifest, name) in
        [("npm", "package.json", "@shop/stock"), ("pip", "pyproject.toml", "shop.stock")]
    {
        let folder = TestFolder::new("clients-folder");
        let (out, manifest) = (folder.join(""), folder.join(manifest));
        let generate = |option, value| {
            run(&[], &["client", installer, "--out", out.to_str().unwrap(), option, value])
        };
        for (option, valid, invalid) in
            [("--name", name, "../up"), ("--package-version", "2.0.1", "2.01.0")]
        {
            assert_contains(generate(option, invalid).unwrap_err(), option);
            generate(option, valid).unwrap();
            assert_contains(fs::read_to_string(&manifest).unwrap(), &format!("{valid:?}"));
        }
        fs::write(&manifest, "mine").unwrap();
        assert_contains(generate("--name", name).unwrap_err(), "not part of a generated package");
        assert_eq!(fs::read_to_string(&manifest).unwrap(), "mine");
    }
}

#[test]
fn openapi_allows_null_only_for_optional_fields_of_requests() {
    let folder = TestFolder::new("clients-null");
    let server = Server::start(&folder.join("data"), &[]);
    let document = server.connect().succeed(&Request::get("/openapi.json"));
    let schemas = document["components"]["schemas"].as_object().unwrap();
    let parent = &schemas["AddLocationsRequest"]["properties"]["parent"];
    assert_eq!(parent["type"][1], "null");
    for (name, schema) in schemas {
        let is_sent = schema["additionalProperties"] == false;
        for (field, value) in schema["properties"].as_object().into_iter().flatten() {
            let is_optional = !schema["required"].as_array().unwrap().contains(&json!(field));
            let allows_null = value.to_string().contains("\"null\"");
            assert_eq!(allows_null, is_sent && is_optional, "{name}.{field}");
        }
    }
}

#[test]
fn openapi_links_a_page_to_the_next_one() {
    let folder = TestFolder::new("clients-openapi");
    let server = Server::start(&folder.join("data"), &[]);
    let paths = server.connect().succeed(&Request::get("/openapi.json"))["paths"].take();
    let stock = &paths["/v1/locations/{location}/stock"]["get"];
    assert_eq!(stock["x-paging"]["items"], "items");
    let parameters = json!({
        "Onebox-Tenant": "$request.header.Onebox-Tenant",
        "location": "$request.path.location",
        "page_size": "$request.query.page_size",
        "page_token": "$response.body#/nextPageToken",
    });
    assert_eq!(stock["responses"]["200"]["links"]["NextPage"]["parameters"], parameters);
    assert_eq!([&stock["x-public"], &stock["security"]], [&json!(false), &json!(null)]);
    assert!(paths["/v1/reports/{name}"]["get"]["x-paging"].is_null());
}

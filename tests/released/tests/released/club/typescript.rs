//! Runs the service in TypeScript on the generic server: its migrations, its runtime and its
//! project. In each fixture, only the tenant `acme` has switched to the new table.

use std::process::Command;

use serde_json::json;

use super::{TENANTS, open_and_continue};
use crate::activation::Format;
use crate::answers::{Origin, compare_answers};
use crate::commands::check_commands;
use crate::http::Client;
use crate::machine::{Machine, output_of};
use crate::payments::run_at;
use crate::real_release;
use crate::release::{Release, tests_of};
use crate::routes::check_exchanges;

tests_of! { r226e0d70 R226E0D70:
    the_generic_server_has_its_verbs_and_flags,
    each_route_works,
    a_conversion_finishes,
    a_conversion_finishes_after_the_activation,
    a_rebuild_finishes,
    a_rebuild_finishes_after_the_activation,
    archived_entries_write_the_same_rows_and_draw_the_same_values,
    #[ignore = "needs node, esbuild and tsc; run tests/all"]
    the_project_is_checked_and_pushed_with_its_runtime,
}

pub(super) fn unpack(release: Release, fixture: &str) -> Machine {
    let mut machine = super::unpack(release, fixture);
    let bundle = if fixture == "converting" { "converted" } else { "rebuilt" };
    machine.copy_frozen(&format!("bundles/{bundle}.onebox"), "bundle");
    machine.set("PROGRAM", "onebox");
    machine.set("ONEBOX_SERVICE", "bundle");
    machine
}

fn the_generic_server_has_its_verbs_and_flags(release: Release) {
    check_commands(release, "onebox-server");
}

fn each_route_works(release: Release) {
    let machine = unpack(release, "converting");
    let node = machine.serve("serve");
    check_exchanges(release, "http-converting.jsonl", &node.client());
}

fn a_conversion_finishes(release: Release) {
    continue_migration(release, "converting", Format::Kept);
}

fn a_conversion_finishes_after_the_activation(release: Release) {
    continue_migration(release, "converting", Format::Activated);
}

fn a_rebuild_finishes(release: Release) {
    continue_migration(release, "rebuilding", Format::Kept);
}

fn a_rebuild_finishes_after_the_activation(release: Release) {
    continue_migration(release, "rebuilding", Format::Activated);
}

fn continue_migration(release: Release, fixture: &str, format: Format) {
    open_and_continue(&mut unpack(release, fixture), Origin::Same, format, |machine, client| {
        check_password(machine, client);
        repeat_webhook(machine, client);
        finish_migration(machine, client);
    });
}

fn check_password(machine: &Machine, client: &Client) {
    let hash = &machine.read_json("session.json")["hash"];
    for (password, is_valid) in [("correct horse", true), ("wrong", false)] {
        let request = json!({ "password": password, "hash": hash });
        let session = client.call("POST /v1/sessions", &request.to_string());
        assert_eq!(session["isValid"], is_valid);
        assert_eq!(session["isSigned"], true);
    }
}

fn repeat_webhook(machine: &Machine, client: &Client) {
    let sender = client.with("X-Signature", machine.read("signature.txt").trim());
    let batch = machine.read("batch.json");
    let response = sender.with("X-Place", "door").send("POST /webhooks/batch?tenant=acme", &batch);
    assert_eq!(response.expect("the node responds").body, "accepted");
    assert_eq!(client.of("acme").call("GET /v1/counts/door", ""), 2, "each event counts once");
}

fn finish_migration(machine: &Machine, client: &Client) {
    let assert_sources = |sources: [&str; 2]| {
        for (tenant, source) in TENANTS.into_iter().zip(sources) {
            // The visits are from before the migration, from during it, and from this build.
            for (place, count) in [("pool", 2), ("gym", 2), ("welcome", 3)] {
                let visits = client.of(tenant).call(&format!("GET /v1/places/{place}"), "");
                assert_eq!(visits, json!({ "count": count, "source": source }), "{tenant} {place}");
            }
        }
    };
    assert_sources(["venues", "places"]);
    machine.run("migrate back --tenant acme");
    assert_sources(["places"; 2]);
    // The responses of both versions differ in their `source`.
    machine.run("migrate switch --force");
    machine.run("migrate finish --wipe-after 1s");
    assert_sources(["venues"; 2]);
    for tenant in TENANTS {
        client.of(tenant).await_value("/onebox/v1/admin/rows?table=places", "/rows", json!([]));
    }
}

fn archived_entries_write_the_same_rows_and_draw_the_same_values(release: Release) {
    let machine = unpack(release, "converting");
    super::verify_archive(&machine);
}

fn the_project_is_checked_and_pushed_with_its_runtime(release: Release) {
    let mut machine = unpack(release, "converting");
    let node = machine.serve("serve");
    machine.copy_frozen("typescript", "project");
    machine.set("ONEBOX_SERVICE", "project");
    machine.use_typescript_tools();
    // With this variable, a lock that the check would change is an error.
    output_of(machine.command("check").env("CI", "true")).expect("the project passes");

    machine.copy_frozen("migrations/converted/places.ts", "project/src");
    let mut sed = Command::new("sed");
    sed.arg("-f").arg(release.frozen("migrations/converted/schema.sed"));
    let schema = output_of(sed.arg(machine.path("project/club.proto"))).expect("sed runs");
    // The comment makes the bundle differ from the active one.
    std::fs::write(machine.path("project/club.proto"), schema + "// Rebuilt.\n")
        .expect("the folder is writable");
    run_at(&machine, &node.client(), "push");
    compare_answers(&machine, &node.client(), Origin::Same);
    let repair = "repair project/repairs/lockers.ts --reason lockers --yes --tenant moved";
    run_at(&machine, &node.client(), repair);
    node.client().of("moved").await_value("/v1/places/lockers", "/count", 4);
    node.stop();
    machine.set("ONEBOX_SERVICE", "bundle");
    real_release::open_again(&mut machine, "serve", Format::Kept, |node| {
        node.client().of("moved").await_value("/v1/places/lockers", "/count", 4);
    });
}

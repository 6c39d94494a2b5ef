//! `Intl` has the results of Node.js, later data changes no repeated code, and timers have calendars.

use std::fs;
use std::process::Command;

use expect_test::expect_file;
use onebox_service::workflow::untyped::Lookups;
use onebox_typescript::Bundle;
use serde_json::json;
use test_harness::Server;

use super::shop::{SOURCE, Shop};
use super::{Project, check_error, run};
use crate::setup::client::{Request, text};
use crate::turn;

const GROUPS: &str =
    "zones digits methods orders en-US en-GB de-DE fr-FR es-ES it-IT nl-NL pt-BR ja-JP";

/// Evaluates the name in a request, and refuses with the result.
const SCRIPT: &str = r##"import { apply, feature, refuse } from "#onebox";
import { AddItem, ItemAdded } from "#schema";
import { results } from "../samples.mjs";
const ZONE = new Intl.DateTimeFormat("en", { timeZone: "Europe/Oslo" }).resolvedOptions().timeZone;
const date = (options, locale?) => () => new Date(0).toLocaleString(locale, options);
const cases = {
  top: () => ZONE,
  apply: (tx) => tx.record(ItemAdded, { name: "Europe/Oslo" }),
  utc: (tx) => [tx.record(ItemAdded, { name: "UTC" }), tx.items.get(1n).name][1],
  offset: date({ timeZone: "-0330" }),
  calendar: date({}, "th"),
  language: date({}, "xx"),
  period: date({ dayPeriod: "long" }),
  gap: date({ year: "numeric", day: "numeric" }),
  notation: () => (1).toLocaleString("en", { notation: "scientific" }),
  digits: () => (10n ** 1000n).toLocaleString(),
  bytes: () => new Intl.ListFormat().format(["a".repeat(70_000)]),
  search: () => "a".localeCompare("b", "sv", { usage: "search" }),
};
feature(AddItem, (tx, { name }) => refuse("ABORTED", cases[name]?.(tx) ?? results(name).join("\n")));
apply(ItemAdded, (rows, { name: timeZone }) => {
  rows.items.put({ id: 1n, name: Intl.DateTimeFormat([], { timeZone }).resolvedOptions().locale });
});
"##;

fn project(name: &str) -> Project {
    let project = Project::of("services/starter", name);
    project.write("samples.mjs", include_str!("intl/samples.mjs"));
    project.write(SOURCE, SCRIPT);
    project
}

fn evaluate(server: &Server, name: &str) -> String {
    let reply = server.connect().request(&Request::post("/v1/items", &json!({ "name": name })));
    text(&reply.json()["detail"]).to_owned()
}

#[test]
#[ignore = "needs esbuild and Node.js; run tests/all"]
fn results_are_those_of_node_and_other_options_throw_by_name() {
    let _turn = turn();
    let project = project("intl");
    let server = project.serve(&[], &[("TZ", "JST-9"), ("TZDIR", "/nowhere"), ("LANG", "de_DE")]);
    let print = "import('./samples.mjs').then((it) => \
                 console.log(process.argv.slice(1).flatMap(it.results).join('\\n')))";
    let mut node = Command::new("node");
    node.current_dir(project.path("")).envs([("TZ", "UTC"), ("LC_ALL", "en_US")]);
    let theirs = run(node.args(["-e", print]).args(GROUPS.split(' '))).unwrap();
    let eighths = GROUPS.split(' ').flat_map(|group| (0..8).map(move |it| format!("{group}/{it}")));
    let ours = Vec::from_iter(eighths.map(|it| evaluate(&server, &it))).join("\n");
    assert_eq!(ours.lines().count(), theirs.lines().count(), "{ours}");
    let different = theirs.lines().zip(ours.lines()).filter(|(theirs, ours)| theirs != ours);
    let different = different.map(|(theirs, ours)| format!("node   {theirs}\nonebox {ours}\n"));
    expect_file!["intl/differences.txt"].assert_eq(&String::from_iter(different));

    for (name, expected) in [
        ("apply", "apply cannot use time zones or locales"),
        ("utc", "en-US"),
        ("offset", "12/31/1969, 8:30:00 PM"),
        ("calendar", "does not support the calendar buddhist"),
        ("language", "does not support the locale xx"),
        ("period", "does not support the option dayPeriod"),
        ("gap", "does not support a date with only year, day"),
        ("notation", "the option notation cannot be scientific"),
        ("digits", "has more than 1000 digits"),
        ("bytes", "the arguments of Intl exceed 65536 bytes"),
        ("search", "the option usage cannot be search"),
    ] {
        let result = evaluate(&server, name);
        assert!(result.contains(expected), "{name}: {result}");
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_top_level_of_a_bundle_keeps_the_data_of_its_build() {
    let _turn = turn();
    let project = project("intl-bundle");
    project.run("build --out bundle").unwrap();
    let mut bundle = Bundle::from_code(&fs::read(project.path("bundle")).unwrap()).unwrap();
    let with_data = |data: fn(&str) -> String| {
        let mut lookups = Lookups::default();
        lookups.get(r#"{"zone":"Europe/Oslo"}"#, 1, data);
        lookups.encode_new()
    };
    assert_eq!(bundle.lookups, with_data(|_| r#"{"value":"Europe/Oslo"}"#.into()));
    bundle.lookups = with_data(|_| r#"{"value":"Europe/Kristiania"}"#.into());
    fs::write(project.path("bundle"), bundle.to_code().unwrap()).unwrap();
    let server = project.serve(&[], &[("ONEBOX_SERVICE", "bundle")]);
    assert_eq!(evaluate(&server, "top"), "Europe/Kristiania");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_journal_keeps_lookups_but_not_all_of_a_large_transaction() {
    let _turn = turn();
    let workflow = r#"
        flow.transact("many", () => { for (let n = 0; n < +kind; n++) new Intl.ListFormat().format([`${n}`]); });
        const text = new Date(0).toLocaleTimeString("de", { timeZone: "Asia/Tokyo" });
        await flow.signal(Noted);
        return { text };"#;
    let shop = Shop::start("intl-journal", workflow);
    let [none, limit, more] = ["0", "500", "600"].map(|count| {
        let run = shop.order(count);
        let shown = shop.run(&format!("workflows show {run}")).unwrap();
        shop.decide(&run, &["go"]);
        assert_eq!(shop.result(&run), "09:00:00");
        let entry = shown.split_once("lookups").expect(&shown).1.lines().next().unwrap();
        entry.replace(|it: char| !it.is_ascii_digit(), "").parse::<usize>().unwrap()
    });
    assert!(none < limit && limit == more, "{none}, {limit} and {more} bytes");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn code_that_runs_again_keeps_its_order_of_texts() {
    let _turn = turn();
    let workflow = r#"
        flow.transact("note", (tx) => { tx.record(Noted, { text: `feature:${plain()}` }); });
        const text = `${TOP} ${plain()} ${"a".localeCompare("Z", "de")}`;
        await flow.signal(Noted);
        return { text };"#;
    let project = Shop::project("intl-order", workflow);
    let plain = r#"const plain = () => Math.sign("a".localeCompare("Z"));"#;
    let top = r#"const TOP = [plain(), new Intl.Collator().compare("a", "Z")].join(" ");"#;
    project.edit(SOURCE, "const IS_BROKEN", &format!("{plain}\n{top}\nconst IS_BROKEN"));
    project.edit(SOURCE, "} ${text}`", "} ${text} apply:${plain()}`");
    project.edit(SOURCE, "(rows, { text }) => {", "(rows, { text }) => { if (!text) return;");
    check_error(project.run("check"), "localeCompare compares code points at the top level");

    // The script now is as that of a stored bundle, which no check has seen.
    project.edit(SOURCE, plain, &format!("{plain} // onebox-allow-change"));
    let shop = Shop::serve("intl-order", project);
    let run = shop.order("");
    let shown = shop.run(&format!("workflows show {run}")).unwrap();
    assert!(shown.contains("lookups"), "{shown}");
    shop.decide(&run, &["go"]);
    assert_eq!(shop.result(&run), "1 -1 1 -1");
    let notes = shop.server.connect().succeed(&Request::get("/notes"));
    assert_eq!(notes["text"], "feature:-1 apply:1");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn specs_and_verbs_show_the_calendar_of_a_timer() {
    let _turn = turn();
    let project = Shop::project("calendars", "return {};");
    project.edit(SOURCE, "feature(Pay,", "void (Pay,");
    project.write("src/calendars.ts", include_str!("intl/calendars.ts"));
    let report = project.run("spec").unwrap();
    assert!(report.contains("2 passed"), "{report}");
    let server = project.serve(&[], &[]);
    server.connect().succeed(&Request::post("/pay", &json!({ "text": "Asia/Tokyo" })));
    let listed = server.connect().succeed(&Request::get("/onebox/v1/admin/timers")).to_string();
    let printed = ["timers", "timers --json"].map(|verb| project.run_at(&server, verb).unwrap());
    for shown in printed.iter().chain([&listed]) {
        assert!(shown.contains("every week on sunday at 02:30 in Asia/Tokyo"), "{shown}");
        assert!(shown.contains("T17:30:00"), "{shown}");
    }
}

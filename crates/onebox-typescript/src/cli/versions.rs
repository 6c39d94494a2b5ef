//! `push`, `rollback`, `versions` and `pull`: the verbs that use the admin operation `versions`.
//!
//! Invariant: when a verb reports a new version, each ready node with replicas serves its routes.

use std::thread;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox::generic_server::{Admin, print_line};
use serde_json::{Value, json};

pub(super) const PATH: &str = "/onebox/v1/admin/versions";
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The wait for all ready nodes.
const LOAD_TIME_MAX: Duration = Duration::from_secs(60);

/// The checks of the cluster that the operator waives.
#[derive(Clone, Copy)]
pub(super) struct Waivers {
    pub(super) unchecked: bool,
    pub(super) accept_loss: bool,
}

pub(super) fn push(
    admin: &Admin,
    code: &[u8],
    name: &str,
    tenants: &[String],
    waivers: Waivers,
) -> Result<(), String> {
    let stored = admin
        .post(PATH, json!({ "action": "store", "name": name, "code": STANDARD.encode(code) }))?;
    let (version, tenants) = (text(&stored["version"]), tenants.join(","));
    let revisions = &await_nodes(admin, Some(version))?["revisions"];
    let activation = json!({
        "action": "activate", "version": version, "revisions": revisions, "tenants": tenants,
    });
    switch(admin, activation, waivers)?;
    await_nodes(admin, None)?;
    print_line(&match &tenants[..] {
        "" => format!("version {version} is active"),
        _ => format!(
            "version {version} is active for {tenants}; `onebox push` extends it to all, and \
             `onebox rollback` ends the trial"
        ),
    })
}

pub(super) fn roll_back(
    admin: &Admin,
    named: Option<&str>,
    waivers: Waivers,
) -> Result<(), String> {
    let list = admin.get(PATH)?;
    // After an interrupted push or rollback, the partitions differ.
    let latest = items(&list["versions"]).rfind(|version| version["latestInPartitions"] != 0);
    let version = named.or(latest.map(|it| text(&it["id"]))).ok_or("no version was pushed")?;
    let rollback =
        json!({ "action": "rollback", "version": version, "revisions": list["revisions"] });
    switch(admin, rollback, waivers)?;
    let list = await_nodes(admin, None)?;
    print_line(&format!("rolled back {version}; version {} is active", text(&list["serving"])))
}

/// Repeats a command until the cluster has checked all runs, and has changed the version.
fn switch(admin: &Admin, mut command: Value, waivers: Waivers) -> Result<(), String> {
    command["unchecked"] = waivers.unchecked.to_string().into();
    command["acceptLoss"] = waivers.accept_loss.to_string().into();
    command["cursor"] = "start".into();
    loop {
        let mut response = admin.post(PATH, command.clone())?;
        if response["cursor"].is_null() {
            return Ok(());
        }
        if response["checkedRuns"] != 0 {
            eprintln!("checked {} runs", response["checkedRuns"]);
        }
        command["cursor"] = response["cursor"].take();
    }
}

pub(super) fn list(admin: &Admin) -> Result<(), String> {
    let list = admin.get(PATH)?;
    items(&list["versions"]).rev().try_for_each(|version| {
        let (tenants, count) = (
            Vec::from_iter(items(&version["tenants"]).map(text)).join(","),
            &version["latestInPartitions"],
        );
        let state = match () {
            () if *count != 0 && *count != list["partitions"] => &format!(
                "active in {count} of {} partitions; repeat the last command",
                list["partitions"]
            ),
            () if version["activatedAt"].is_null() => "inactive",
            () if version["id"] == list["serving"] => "active",
            () if tenants.is_empty() => "replaced",
            () => &format!("active for {tenants}"),
        };
        let details = [
            ("", "activatedAt"),
            ("by ", "caller"),
            ("", "name"),
            ("no rollback because of ", "dependentData"),
        ];
        let details = details.iter().filter(|(_, name)| !text(&version[name]).is_empty());
        let details = String::from_iter(
            details.map(|(words, name)| format!("  {words}{}", text(&version[name]))),
        );
        print_line(&format!("{}  {state:8}{details}", text(&version["id"])))
    })
}

pub(super) fn pull(admin: &Admin) -> Result<Vec<u8>, String> {
    let list = admin.get(PATH)?;
    let found = admin.get(&format!(
        "{PATH}?version={}",
        list["serving"].as_str().ok_or("no version was pushed")?
    ))?;
    STANDARD
        .decode(text(&found["code"]))
        .map_err(|error| format!("the response is invalid: {error}"))
}

/// Waits until each ready node has loaded a version, or else has published the serving one.
fn await_nodes(admin: &Admin, loaded: Option<&str>) -> Result<Value, String> {
    let began = Instant::now();
    loop {
        let list = admin.get(PATH)?;
        let (version, mut waiting) = (loaded.unwrap_or(text(&list["serving"])), None);
        // The nodes load a replaced version only when it serves again.
        let was_active = loaded.is_some()
            && items(&list["versions"])
                .any(|it| it["id"] == version && !it["activatedAt"].is_null());
        for node in items(&list["nodes"]).filter(|node| node["isReady"] == true && !was_active) {
            match (text(&node["versions"][version]), text(&node["address"])) {
                ("published", _) => {}
                ("loaded", _) if loaded.is_some() => {}
                ("" | "loaded", address) => waiting = Some(address),
                (problem, address) => {
                    return Err(format!("{address} cannot load version {version}: {problem}"));
                }
            }
        }
        match waiting {
            None => return Ok(list),
            Some(address) if began.elapsed() > LOAD_TIME_MAX => {
                return Err(format!(
                    "{address} has not loaded version {version}; see its log, and repeat the \
                     command"
                ));
            }
            Some(_) => thread::sleep(POLL_INTERVAL),
        }
    }
}

fn items(list: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

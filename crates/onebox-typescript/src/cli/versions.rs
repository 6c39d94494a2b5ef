//! `push`, `rollback`, `versions` and `pull`: the verbs that use the admin operation `versions`.
//!
//! Invariant: when a verb reports a new version, each ready node with replicas serves its routes.

use std::thread;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox::generic_server::{Admin, print_line};
use onebox_admin::{
    ChangeVersion, ChangedVersion, Empty, GetBundle, ListVersions, VersionChange,
    VersionChangeAction as Action, VersionId, VersionList,
};

use onebox_service::difference::Loss;
use onebox_service::migration::fill::SwitchOrder;

use super::push::PushError;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The wait for all ready nodes.
const LOAD_TIME_MAX: Duration = Duration::from_secs(60);

/// Returns the order for the switch after a fill.
pub(super) fn order(accepted: &[String], trusts_replay: bool) -> SwitchOrder {
    SwitchOrder { accepted: accepted.to_vec(), trusts_replay, ..SwitchOrder::default() }
}

/// Lists the losses that the cluster finds in a change, and changes nothing.
pub(super) fn preview(admin: &Admin, change: VersionChange) -> Result<Vec<Loss>, PushError> {
    let found = repeat(admin, VersionChange { action: Action::Check, ..change })?.losses;
    Ok(found.into_iter().map(|it| Loss::new(it.name, it.text)).collect())
}

/// Stores a bundle, and returns the list after all nodes have loaded it.
pub(super) fn store(admin: &Admin, code: &[u8], name: &str) -> Result<VersionList, PushError> {
    let (name, code) = (name.to_owned(), STANDARD.encode(code));
    let store = VersionChange { action: Action::Store, name, code, ..Default::default() };
    let version = admin.call(ChangeVersion, &store)?.version.unwrap_or_default();
    Ok(await_nodes(admin, Some(&version))?)
}

pub(super) fn activate(
    admin: &Admin,
    (version, loaded): (&str, &VersionList),
    tenants: &[String],
    accepted: &[String],
) -> Result<(), String> {
    let activation =
        VersionChange { tenants: tenants.to_vec(), ..change(Action::Activate, version, loaded) };
    let tenants = tenants.join(",");
    switch(admin, activation, accepted).map_err(|error| error.to_string())?;
    await_nodes(admin, None)?;
    print_line(&match &tenants[..] {
        "" => format!("version {version} is active"),
        _ => format!(
            "version {version} is active for {tenants}; `onebox push` extends it to all, and \
             `onebox rollback` ends the trial"
        ),
    })
}

/// Waits for the nodes after the cluster has ended a fill, and prints `done` if a version serves.
pub(super) fn await_switch(admin: &Admin, version: &str, done: &str) -> Result<(), PushError> {
    match await_nodes(admin, None)?.serving {
        Some(serving) if serving == version => Ok(print_line(done)?),
        serving => Err(PushError::Failed(format!(
            "another command has cancelled this one, or has followed it; version {} is active",
            serving.unwrap_or_default()
        ))),
    }
}

pub(super) fn roll_back(
    admin: &Admin,
    (version, seen): (&str, &VersionList),
    accepted: &[String],
) -> Result<(), PushError> {
    switch(admin, change(Action::Rollback, version, seen), accepted)?;
    let serving = await_nodes(admin, None)?.serving.unwrap_or_default();
    Ok(print_line(&format!("rolled back {version}; version {serving} is active"))?)
}

fn change(action: Action, version: &str, seen: &VersionList) -> VersionChange {
    let revisions = seen.revisions.clone();
    VersionChange { action, version: version.into(), revisions, ..Default::default() }
}

fn switch(admin: &Admin, command: VersionChange, accepted: &[String]) -> Result<(), PushError> {
    repeat(admin, VersionChange { accepted_losses: accepted.to_vec(), ..command }).map(drop)
}

/// Repeats a command until the cluster has checked all stored data, and returns its last response.
fn repeat(admin: &Admin, command: VersionChange) -> Result<ChangedVersion, PushError> {
    let mut command = VersionChange { cursor: "start".into(), ..command };
    loop {
        let mut response = admin.call(ChangeVersion, &command)?;
        let Some(cursor) = response.cursor.take() else { return Ok(response) };
        let counts =
            [(response.checked_runs, "runs"), (response.checked_messages, "stored values")];
        for (count, items) in counts.into_iter().filter(|(it, _)| *it > Some(0)) {
            eprintln!("checked {} {items}", count.unwrap_or_default());
        }
        command.cursor = cursor;
    }
}

pub(super) fn fetch(admin: &Admin) -> Result<VersionList, String> {
    admin.call(ListVersions, &Empty {})
}

pub(super) fn list(admin: &Admin) -> Result<(), String> {
    let list = fetch(admin)?;
    list.versions.into_iter().rev().try_for_each(|version| {
        let (tenants, count) = (version.tenants.join(","), version.latest_in_partitions);
        let state = match () {
            () if count != 0 && count != list.partitions => &format!(
                "active in {count} of {} partitions; repeat the last command",
                list.partitions
            ),
            () if Some(&version.id) == list.filling.as_ref() => "filling",
            () if version.activated_at.is_none() => "inactive",
            () if Some(&version.id) == list.serving.as_ref() => "active",
            () if tenants.is_empty() => "replaced",
            () => &format!("active for {tenants}"),
        };
        let details = [
            ("", version.activated_at.unwrap_or_default()),
            ("by ", version.caller),
            ("", version.name),
            ("no rollback because of ", version.dependent_data.unwrap_or_default()),
        ];
        let details = details.iter().filter(|(_, text)| !text.is_empty());
        let details = String::from_iter(details.map(|(words, text)| format!("  {words}{text}")));
        print_line(&format!("{}  {state:8}{details}", version.id))
    })
}

pub(super) fn pull(admin: &Admin) -> Result<Vec<u8>, String> {
    let version = fetch(admin)?.serving.ok_or("no version was pushed")?;
    bundle(admin, version).map_err(|error| error.to_string())
}

pub(super) fn bundle(admin: &Admin, version: String) -> Result<Vec<u8>, PushError> {
    let found = admin.call(GetBundle, &VersionId { version })?;
    Ok(STANDARD.decode(found.code).map_err(|error| format!("the response is invalid: {error}"))?)
}

/// Waits until each ready node has loaded a version, or else has published the serving one.
fn await_nodes(admin: &Admin, loaded: Option<&str>) -> Result<VersionList, String> {
    let began = Instant::now();
    loop {
        let list = fetch(admin)?;
        let (version, mut waiting) = (loaded.or(list.serving.as_deref()).unwrap_or(""), None);
        // The nodes load a replaced version only when it serves again.
        let was_active = loaded.is_some()
            && list.versions.iter().any(|it| it.id == version && it.activated_at.is_some());
        for node in list.nodes.iter().filter(|node| node.is_ready && !was_active) {
            match (node.versions[version].as_str().unwrap_or(""), &node.address) {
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

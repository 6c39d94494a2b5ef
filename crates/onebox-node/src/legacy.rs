//! Keeps the settings and the commands of the release 9932910 working.
//!
//! Only the verbs use this module.

use std::path::Path;

use crate::directory::directory_lock::DirectoryLock;
use crate::directory::folder::Folder;
use crate::directory::{identity, partition_count};
use crate::settings::sources::variable;
use crate::settings::{Settings, SettingsError};
use crate::startup::cluster;

/// The former and the present name of each renamed setting.
const RENAMED_SETTINGS: [(&str, &str); 3] = [
    ("join", "peers"),
    ("confirm", "ack_policy"),
    ("gateway.answers_in_flight_bytes_max", "gateway.responses_in_flight_bytes_max"),
];

/// Reads a settings file, if there is one, and applies the `ONEBOX_*` variables. Accepts the present
/// and the former names of settings.
///
/// # Errors
/// Names the invalid setting and the reason.
pub fn read_settings(
    file: Option<&Path>,
    variables: impl IntoIterator<Item = (String, String)>,
) -> Result<Settings, SettingsError> {
    let mut file = file.map(|path| Settings::read_file(path).map(|it| (path, it))).transpose()?;
    let mut variables: Vec<(String, String)> = variables.into_iter().collect();
    for (old, new) in RENAMED_SETTINGS {
        let both = |old: &str, new: &str| {
            SettingsError(format!("{old} is the former name of {new}; set only {new}"))
        };
        if let Some((_, table)) = &mut file
            && !rename_in_file(table, old, new)
        {
            return Err(both(old, new));
        }
        let (old_name, new_name) = (variable(old), variable(new));
        let has_new = variables.iter().any(|(name, _)| *name == new_name);
        if let Some((name, value)) = variables.iter_mut().find(|(name, _)| *name == old_name) {
            if has_new {
                return Err(both(&old_name, &new_name));
            }
            (*name, *value) = (new_name, renamed_value(old, value).to_owned());
        }
    }
    Settings::from_sources(file, variables)
}

/// Returns false if the file has both names.
fn rename_in_file(table: &mut toml::Table, old: &str, new: &str) -> bool {
    if let (Some((group, old)), Some((_, new))) = (old.split_once('.'), new.split_once('.')) {
        let group = table.get_mut(group).and_then(toml::Value::as_table_mut);
        return group.is_none_or(|group| rename_in_file(group, old, new));
    }
    let Some(value) = table.remove(old) else { return true };
    let renamed = value.as_str().map(|text| renamed_value(old, text).into());
    table.insert(new.to_owned(), renamed.unwrap_or(value)).is_none()
}

/// `confirm = "executed"` compared the rows, and did not run the feature again.
fn renamed_value<'v>(setting: &str, value: &'v str) -> &'v str {
    match (setting, value) {
        ("confirm", "replicated") => "committed",
        ("confirm", "executed") => "applied",
        _ => value,
    }
}

/// Creates a cluster in the data directory of a node that does not run, unless it has created one.
/// Returns the name of the cluster and the number of its partitions.
///
/// # Errors
/// The directory is in use, belongs to a node that has joined a cluster, or has another number of
/// partitions.
pub fn create_cluster(settings: &Settings) -> Result<(String, u32), String> {
    let data = &settings.data;
    Folder::open(data).map_err(|fault| fault.to_string())?;
    let _lock = DirectoryLock::acquire(data, "creating a cluster")?;
    let known = cluster::read(data)?;
    if let Some(joined) = known.as_ref().filter(|cluster| cluster.joined) {
        let (shown, name) = (data.display(), joined.name());
        return Err(format!(
            "the node in {shown} has joined the cluster {name}; use another --data"
        ));
    }
    let partitions = partition_count::check_count(settings, None)?.all;
    let cluster = known.map_or_else(|| cluster::create(data, identity::node_id(data)?), Ok)?;
    Ok((cluster.name(), partitions))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::AckPolicySetting;

    fn read(file: &str, variables: &[(&str, &str)]) -> Result<Settings, SettingsError> {
        let path = std::env::temp_dir().join(format!("onebox-legacy-{}", std::process::id()));
        std::fs::write(&path, file).unwrap();
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let settings = read_settings(Some(&path), variables);
        std::fs::remove_file(path).unwrap();
        settings
    }

    #[test]
    fn former_names_set_the_present_settings() {
        let file = "join = 'a:1'\nconfirm = 'executed'\n[gateway]\nanswers_in_flight_bytes_max = 7";
        let variables = [
            ("ONEBOX_JOIN", "a:1"),
            ("ONEBOX_CONFIRM", "executed"),
            ("ONEBOX_GATEWAY_ANSWERS_IN_FLIGHT_BYTES_MAX", "7"),
        ];
        for settings in [read(file, &[]).unwrap(), read("", &variables).unwrap()] {
            assert_eq!(
                (&settings.peers[..], settings.ack_policy),
                ("a:1", AckPolicySetting::Applied)
            );
            assert_eq!(settings.gateway.responses_in_flight_bytes_max, 7);
        }
        let replicated = read(file, &[("ONEBOX_CONFIRM", "replicated")]).unwrap();
        assert_eq!(replicated.ack_policy, AckPolicySetting::Committed);
        let both = read("join = 'a:1'\npeers = 'b:1'", &[]).unwrap_err();
        assert_eq!(both.0, "join is the former name of peers; set only peers");
        assert!(read("", &[("ONEBOX_JOIN", "a:1"), ("ONEBOX_PEERS", "b:1")]).is_err());
    }
}

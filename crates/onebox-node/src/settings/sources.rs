//! Reads the settings from a TOML file and from `ONEBOX_*` environment variables.

use std::fmt;
use std::path::Path;

use serde::Deserialize;
use toml::{Table, Value};

use crate::settings::{SETTINGS, Settings, SettingsError, spellings};

/// The variables of command line options that are not settings.
const OTHER_VARIABLES: [&str; 4] =
    ["ONEBOX_SERVICE", "ONEBOX_SETTINGS", "ONEBOX_TOKEN", "ONEBOX_URL"];

impl Settings {
    /// Reads a settings file, if there is one, and applies the `ONEBOX_*` variables.
    ///
    /// # Errors
    /// Names the invalid setting and the reason.
    pub fn read(
        file: Option<&Path>,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Settings, SettingsError> {
        let file = file.map(|path| Settings::read_file(path).map(|it| (path, it))).transpose()?;
        Settings::from_sources(file, variables)
    }

    fn read_file(path: &Path) -> Result<Table, SettingsError> {
        let text = onebox_input::text::read(path)
            .map_err(|error| SettingsError(format!("cannot read {}: {error}", path.display())))?;
        text.parse().map_err(|error: toml::de::Error| {
            let hint = onebox_input::text::look_alike(&text);
            let mut cause = error.to_string();
            // After its position, the error quotes a line of the file.
            if ["secret", "token", "password", "headers"].iter().any(|word| text.contains(word)) {
                let position = cause.lines().next().unwrap_or_default();
                cause = format!("{position}: {}", error.message());
            }
            SettingsError(format!("{}: {}{hint}", path.display(), cause.trim_end()))
        })
    }

    /// Applies the variables to the content of a file.
    pub(crate) fn from_sources(
        file: Option<(&Path, Table)>,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Settings, SettingsError> {
        let defaults = Table::try_from(Settings::default()).expect("the defaults are valid TOML");
        let convert = |given: Table, source: &dyn fmt::Display| {
            let failed = |error: &str| SettingsError(format!("{source}: {}", error.trim_end()));
            let table = convert_table("", &defaults, given).map_err(|error| failed(&error))?;
            Settings::deserialize(table.clone()).map_err(|error| failed(&error.to_string()))?;
            Ok(table)
        };
        let mut table = match file {
            Some((path, content)) => convert(content, &path.display())?,
            None => Table::new(),
        };
        for (name, value) in variables {
            merge(&mut table, convert(table_of_variable(&name, &value)?, &name)?);
        }
        if table.contains_key("cache_bytes") {
            table.insert("cache_percent".to_owned(), 0.into());
        }
        Settings::deserialize(table).map_err(|error| SettingsError(format!("settings: {error}")))
    }
}

/// Returns the environment variable of a setting, like `ONEBOX_GATEWAY_CONNECTIONS_MAX`.
fn variable(setting: &str) -> String {
    format!("ONEBOX_{}", setting.replace('.', "_").to_uppercase())
}

/// Converts the spellings of all known settings. `prefix` is the name of the table, with its dot.
fn convert_table(prefix: &str, defaults: &Table, given: Table) -> Result<Table, String> {
    let convert = |(key, value): (String, Value)| {
        let name = format!("{prefix}{key}");
        let value = match (defaults.get(&key), value) {
            (Some(Value::Table(defaults)), Value::Table(table)) => {
                convert_table(&format!("{name}."), defaults, table)?.into()
            }
            (Some(default), value) => {
                let value = spellings::convert(&name, default, value);
                match value.map_err(|cause| format!("{name}: {cause}"))? {
                    // A further issuer has settings of the table around it.
                    Value::Array(items) => {
                        let convert = |item| match item {
                            Value::Table(it) => {
                                convert_table(prefix, defaults, it).map(Value::from)
                            }
                            item => Ok(item),
                        };
                        Value::Array(items.into_iter().map(convert).collect::<Result<_, _>>()?)
                    }
                    value => value,
                }
            }
            // One secret of a webhook needs no list. The error for a wrong type would quote it.
            (None, secret @ Value::String(_))
                if matches!(&key[..], "secrets" | "public_keys" | "certificate_urls") =>
            {
                Value::Array(vec![secret])
            }
            (None, value) => value,
        };
        Ok((key, value))
    };
    given.into_iter().map(convert).collect()
}

fn merge(into: &mut Table, from: Table) {
    for (key, value) in from {
        match (into.get_mut(&key), value) {
            (Some(Value::Table(group)), Value::Table(fields)) => group.extend(fields),
            (_, value) => drop(into.insert(key, value)),
        }
    }
}

/// Returns a table with the setting of a variable, or an empty one for other variables.
fn table_of_variable(name: &str, value: &str) -> Result<Table, SettingsError> {
    let Some(setting) = SETTINGS.iter().find(|setting| variable(setting.name) == name) else {
        let is_other = !name.starts_with("ONEBOX_") || OTHER_VARIABLES.contains(&name);
        return match is_other || is_service_link(name, value) {
            true => Ok(Table::new()),
            false => Err(SettingsError(format!("{name} is not a setting; --help lists them"))),
        };
    };
    // A value from a file ends with a line end, which a node must not drop to reach an empty folder.
    if value.ends_with(['\r', '\n']) && Path::new(value).exists() {
        return Err(SettingsError(format!(
            "{name}: the path {value:?} exists, but a line end is no part of a value; rename it"
        )));
    }
    let value = value.trim_end_matches(['\r', '\n']);
    let entry = |key: &str, value: Value| Table::from_iter([(key.to_owned(), value)]);
    Ok(match setting.name.split_once('.') {
        None => entry(setting.name, value.into()),
        Some((group, field)) => entry(group, entry(field, value.into()).into()),
    })
}

/// Returns true for the variables that Kubernetes sets for a service like `onebox` or `onebox-db`.
fn is_service_link(name: &str, value: &str) -> bool {
    let is_port_url = ["tcp://", "udp://", "sctp://"].iter().any(|it| value.starts_with(it));
    let words = Vec::from_iter(name.split('_'));
    let is_link = |words: &[&str]| match words {
        ["SERVICE", "HOST"] | ["SERVICE", "PORT", ..] => true,
        ["PORT", _, "TCP" | "UDP" | "SCTP", ..] => true,
        ["PORT"] => is_port_url,
        _ => false,
    };
    (1..words.len()).any(|start| is_link(&words[start..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(file: &str, variables: &[(&str, &str)]) -> Result<Settings, String> {
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let file = Some((Path::new("onebox.toml"), file.parse().unwrap()));
        Settings::from_sources(file, variables).map_err(|error| error.0)
    }

    #[test]
    fn values_have_the_spellings_of_people() {
        let file = "cache_bytes = '256MiB'\narchive_interval_ms = '10s'\npeers = ['a:1', 'b:1']\n\
                    idempotency_retention_seconds = '2d'\nhost = 7\ndurability = 'Memory'\n\
                    data = '~/shop'\n[gateway]\noidc_scope = ['openid', 'email']";
        let variables = [
            ("ONEBOX_VOTE", "0"),
            ("ONEBOX_START_PAUSED", "1"),
            ("ONEBOX_GATEWAY_JWT_AUDIENCE", "0270000000000000001"),
            ("ONEBOX_DISK_FREE_MIN", "1GiB\r"),
            ("ONEBOX_ARCHIVE", "s3://a/b\r\n"),
        ];
        let read = read(file, &variables).unwrap();
        assert_eq!((read.cache_bytes, read.disk_free_min), (256 << 20, 1 << 30));
        assert_eq!(
            (read.archive_interval_ms, read.idempotency_retention_seconds),
            (10_000, 172_800)
        );
        assert_eq!([read.peers, read.host, read.archive], ["a:1,b:1", "7", "s3://a/b"]);
        assert_eq!((read.vote, read.start_paused), (false, true));
        assert_eq!(read.data, std::env::home_dir().unwrap().join("shop"));
        assert_eq!(read.gateway.jwt_audience, "0270000000000000001");
        assert_eq!(read.gateway.oidc_scope, "openid email");
    }

    #[test]
    fn an_ambiguous_value_is_refused_with_its_setting() {
        for (file, words) in [
            ("cache_bytes = '256M'", "onebox.toml: cache_bytes: \"256M\" is ambiguous"),
            ("heartbeat_ms = '1500us'", "not a whole number of ms"),
            ("gateway.drain_ms_max = '1MiB'", "gateway.drain_ms_max: \"1MiB\" is not a duration"),
            ("partitions = '2s'", "partitions: \"2s\" is not a whole number"),
            ("otlp_headers = ['a=1,2']", "otlp_headers: each item"),
            ("gateway.jwt_callers = ''", "jwt_callers: it is empty"),
            ("gateway.jwt_callers = ' ,'", "jwt_callers: it is empty"),
            ("gateway.jwt_admins = 'groups=cn=a,ou=b'", "one item or several"),
            ("keyring = '$HOME/keys'", "keyring: cannot expand $HOME"),
        ] {
            let error = read(file, &[]).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn an_unknown_setting_is_refused() {
        for name in ["join", "confirm", "gateway.answers_in_flight_bytes_max"] {
            let error = read(&format!("{name} = '1'"), &[]).unwrap_err();
            assert!(error.contains(name.trim_start_matches("gateway.")), "{error}");
            assert!(read("", &[(&variable(name), "1")]).unwrap_err().contains("is not a setting"));
        }
    }

    #[test]
    fn a_line_end_does_not_lead_away_from_an_existing_folder() {
        let root = tempfile::tempdir().unwrap();
        let data = format!("{}/data\r", root.path().display());
        assert_eq!(read("", &[("ONEBOX_DATA", &data)]).unwrap().data, root.path().join("data"));
        std::fs::create_dir(&data).unwrap();
        assert!(read("", &[("ONEBOX_DATA", &data)]).unwrap_err().contains("rename"));
    }

    #[test]
    fn the_variables_of_kubernetes_services_are_ignored() {
        let links = [
            ("ONEBOX_PORT", "tcp://10.0.0.1:8080"),
            ("ONEBOX_SERVICE_HOST", "10.0.0.1"),
            ("ONEBOX_SERVICE_PORT_HTTP", "8080"),
            ("ONEBOX_PORT_8080_TCP_ADDR", "10.0.0.1"),
            ("ONEBOX_PEERS_PORT", "tcp://10.0.0.2:7400"),
            ("ONEBOX_GATEWAY_SERVICE_PORT", "8080"),
        ];
        assert_eq!(read("", &links), Ok(Settings::default()));
        for misspelled in ["ONEBOX_PORT", "ONEBOX_SERVICE_TOKEN", "ONEBOX_PEER"] {
            assert!(read("", &[(misspelled, "8080")]).unwrap_err().contains("is not a setting"));
        }
    }
}

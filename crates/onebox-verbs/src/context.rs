//! The inputs of a verb besides its arguments: the service and its settings.

use std::cell::{Cell, OnceCell};
use std::path::Path;
use std::sync::Arc;

use onebox_api::load::Load;
use onebox_api::web_file::WebFile;
use onebox_node::Settings;
use onebox_service::{Schema, Service};
use onebox_simulator::Workload;

/// Makes a new workload for each tenant.
pub(crate) type NewWorkload<'w> = dyn Fn() -> Box<dyn Workload> + Sync + 'w;

/// The service whose verb runs.
pub(crate) struct Context<'a> {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) workload: Option<&'a NewWorkload<'a>>,
    /// The load of `demo`, which takes it.
    pub(crate) load: Cell<Option<Box<dyn Load>>>,
    pub(crate) web: &'static [WebFile],
    /// The position of the service, if the binary has several.
    pub(crate) position: Option<usize>,
    /// The first module of a pushed service comes from the data, and not from the operator.
    pub(crate) has_stored_code: bool,
    /// Empty until a verb needs the settings. The other verbs also run with invalid ones.
    pub(crate) settings: OnceCell<Settings>,
}

impl Context<'_> {
    pub(crate) fn schema(&self) -> &'static Schema {
        self.service.schema()
    }

    /// Returns the settings of the service, from the file and the environment variables.
    pub(crate) fn settings(&self) -> Result<&Settings, String> {
        if let Some(settings) = self.settings.get() {
            return Ok(settings);
        }
        let settings = self.own_settings(read_settings(None)?)?;
        Ok(self.settings.get_or_init(|| settings))
    }

    /// Converts the settings of the process to those of the service.
    pub(crate) fn own_settings(&self, settings: Settings) -> Result<Settings, String> {
        let settings = match self.position {
            Some(position) => of_service(settings, self.schema().name, position)?,
            None => settings,
        };
        settings.with_own_keyring(self.schema()).isolated().map_err(|error| error.0)
    }
}

/// Returns the command that has the verbs of a service.
pub(crate) fn command_name(service: &dyn Service) -> &'static str {
    if service.logs_rows() { "onebox" } else { service.schema().name }
}

/// Reads the settings of the process from a file and the environment variables. The default file is
/// `ONEBOX_SETTINGS`.
pub(crate) fn read_settings(file: Option<&Path>) -> Result<Settings, String> {
    let from_variable = std::env::var_os("ONEBOX_SETTINGS").filter(|file| !file.is_empty());
    let from_variable = from_variable.map(onebox_input::path::read).transpose()?;
    let mut variables = Vec::new();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        if name.starts_with("ONEBOX_") && name != "ONEBOX_SETTINGS" {
            let value = value.into_string().map_err(|_| format!("{name} is not UTF-8"))?;
            variables.push((name, value));
        }
    }
    Settings::read(file.or(from_variable.as_deref()), variables)
        .inspect(|settings| settings.use_proxy.apply())
        .map_err(|error| error.to_string())
}

/// Returns the settings of one service: a folder of its own, and peer ports that follow those of
/// the services before it.
pub(crate) fn of_service(
    settings: Settings,
    name: &str,
    position: usize,
) -> Result<Settings, String> {
    let shift = |address: &str| shift_port(address, position);
    let peers = settings.peers().map(shift).collect::<Result<Vec<_>, _>>()?.join(",");
    Ok(Settings {
        data: settings.data.join(name),
        peer_listen: shift(&settings.peer_listen)?,
        peer_address: shift(&settings.peer_address)?,
        peers,
        ..settings
    })
}

/// Returns the peer address of the service at a position, from that of the first one.
pub(crate) fn shift_port(address: &str, position: usize) -> Result<String, String> {
    if address.is_empty() {
        return Ok(String::new());
    }
    let parsed = address.rsplit_once(':').and_then(|(host, port)| {
        let port = port.parse::<u16>().ok()?;
        // Port 0 selects any free port.
        let own = if port == 0 { 0 } else { port.checked_add(u16::try_from(position).ok()?)? };
        Some(format!("{host}:{own}"))
    });
    parsed.ok_or_else(|| format!("{address:?} is not a host and a port, like 10.0.0.7:7400"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_service_has_a_folder_and_peer_ports_of_its_own() {
        let settings = Settings {
            data: "data".into(),
            peer_listen: "10.0.0.1:7400".to_owned(),
            peers: "10.0.0.1:7400, [::1]:7500".to_owned(),
            ..Settings::default()
        };
        let second = of_service(settings.clone(), "ledger", 1).expect("the addresses are valid");
        assert_eq!(second.data.to_str(), Some("data/ledger"));
        assert_eq!(second.peer_listen, "10.0.0.1:7401");
        assert_eq!(second.peers, "10.0.0.1:7401,[::1]:7501");
        let wrong = Settings { peers: "somewhere".to_owned(), ..settings };
        assert!(of_service(wrong, "ledger", 1).is_err());
    }
}

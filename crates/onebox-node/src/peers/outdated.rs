//! The connections of processes with an older build: gateway nodes, second sites and mirrors.
//!
//! An activation names these processes. After the activation, this node ends their connections with
//! the reason, because they would misread the new format. Single admin commands still work.
//!
//! A build without [`Format::OLDEST`] never works with this one, whatever format is active.

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use onebox_service::format::RELEASE;
use onebox_service::{Code, Format, Outcome, Refusal};

use super::GATEWAY_NODE;
use super::wire::{Hello, OutdatedClient};
use crate::machine::mutex::lock;

/// The connections that a status lists.
const LISTED_MAX: usize = 64;
/// Characters of the texts in a hello that a description repeats.
const TEXT_CHARS_MAX: usize = 40;

/// Returns the version of onebox that the sender of a hello runs.
pub(crate) fn release_of(hello: &Hello) -> String {
    match &hello.release[..] {
        "" => "0.1.0".to_owned(),
        release => printable(release),
    }
}

/// Fails if the build of a node is too old to work with this one.
pub(crate) fn check_node_build(node: u64, release: &str, format_max: Format) -> Outcome<()> {
    check_build(format_args!("node {node:x} (onebox {release})"), format_max)
}

fn check_build(process: impl Display, format_max: Format) -> Outcome<()> {
    if format_max >= Format::OLDEST {
        return Ok(());
    }
    let advice = if format_max.is_supported() {
        "upgrade through 0.4.0, or stop all nodes and start them with this build (see \
         docs/reference/old-data.md#upgrade-an-older-project)"
    } else {
        "stop and convert the cluster (see docs/reference/old-data.md#convert-format-1)"
    };
    let message = format!(
        "{process} supports formats up to {format_max}, and cannot work with this build of onebox \
         {RELEASE}; {advice}"
    );
    Err(Refusal::platform(Code::FailedPrecondition, message))
}

fn printable(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).flat_map(char::escape_debug).collect()
}

/// A connection from a build that lacks the newest format of this one.
pub(super) struct OlderBuild {
    format_max: Format,
    description: String,
    is_member: bool,
    /// The sender named a cluster or a purpose. Otherwise it may be a single admin command.
    is_declared: bool,
    /// The requests and messages so far. An admin command sends one.
    packets: AtomicU64,
}

impl OlderBuild {
    /// Returns `None` if the sender supports the newest format.
    pub(super) fn of(hello: &Hello, from: Option<SocketAddr>) -> Option<Arc<OlderBuild>> {
        let format_max = Format::from_field(hello.format_max);
        if format_max >= Format::NEWEST {
            return None;
        }
        let is_member = !hello.cluster.is_empty() && hello.node != GATEWAY_NODE;
        let purpose = match (&hello.cluster[..], &hello.observer[..]) {
            _ if is_member => format!("node {:x}", hello.node),
            // The builds of format 3 state no purpose.
            ("", "") => "a second site, mirror or backup".to_owned(),
            ("", observer) => format!("a {}", printable(observer)),
            (_, _) => "a gateway node".to_owned(),
        };
        let host = from.map_or_else(|| "this machine".to_owned(), |from| from.ip().to_string());
        Some(Arc::new(OlderBuild {
            format_max,
            description: format!("{purpose} on {host} (onebox {})", release_of(hello)),
            is_member,
            is_declared: !hello.cluster.is_empty() || !hello.observer.is_empty(),
            packets: AtomicU64::new(0),
        }))
    }

    /// Counts a request. A message to a replica counts twice, because no admin command sends one.
    pub(super) fn count(&self, is_replica_message: bool) {
        self.packets.fetch_add(1 + u64::from(is_replica_message), Ordering::Relaxed);
    }

    fn needs_format(&self) -> bool {
        self.is_declared || self.packets.load(Ordering::Relaxed) > 1
    }

    /// Checks that the connection may continue while a format is active.
    pub(super) fn check(&self, active: Format) -> Result<(), String> {
        let OlderBuild { format_max, description, .. } = self;
        if !self.needs_format() {
            return Ok(());
        }
        check_build(description, *format_max).map_err(|refusal| refusal.message)?;
        if *format_max >= active {
            return Ok(());
        }
        Err(format!(
            "the cluster has activated format {active}, and {description} supports formats up to \
             {format_max}; start it with the build of the other nodes"
        ))
    }
}

/// The open connections of older builds, except for those of members.
#[derive(Default)]
pub(super) struct OutdatedClients(Mutex<Vec<Weak<OlderBuild>>>);

impl OutdatedClients {
    /// Lists a connection until its `build` is dropped.
    pub(super) fn add(&self, build: &Arc<OlderBuild>) {
        let mut clients = lock(&self.0);
        clients.retain(|client| client.strong_count() > 0);
        clients.extend((!build.is_member).then(|| Arc::downgrade(build)));
    }

    pub(super) fn list(&self) -> Vec<OutdatedClient> {
        let describe = |build: Arc<OlderBuild>| OutdatedClient {
            description: build.description.clone(),
            format_max: build.format_max.0,
        };
        let clients = lock(&self.0);
        let open = clients.iter().filter_map(Weak::upgrade).filter(|build| build.needs_format());
        open.take(LISTED_MAX).map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_stays_open_is_listed_and_ends_at_the_activation() {
        assert!(OlderBuild::of(&Hello::without_cluster("test"), None).is_none());
        let clients = OutdatedClients::default();
        let (format_max, release) = (Format::OLDEST.to_field(), "0.4.0".to_owned());
        let hello = Hello { format_max, release, ..Hello::default() };
        let build = OlderBuild::of(&hello, Some(([10, 0, 0, 9], 1).into())).unwrap();
        clients.add(&build);
        build.count(false);
        assert!(clients.list().is_empty() && build.check(Format::NEWEST).is_ok(), "a command");
        build.count(false);
        let listed = &clients.list()[0].description;
        assert_eq!(listed, "a second site, mirror or backup on 10.0.0.9 (onebox 0.4.0)");
        assert!(build.check(Format::OLDEST).is_ok() && build.check(Format::NEWEST).is_err());
        drop(build);
        assert!(clients.list().is_empty());
    }

    #[test]
    fn a_build_without_the_oldest_format_is_told_how_to_upgrade() {
        let (release, observer) = ("0.3.0".to_owned(), "mirror".to_owned());
        let hello = Hello { format_max: 5, release, observer, ..Hello::default() };
        let incoming = OlderBuild::of(&hello, None).unwrap().check(Format::default());
        let error_of = |release, max| check_node_build(7, release, max).unwrap_err().message;
        for error in [incoming.unwrap_err(), error_of("0.3.0", Format(5))] {
            assert!(error.contains("(onebox 0.3.0)") && error.contains("through 0.4.0"), "{error}");
        }
        assert!(error_of("0.1.0", Format(1)).contains("convert-format-1"));
        assert_eq!(check_node_build(7, "0.4.0", Format::OLDEST), Ok(()));
    }
}

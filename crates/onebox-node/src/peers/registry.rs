//! The peer registry: the address of each node, in the file `peers` of the data directory.
//!
//! The registry contains only addresses. The log contains the members of the cluster. Each node
//! states its own address and the time since which the address is valid. The address with the
//! latest time is correct, even if another node sends it. Two nodes that moved at the same time
//! therefore find each other through a third.
//!
//! With TLS, the registry also binds each node to the host of its address. Only a peer with a
//! certificate for that host can act as the node, move it to another host, or replace it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use super::tls::{HostProof, host_of};
use super::wire::{Hello, NodeAddress};
use crate::directory::identity::{read_text, write_durably};
use crate::settings::addresses::{is_address, is_host};

#[derive(Debug, Clone, PartialEq, Eq)]
struct Location {
    address: String,
    /// Microseconds since 1970, by the clock of the node itself.
    since: u64,
    /// The host of the node. Empty if it is not set.
    host: String,
}

/// The file, in the data directory.
pub(crate) const FILE: &str = "peers";

/// The nodes and their addresses. See the module's documentation.
#[derive(Debug)]
pub struct PeerRegistry {
    /// `None` for a node that runs alone, and for a gateway node.
    path: Option<PathBuf>,
    nodes: BTreeMap<u64, Location>,
    /// Nodes that are no longer members, with their last location. Other nodes may still send
    /// such an address, and cannot add it again.
    removed: BTreeMap<u64, Option<Location>>,
}

impl PeerRegistry {
    /// Reads the file and sets this node's own address and host.
    ///
    /// # Errors
    /// The file cannot be read.
    pub(crate) fn open(
        path: &Path,
        node: u64,
        address: &str,
        host: &str,
    ) -> Result<PeerRegistry, String> {
        let text = read_text(path)?.unwrap_or_default();
        let mut nodes = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines()) {
            match parse_line(line) {
                Some((node, location)) => drop(nodes.insert(node, location)),
                // The other nodes send the address again.
                None => {
                    tracing::warn!(file = %path.display(), number, line, "ignored an invalid line")
                }
            }
        }
        let previous = nodes.get(&node).map_or(0, |location: &Location| location.since);
        if nodes
            .get(&node)
            .is_none_or(|location| (&location.address[..], &location.host[..]) != (address, host))
        {
            let now = SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .map_or(0, |now| u64::try_from(now.as_micros()).unwrap_or(0));
            // The new time must be later than the time that the other nodes have, even if the clock
            // was set back.
            let since = now.max(previous + 1);
            let location = Location { address: address.to_owned(), since, host: host.to_owned() };
            nodes.insert(node, location);
        }
        let registry =
            PeerRegistry { path: Some(path.to_owned()), nodes, removed: BTreeMap::new() };
        registry.store();
        Ok(registry)
    }

    /// Returns the addresses in the file of a node that does not run.
    pub fn stored_addresses(data: &Path) -> Vec<String> {
        let text = fs::read_to_string(data.join(FILE)).unwrap_or_default();
        text.lines().filter_map(parse_line).map(|(_, location)| location.address).collect()
    }

    /// Creates the registry of a node that runs alone. `address` is its admin socket.
    pub(crate) fn of_single_node(node: u64, address: String) -> PeerRegistry {
        let nodes = BTreeMap::from([(node, Location { address, since: 0, host: String::new() })]);
        PeerRegistry { path: None, nodes, removed: BTreeMap::new() }
    }

    /// Creates the registry of a gateway node.
    pub(crate) fn in_memory(known: &[NodeAddress]) -> PeerRegistry {
        let location =
            |NodeAddress { node, address, since, host }| (node, Location { address, since, host });
        let nodes = known.iter().cloned().map(location).collect();
        PeerRegistry { path: None, nodes, removed: BTreeMap::new() }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (u64, &str)> {
        self.nodes.iter().map(|(node, location)| (*node, &location.address[..]))
    }

    pub(crate) fn address(&self, node: u64) -> Option<&str> {
        self.nodes.get(&node).map(|location| &location.address[..])
    }

    /// Returns one of `others` that is on the same host as `node`, and the host.
    pub(crate) fn find_on_same_host(&self, node: u64, others: &[u64]) -> Option<(u64, &str)> {
        let host = &self.nodes.get(&node).filter(|location| !location.host.is_empty())?.host;
        let is_on_host = |other: &u64| {
            *other != node && self.nodes.get(other).is_some_and(|location| location.host == *host)
        };
        others.iter().copied().find(is_on_host).map(|other| (other, &host[..]))
    }

    pub(crate) fn addresses(&self) -> Vec<NodeAddress> {
        let address = |(node, Location { address, since, host }): (&u64, &Location)| NodeAddress {
            node: *node,
            address: address.clone(),
            since: *since,
            host: host.clone(),
        };
        self.nodes.iter().map(address).collect()
    }

    /// Checks that the sender of a hello is the node that the hello states.
    ///
    /// # Errors
    /// The proof does not cover the registered address of the node, or its address in the hello.
    pub(crate) fn authenticate(&self, hello: &Hello, proof: &HostProof) -> Result<(), String> {
        let node = hello.node;
        let stated = hello.known.iter().find(|known| known.node == node);
        let stated = stated.map_or("", |known| &known.address);
        let mut addresses = self.address(node).into_iter().chain([stated]);
        addresses.find(|address| !proof.covers(address)).map_or(Ok(()), |address| {
            Err(format!(
                "the certificate does not prove node {node:x}, whose address is {address:?}; a node \
                 that moves needs a certificate for its old and its new host"
            ))
        })
    }

    /// Returns a hello without the addresses that would take a node away from a host that the proof
    /// does not cover.
    pub(crate) fn without_unproven(&self, hello: &Hello, proof: &HostProof) -> Hello {
        let is_allowed = |new: &&NodeAddress| {
            self.all().all(|(node, address)| {
                let unbinds = match node == new.node {
                    true => host_of(address) != host_of(&new.address),
                    false => address == new.address,
                };
                !unbinds || proof.covers(address)
            })
        };
        // Otherwise one entry could change the port of a node, and the next one replace the node.
        let mut seen = BTreeSet::new();
        let known = hello.known.iter().filter(is_allowed);
        let known = known.filter(|new| seen.insert(&new.address) || proof.covers(&new.address));
        Hello { known: known.cloned().collect(), ..hello.clone() }
    }

    /// Merges the addresses from a peer. Returns true if the registry changed.
    pub(crate) fn merge(&mut self, local_node: u64, hello: &Hello) -> bool {
        let mut changed = false;
        for NodeAddress { node, address, since, host } in
            hello.known.iter().filter(|known| is_address(&known.address) && is_host(&known.host))
        {
            let is_newer = self.nodes.get(node).is_none_or(|location| location.since < *since);
            let is_taken = self
                .nodes
                .values()
                .any(|location| location.address == *address && location.since >= *since);
            let stays_removed = self.removed.contains_key(node) && *node != hello.node;
            if *node == local_node || !is_newer || is_taken || stays_removed {
                continue;
            }
            // The previous node at this address is gone: its disk or its machine was replaced.
            self.nodes
                .retain(|other, location| *other == local_node || location.address != *address);
            let location = Location { address: address.clone(), since: *since, host: host.clone() };
            self.nodes.insert(*node, location);
            changed = true;
        }
        if changed {
            self.store();
        }
        changed
    }

    /// Replaces `previous` by `node`, which now runs at the address of `previous`.
    pub(crate) fn replace(&mut self, previous: u64, node: u64, address: &str) {
        let since = self.nodes.remove(&previous).map_or(0, |location| location.since);
        let known = self.nodes.get(&node);
        let since = since.max(known.map_or(0, |location| location.since));
        let host = known.map_or_else(String::new, |location| location.host.clone());
        self.nodes.insert(node, Location { address: address.to_owned(), since, host });
        self.store();
    }

    pub(crate) fn remove(&mut self, node: u64) {
        let last = self.removed.entry(node).or_default();
        if let Some(location) = self.nodes.remove(&node) {
            *last = Some(location);
            self.store();
        }
    }

    /// Undoes [`Self::remove`], unless another node has the address. Returns true if it adds one.
    pub(crate) fn restore(&mut self, node: u64) -> bool {
        let Some(Some(last)) = self.removed.remove(&node) else { return false };
        if self.all().any(|(known, address)| known == node || address == last.address) {
            return false;
        }
        self.nodes.insert(node, last);
        self.store();
        true
    }

    fn store(&self) {
        let Some(path) = &self.path else { return };
        let line = |(node, location): (&u64, &Location)| {
            format!("{node:x} {} {} {}\n", location.address, location.since, location.host)
        };
        let text: String = self.nodes.iter().map(line).collect();
        let data = path.parent().expect("the file is in the data directory");
        if let Err(error) = write_durably(data, "peers", &text) {
            // After a restart, the other nodes send their addresses again.
            tracing::warn!(file = %path.display(), %error, "cannot write the peer registry");
        }
    }
}

fn parse_line(line: &str) -> Option<(u64, Location)> {
    let mut words = line.split(' ');
    let [node, address, since] = [words.next()?, words.next()?, words.next()?];
    is_address(address).then_some(())?;
    let location = Location {
        address: address.to_owned(),
        since: since.parse().ok()?,
        host: words.next().unwrap_or_default().to_owned(),
    };
    Some((u64::from_str_radix(node, 16).ok()?, location))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(node: u64, known: &[(u64, &str, u64)]) -> Hello {
        let known = known.iter().map(|(node, address, since)| NodeAddress {
            node: *node,
            address: (*address).to_owned(),
            since: *since,
            host: String::new(),
        });
        Hello { node, known: known.collect(), ..Hello::default() }
    }

    #[test]
    fn a_removed_node_returns_unless_its_address_is_taken() {
        let mut registry = PeerRegistry::of_single_node(1, "one:1".to_owned());
        registry.merge(1, &hello(2, &[(2, "two:1", 1), (3, "three:1", 1)]));
        registry.remove(2);
        registry.remove(3);
        registry.merge(1, &hello(4, &[(4, "three:1", 2)]));
        assert_eq!([registry.restore(2), registry.restore(3)], [true, false]);
        assert_eq!([registry.address(2), registry.address(3)], [Some("two:1"), None]);
    }

    #[test]
    fn a_member_cannot_take_the_identity_of_a_node_on_another_host() {
        let mut registry = PeerRegistry::of_single_node(1, "one:1".to_owned());
        registry.merge(1, &hello(2, &[(2, "[::2]:1", 1), (3, "three:1", 1)]));
        let proof = HostProof::Dialed("[::2]:1".to_owned());
        let is_accepted = |node, address| {
            registry.authenticate(&hello(node, &[(node, address, 9)]), &proof).is_ok()
        };
        assert!(is_accepted(2, "[::2]:7") && is_accepted(4, "[::2]:1"));
        assert!(!is_accepted(3, "three:1") && !is_accepted(3, "[::2]:7"));
        assert!(!is_accepted(4, "four:1"));
        let mut check = |known: &[(u64, &str, u64)], node, expected| {
            registry.merge(1, &registry.without_unproven(&hello(2, known), &proof));
            assert_eq!(registry.address(node), expected, "{known:?}");
        };
        check(&[(3, "[::2]:7", 2)], 3, Some("three:1"));
        check(&[(4, "three:1", 2)], 3, Some("three:1"));
        check(&[(3, "three:2", 2), (4, "three:2", 3)], 3, Some("three:2"));
        check(&[(4, "four:1", 2)], 4, Some("four:1"));
        check(&[(5, "[::2]:1", 2)], 2, None);
    }

    #[test]
    fn the_latest_address_wins_regardless_of_the_sender() {
        let folder = std::env::temp_dir().join(format!("onebox-registry-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("the folder should be created");
        let path = folder.join("peers");
        let mut registry = PeerRegistry::open(&path, 1, "one:1", "").expect("it should open");
        assert!(registry.merge(
            1,
            &hello(2, &[(1, "wrong:9", u64::MAX), (2, "two:1", 10), (3, "three:1", 10)])
        ));
        assert!(
            !registry.merge(1, &hello(2, &[(2, "two:1", 10), (3, "three:0", 5)])),
            "the address of node 3 is older"
        );
        assert!(registry.merge(1, &hello(2, &[(3, "three:2", 20)])), "node 3 has moved");
        assert!(registry.merge(1, &hello(4, &[(4, "two:1", 30)])), "node 4 replaces node 2");
        assert!(
            !registry.merge(1, &hello(3, &[(2, "two:1", 10)])),
            "the address of node 2 is outdated"
        );
        assert!(
            !registry.merge(1, &hello(5, &[(5, "five 1", 10), (5, "five", 10), (5, ":1", 10)])),
            "the addresses are invalid"
        );
        let reopened = PeerRegistry::open(&path, 1, "one:2", "").expect("it should open");
        let all: Vec<(u64, &str)> = reopened.all().collect();
        assert_eq!(all, [(1, "one:2"), (3, "three:2"), (4, "two:1")]);
        let since = |registry: &PeerRegistry| registry.nodes[&1].since;
        assert!(since(&reopened) > since(&registry), "this node has moved");
        let text = fs::read_to_string(&path).expect("the file should exist");
        fs::write(&path, format!("nonsense\n{text}")).expect("the file should be written");
        let mut reopened = PeerRegistry::open(&path, 1, "one:2", "").expect("it should open");
        assert_eq!(all, reopened.all().collect::<Vec<_>>(), "the invalid line is ignored");
        reopened.replace(4, 6, "two:1");
        assert_eq!((reopened.address(4), reopened.address(6)), (None, Some("two:1")));
        let hosts = [(7, "rack-1"), (8, "rack-1"), (9, "rack-2"), (10, "")];
        let known = hosts.map(|(node, host)| NodeAddress {
            node,
            address: format!("{node}:1"),
            since: 1,
            host: host.to_owned(),
        });
        assert!(reopened.merge(1, &Hello { node: 7, known: known.to_vec(), ..Hello::default() }));
        let on_host = PeerRegistry::open(&path, 1, "one:2", "rack-2").expect("it should open");
        assert_eq!(on_host.find_on_same_host(7, &[7, 9, 8]), Some((8, "rack-1")));
        assert_eq!(on_host.find_on_same_host(1, &[7, 8, 9, 10]), Some((9, "rack-2")));
        assert_eq!(
            (on_host.find_on_same_host(10, &[3, 7]), on_host.find_on_same_host(9, &[7, 10])),
            (None, None)
        );
        reopened.remove(6);
        assert!(
            !reopened.merge(1, &hello(3, &[(6, "six:1", 90)])),
            "node 3 still has the address of the removed node"
        );
        assert!(reopened.merge(1, &hello(6, &[(6, "six:1", 90)])), "the removed node is back");
        fs::remove_dir_all(&folder).expect("the folder should be removed");
    }
}

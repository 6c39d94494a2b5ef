//! The keys of persons in a keyring. No state needs them, so a keyring with more or fewer of them is
//! not outdated.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use onebox_service::person::{KeyAddress, PersonKeys, PersonTree};

use super::lock;

/// Clones share the same keys.
#[derive(Debug, Clone)]
pub(crate) struct PersonTrees {
    pub(crate) keys: PersonKeys,
    /// The keys at the beginning of the timeline.
    first: Arc<PersonTree>,
    own: Arc<Mutex<Arc<PersonTree>>>,
    /// The keys that any machine of the cluster has destroyed since.
    destroyed: Arc<Mutex<BTreeSet<KeyAddress>>>,
}

impl PersonTrees {
    pub(super) fn new(id: u64, first: Arc<PersonTree>) -> PersonTrees {
        let keys = PersonKeys::new(id, first.clone(), true);
        let own = Arc::new(Mutex::new(first.clone()));
        PersonTrees { keys, first, own, destroyed: Arc::default() }
    }

    /// See [`Keyring::original`](super::Keyring::original).
    pub(super) fn original(&self) -> PersonTrees {
        let destroyed = self.destroyed.clone();
        PersonTrees { destroyed, ..PersonTrees::new(self.keys.id(), self.first.clone()) }
    }

    /// See [`Keyring::newest`](super::Keyring::newest).
    pub(super) fn newest(&self) -> PersonTrees {
        let mut tree = self.first.clone();
        lock(&self.destroyed).iter().for_each(|it| Arc::make_mut(&mut tree).destroy(*it));
        PersonTrees::new(self.keys.id(), tree)
    }

    pub(super) fn destroy(&self, addresses: &[KeyAddress]) {
        let mut own = lock(&self.own);
        addresses.iter().for_each(|address| Arc::make_mut(&mut own).destroy(*address));
        self.keys.replace(own.clone());
        lock(&self.destroyed).extend(addresses);
    }

    pub(crate) fn destroyed_in_timeline(&self) -> BTreeSet<KeyAddress> {
        lock(&self.destroyed).clone()
    }
}

//! The keyring of a machine. It is outside of the machine's disk, and each write to it is atomic.

mod persons;

use std::sync::{Arc, Mutex, MutexGuard};

use onebox_service::buggify::buggify;
use onebox_service::person::KeyAddress;
use onebox_service::{Fault, FaultKind, TenantId};
use onebox_store::keys::{KeyTree, Keys};

use self::persons::PersonTrees;

const ROOT: [u8; 32] = [7; 32];

/// Clones share the same keys. The default stands for a run without encryption.
#[derive(Debug, Clone, Default)]
pub(crate) struct Keyring(Option<Trees>);

#[derive(Debug, Clone)]
struct Trees {
    /// The keys at the beginning of the timeline.
    first: KeyTree,
    own: Arc<Mutex<KeyTree>>,
    /// Lacks each key that any machine of the cluster has destroyed.
    newest: Arc<Mutex<KeyTree>>,
    persons: PersonTrees,
}

impl Keyring {
    /// Creates the keyring of a new cluster.
    pub(crate) fn create(is_encrypted: bool) -> Keyring {
        let tree = || shared(KeyTree::new(ROOT));
        Keyring(is_encrypted.then(|| Trees {
            first: KeyTree::new(ROOT),
            own: tree(),
            newest: tree(),
            persons: PersonTrees::new(KeyTree::new(ROOT).id(), KeyTree::new(ROOT).persons()),
        }))
    }

    /// Returns a copy with all keys of the timeline, for a machine of the same cluster.
    pub(crate) fn original(&self) -> Keyring {
        Keyring(self.0.clone().map(|trees| Trees {
            own: shared(trees.first.clone()),
            persons: trees.persons.original(),
            ..trees
        }))
    }

    /// Returns a copy without the destroyed keys, for a restore. It does not affect the cluster.
    pub(crate) fn newest(&self) -> Keyring {
        Keyring(self.0.as_ref().map(|trees| {
            let first = lock(&trees.newest).clone();
            Trees {
                own: shared(first.clone()),
                newest: shared(first.clone()),
                first,
                persons: trees.persons.newest(),
            }
        }))
    }

    /// Returns true if another machine has destroyed a key that this keyring has.
    pub(crate) fn is_outdated(&self) -> bool {
        self.0.as_ref().is_some_and(|trees| *lock(&trees.own) != *lock(&trees.newest))
    }

    /// Removes the keys that other machines have destroyed.
    pub(crate) fn update(&self) {
        if let Some(Trees { own, newest, .. }) = &self.0 {
            lock(own).clone_from(&lock(newest));
        }
    }

    pub(crate) fn keys(&self, partition: usize) -> Keys {
        let keys = |trees: &Trees| {
            Keys::new(&lock(&trees.own), partition as u32).with_persons(trees.persons.keys.clone())
        };
        self.0.as_ref().map(keys).unwrap_or_default()
    }

    pub(crate) fn persons(&self) -> Option<&PersonTrees> {
        self.0.as_ref().map(|trees| &trees.persons)
    }

    pub(crate) fn destroy(&self, partition: usize, tenants: &[TenantId]) -> Result<(), Fault> {
        self.change(|trees| {
            for tree in [&trees.own, &trees.newest] {
                tenants.iter().for_each(|tenant| lock(tree).destroy(partition as u32, *tenant));
            }
        })
    }

    pub(crate) fn destroy_persons(&self, addresses: &[KeyAddress]) -> Result<(), Fault> {
        self.change(|trees| trees.persons.destroy(addresses))
    }

    /// Destroys keys. Sometimes fails before or after the change.
    fn change(&self, destroy: impl FnMut(&Trees)) -> Result<(), Fault> {
        let failure = || Err(Fault::new(FaultKind::Keyring, "destroy", "keys", "injected fault"));
        if buggify("the keyring is not written", 8) {
            return failure();
        }
        self.0.iter().for_each(destroy);
        if buggify("the keyring is written, but reports an error", 8) { failure() } else { Ok(()) }
    }
}

fn shared(tree: KeyTree) -> Arc<Mutex<KeyTree>> {
    Arc::new(Mutex::new(tree))
}

fn lock<T>(tree: &Mutex<T>) -> MutexGuard<'_, T> {
    tree.lock().expect("a key tree does not panic")
}

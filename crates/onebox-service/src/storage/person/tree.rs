//! A binary tree of secrets with 2^64 leaves, each the key of a person.
//!
//! Each secret yields the secrets of its two children. The tree stores only the roots of the largest
//! subtrees without a destroyed leaf, so its size depends on the erasures, and not on the persons.
//! The destroyed leaves divide the others into *spans*, and the ends of a span determine its subtrees.
//!
//! ```text
//!    leaves     0  1  2  3  4  x  6  7
//!    spans      └───────────┘     └──┘
//!    secrets    └────────┘  ╵     └──┘
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The secret of a subtree or of a leaf.
pub(super) type Secret = [u8; 16];

/// The number of the leaf of a person.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyAddress(pub u64);

/// The keys of all persons in all tenants, except for the destroyed keys.
#[derive(Clone, PartialEq, Eq)]
pub struct PersonTree {
    /// Keeps a caller from choosing an id with the address of another person.
    pub(super) address_key: [u8; 32],
    /// The spans, by their first leaf.
    spans: BTreeMap<u64, Span>,
}

#[derive(Clone, PartialEq, Eq)]
struct Span {
    last: u64,
    /// In the order of [`subtrees`].
    secrets: Arc<[Secret]>,
}

impl PersonTree {
    /// Creates a tree from random bytes.
    #[must_use]
    pub fn new(random: &[u8; 32]) -> PersonTree {
        let root = shorten(blake3::keyed_hash(random, b"root"));
        PersonTree {
            address_key: blake3::keyed_hash(random, b"address").into(),
            spans: BTreeMap::from([(0, Span { last: u64::MAX, secrets: Arc::new([root]) })]),
        }
    }

    /// Destroys a key. All other keys stay the same.
    pub fn destroy(&mut self, KeyAddress(leaf): KeyAddress) {
        let Some((first, span)) = self.span(leaf) else { return };
        let (index, height) = locate(first, span.last, leaf);
        let Span { last, secrets } = span.clone();
        let mut before = secrets[..index].to_vec();
        let mut after = Vec::new();
        let mut secret = secrets[index];
        for level in (0..height).rev() {
            let side = if leaf >> level & 1 == 1 { &mut before } else { &mut after };
            side.push(child(secret, leaf ^ (1 << level), level));
            secret = child(secret, leaf, level);
        }
        after.reverse();
        after.extend_from_slice(&secrets[index + 1..]);
        self.spans.remove(&first);
        if first < leaf {
            self.spans.insert(first, Span { last: leaf - 1, secrets: before.into() });
        }
        if leaf < last {
            self.spans.insert(leaf + 1, Span { last, secrets: after.into() });
        }
    }

    /// Returns true if a key is destroyed.
    #[must_use]
    pub fn is_destroyed(&self, address: KeyAddress) -> bool {
        self.span(address.0).is_none()
    }

    /// Returns the number of destroyed keys.
    #[must_use]
    pub fn count_destroyed(&self) -> u64 {
        let sizes = self.spans.iter().map(|(first, span)| (span.last - first).wrapping_add(1));
        sizes.fold(0, u64::wrapping_sub)
    }

    /// Appends all secrets. The caller must encrypt the result.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.address_key);
        for (first, span) in &self.spans {
            out.extend_from_slice([*first, span.last].map(u64::to_le_bytes).as_flattened());
            out.extend_from_slice(span.secrets.as_flattened());
        }
    }

    /// Reverses [`PersonTree::encode`]. Returns `None` if the bytes end early.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<PersonTree> {
        let address_key = bytes.split_off(..32)?.try_into().ok()?;
        let mut spans = BTreeMap::new();
        while !bytes.is_empty() {
            let first = u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?);
            let last = u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?);
            let length = subtrees(first, last).count() * size_of::<Secret>();
            let secrets: &[Secret] = bytes.split_off(..length)?.as_chunks().0;
            spans.insert(first, Span { last, secrets: secrets.into() });
        }
        Some(PersonTree { address_key, spans })
    }

    /// Returns the height and the secret of the stored subtree that contains a leaf.
    pub(super) fn subtree(&self, leaf: u64) -> Option<(u32, Secret)> {
        let (first, span) = self.span(leaf)?;
        let (index, height) = locate(first, span.last, leaf);
        Some((height, span.secrets[index]))
    }

    fn span(&self, leaf: u64) -> Option<(u64, &Span)> {
        let (first, span) = self.spans.range(..=leaf).next_back()?;
        (leaf <= span.last).then_some((*first, span))
    }
}

/// Returns the last leaf and the height of the largest subtrees in a span, in ascending order.
fn subtrees(first: u64, last: u64) -> impl Iterator<Item = (u64, u32)> {
    let mut next = u128::from(first);
    std::iter::from_fn(move || {
        let remaining = (u128::from(last) + 1).checked_sub(next)?;
        let height = remaining.checked_ilog2()?.min(next.trailing_zeros());
        next += 1 << height;
        Some(((next - 1) as u64, height))
    })
}

/// Returns the index and the height of the subtree of a span that contains a leaf.
fn locate(first: u64, last: u64, leaf: u64) -> (usize, u32) {
    let found = subtrees(first, last).enumerate().find(|(_, (end, _))| leaf <= *end);
    found.map(|(index, (_, height))| (index, height)).expect("the span contains the leaf")
}

/// Returns the secret of the child at this level that contains the leaf.
pub(super) fn child(parent: Secret, leaf: u64, level: u32) -> Secret {
    // With the position in the input, one guess of a secret tests only one node of the tree.
    let mut input = [level as u8; 25];
    input[..16].copy_from_slice(&parent);
    input[16..24].copy_from_slice(&(leaf >> level).to_le_bytes());
    shorten(blake3::hash(&input))
}

fn shorten(hash: blake3::Hash) -> Secret {
    hash.as_bytes().as_chunks().0[0]
}

impl fmt::Debug for PersonTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PersonTree({} destroyed)", self.count_destroyed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the secrets from the stored subtree down to the leaf.
    fn path(tree: &PersonTree, leaf: u64) -> Vec<Secret> {
        let Some((height, root)) = tree.subtree(leaf) else { return Vec::new() };
        let mut path = vec![root];
        for level in (0..height).rev() {
            path.push(child(path[path.len() - 1], leaf, level));
        }
        path
    }

    #[test]
    fn a_destruction_removes_one_key_with_all_its_ancestors() {
        let whole = PersonTree::new(&[7; 32]);
        let destroyed = [9, 0, u64::MAX, 7, 8, 1 << 63, 0x1234_5678_9abc];
        let mut tree = whole.clone();
        destroyed.iter().chain(&destroyed).for_each(|leaf| tree.destroy(KeyAddress(*leaf)));
        let mut bytes = Vec::new();
        tree.encode(&mut bytes);
        assert_eq!(PersonTree::decode(&bytes).as_ref(), Some(&tree));
        assert_eq!(PersonTree::decode(&bytes[..bytes.len() - 1]), None);
        assert_eq!((whole.count_destroyed(), tree.count_destroyed()), (0, 7));
        for leaf in destroyed {
            let ancestors = path(&whole, leaf);
            let mut stored = tree.spans.values().flat_map(|span| span.secrets.iter());
            assert!(stored.all(|secret| !ancestors.contains(secret)));
            for other in (0..64).map(|bit| leaf ^ (1 << bit)).chain([leaf]) {
                let expected = path(&whole, other).pop().filter(|_| !destroyed.contains(&other));
                assert_eq!(path(&tree, other).pop(), expected, "leaf {other}");
            }
        }
    }
}

//! A writable state on top of a view. It keeps its writes in memory, with the earlier values.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

use onebox_service::keyspace::{EachRow, scan_overlay_backward};
use onebox_service::token_map::TokenSource;
use onebox_service::{Bytes, Fault, Keyspace, KeyspaceMut, PersonKeys};

pub(super) struct Overlay<K> {
    base: K,
    /// `None` is a deleted row.
    written: BTreeMap<Vec<u8>, Option<Bytes>>,
    before: BTreeMap<Vec<u8>, Option<Bytes>>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct RowChange {
    pub(super) key: Vec<u8>,
    pub(super) before: Option<Bytes>,
    pub(super) after: Option<Bytes>,
}

impl<K: Keyspace> Overlay<K> {
    pub(super) fn new(base: K) -> Overlay<K> {
        Overlay { base, written: BTreeMap::new(), before: BTreeMap::new() }
    }

    /// Returns the changes since the last call.
    pub(super) fn take_changes(&mut self) -> Vec<RowChange> {
        let before = std::mem::take(&mut self.before).into_iter();
        let changes = before.map(|(key, before)| RowChange {
            after: self.written[&key].clone(),
            key,
            before,
        });
        changes.filter(|change| change.before != change.after).collect()
    }

    fn write(&mut self, key: &[u8], value: Option<Bytes>) -> Result<(), Fault> {
        let before = self.get(key)?;
        self.before.entry(key.to_vec()).or_insert(before);
        self.written.insert(key.to_vec(), value);
        Ok(())
    }
}

impl<K: Keyspace> Keyspace for Overlay<K> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.written.get(key).cloned().map_or_else(|| self.base.get(key), Ok)
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.base.token_source(head)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let range = (Bound::Included(from), Bound::Excluded(to.max(from)));
        let mut next = from.to_vec();
        for (key, value) in self.written.range::<[u8], _>(range) {
            let mut flow = ControlFlow::Continue(());
            self.base.scan(&next, key, &mut |key, value| {
                flow = each(key, value);
                flow
            })?;
            if flow.is_break() || value.as_ref().is_some_and(|value| each(key, value).is_break()) {
                return Ok(());
            }
            next = [key, &[0][..]].concat();
        }
        self.base.scan(&next, to, each)
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        scan_overlay_backward(&self.written, &self.base, (from, to), each)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.base.person_keys()
    }
}

impl<K: Keyspace> KeyspaceMut for Overlay<K> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.write(key, Some(value.into()))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.write(key, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is the key and the value of a row.
    struct Letters(&'static [u8]);

    impl Keyspace for Letters {
        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
            Ok(self.0.contains(&key[0]).then(|| key.into()))
        }

        fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
            let _ = self
                .0
                .chunks(1)
                .filter(|it| (from..to).contains(it))
                .try_for_each(|it| each(it, it));
            Ok(())
        }
    }

    #[test]
    fn a_scan_merges_writes_and_stops_at_any_row() -> Result<(), Fault> {
        let mut overlay = Overlay::new(Letters(b"acdeg"));
        overlay.put(b"b", b"B")?;
        overlay.delete(b"c")?;
        overlay.delete(b"e")?;
        overlay.put(b"e", b"E")?;
        for count in 1..=5 {
            let mut seen = Vec::new();
            overlay.scan(b"a", b"z", &mut |_, value| {
                seen.push(value[0]);
                if seen.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            assert_eq!(seen, b"aBdEg"[..count]);
            seen.clear();
            overlay.scan_backward(b"a", b"z", &mut |_, value| {
                seen.push(value[0]);
                if seen.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            assert_eq!(seen, b"gEdBa"[..count]);
        }
        assert_eq!(overlay.take_changes()[2].before.as_deref(), Some(&b"e"[..]));
        assert_eq!(overlay.take_changes(), []);
        Ok(())
    }
}

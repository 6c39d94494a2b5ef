//! Keyspaces in memory, for work whose writes can be discarded.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

use crate::storage::keyspace::{EachRow, scan_overlay_backward};
use crate::storage::person::token_map::TokenSource;
use crate::{Bytes, Fault, Keyspace, KeyspaceMut, PersonKeys};

/// A keyspace that keeps writes in memory, on top of a read-only keyspace.
pub(crate) struct Overlay<'a> {
    below: &'a dyn Keyspace,
    /// The written rows by key. The value is `None` for a deleted row.
    written: BTreeMap<Vec<u8>, Option<Bytes>>,
}

impl<'a> Overlay<'a> {
    pub(crate) fn new(below: &'a dyn Keyspace) -> Overlay<'a> {
        Overlay { below, written: BTreeMap::new() }
    }
}

impl Keyspace for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        match self.written.get(key) {
            Some(written) => Ok(written.clone()),
            None => self.below.get(key),
        }
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.below.token_source(head)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        if from >= to {
            return Ok(());
        }
        let mut written =
            self.written.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to))).peekable();
        let mut ended = false;
        self.below.scan(from, to, &mut |key, value| {
            while let Some((new_key, new_value)) =
                written.next_if(|(new_key, _)| new_key.as_slice() < key)
            {
                if let Some(new_value) = new_value
                    && each(new_key, new_value).is_break()
                {
                    ended = true;
                    return ControlFlow::Break(());
                }
            }
            let replaced = written.next_if(|(new_key, _)| new_key.as_slice() == key);
            let flow = match replaced {
                None => each(key, value),
                Some((_, Some(new_value))) => each(key, new_value),
                Some((_, None)) => ControlFlow::Continue(()),
            };
            ended = flow.is_break();
            flow
        })?;
        for (key, value) in written {
            if ended {
                break;
            }
            if let Some(value) = value {
                ended = each(key, value).is_break();
            }
        }
        Ok(())
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        scan_overlay_backward(&self.written, self.below, (from, to), each)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.below.person_keys()
    }
}

impl KeyspaceMut for Overlay<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.written.insert(key.to_vec(), Some(Bytes::from(value)));
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.written.insert(key.to_vec(), None);
        Ok(())
    }
}

/// A keyspace without rows.
pub(crate) struct Empty;

impl Keyspace for Empty {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(None)
    }
    fn scan(&self, _: &[u8], _: &[u8], _: &mut EachRow<'_>) -> Result<(), Fault> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_in_the_overlay_hide_the_rows_below() {
        let empty = Overlay { below: &Empty, written: BTreeMap::new() };
        let below = Overlay {
            below: &empty,
            written: ["b", "d", "f"].map(|key| (key.into(), Some(Bytes::from(&b"old"[..])))).into(),
        };
        let mut overlay = Overlay { below: &below, written: BTreeMap::new() };
        for key in ["a", "d", "g"] {
            overlay.put(key.as_bytes(), b"new").unwrap();
        }
        overlay.delete(b"f").unwrap();
        let mut seen = String::new();
        overlay
            .scan(b"a", b"z", &mut |key, value| {
                seen += &format!(
                    "{}={} ",
                    String::from_utf8_lossy(key),
                    String::from_utf8_lossy(value)
                );
                ControlFlow::Continue(())
            })
            .unwrap();
        assert_eq!(seen, "a=new b=old d=new g=new ");
        assert_eq!(overlay.get(b"f"), Ok(None));
    }
}

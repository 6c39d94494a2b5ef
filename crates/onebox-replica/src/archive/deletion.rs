//! Deletes objects of an archive, and counts them. Only the commands of operators delete objects.

use onebox_service::Fault;
use onebox_store::LogIndex;

use super::Archive;
use super::objects::newest_first;
use crate::limits::DELETED_OBJECTS_PER_LISTING;

/// Returns a name that sorts after the object of an entry, and before the objects of older entries.
pub fn older_than(kept: LogIndex) -> String {
    format!("{}~", newest_first(kept))
}

pub struct Deletion<'d> {
    archive: &'d Archive,
    count: u64,
    progress: &'d mut dyn FnMut(u64),
}

impl<'d> Deletion<'d> {
    /// `progress` receives the number of deleted objects, after each one.
    pub fn new(archive: &'d Archive, progress: &'d mut dyn FnMut(u64)) -> Deletion<'d> {
        Deletion { archive, count: 0, progress }
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// Deletes the objects of a folder after a name, up to the first object that must stay.
    pub fn delete(
        &mut self,
        folder: &str,
        after: &str,
        is_obsolete: impl Fn(&str) -> bool,
    ) -> Result<(), Fault> {
        let (folder, mut after) = (self.archive.descriptor.path(folder), after.to_owned());
        loop {
            let names = self.archive.store.list(&folder, &after, DELETED_OBJECTS_PER_LISTING)?;
            let is_last = names.len() < DELETED_OBJECTS_PER_LISTING;
            for name in names {
                if !is_obsolete(&name) {
                    return Ok(());
                }
                self.delete_object(&format!("{folder}/{name}"))?;
                after = name;
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Deletes all obsolete objects of a folder after a name.
    pub fn delete_matching(
        &mut self,
        folder: &str,
        after: &str,
        is_obsolete: impl Fn(&str) -> bool,
    ) -> Result<(), Fault> {
        let folder = self.archive.descriptor.path(folder);
        let names = self.archive.store.list(&folder, after, usize::MAX)?;
        let mut obsolete = names.iter().filter(|name| is_obsolete(name));
        obsolete.try_for_each(|name| self.delete_object(&format!("{folder}/{name}")))
    }

    pub(crate) fn delete_object(&mut self, name: &str) -> Result<(), Fault> {
        self.archive.store.delete(name)?;
        self.count += 1;
        (self.progress)(self.count);
        Ok(())
    }
}

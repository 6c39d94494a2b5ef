//! Checks changes of the mark `personal`. Code without the mark would show sealed values as text.

use super::Comparison;
use crate::declaration::Declaration;
use crate::lock::{Lock, LockedField};
use crate::model::Model;
use crate::{SchemaError, options};

/// Nodes of the release serve beside a new Rust build, so the build must not seal their events
/// before an activation. A push needs no such rule, because it replaces the code of all nodes at once.
pub(crate) fn check_new_marks(
    release: &Lock,
    new: &Lock,
    model: &Model,
) -> Result<(), SchemaError> {
    let next = release.newest_version + 1;
    for name in release.types_in(release.events.values()) {
        let (Some(old), Some(now)) = (release.messages.get(name), new.messages.get(name)) else {
            continue;
        };
        for (number, _) in old.fields.iter().filter(|(_, field)| !field.personal) {
            if !now.fields.get(number).is_some_and(|field| field.personal) {
                continue;
            }
            let field = Comparison::new(release, new, model, "events").field(name, *number);
            if options::field(&field).personal_since < next {
                return Err(field.error(format!(
                    "field `{}` of {name} was not personal in the release, whose nodes would show \
                     sealed values during an upgrade; add `personal_since: {next}` to the field, \
                     and set newest_version of the service to {next}",
                    field.name()
                )));
            }
        }
    }
    Ok(())
}

impl Comparison<'_> {
    /// A request keeps its mark, too, because `cancel` would not find its sealed timers.
    pub(super) fn check_kept_mark(
        &self,
        message: &str,
        number: u32,
        [old, new]: [&LockedField; 2],
    ) -> Result<(), SchemaError> {
        let stored = self.new.stored_messages();
        if !old.personal || new.personal || !self.new.types_in(stored).contains(message) {
            return Ok(());
        }
        Err(self.field(message, number).error(format!(
            "field `{}` of {message} is no longer marked personal, but its stored values are \
             sealed; mark it again, or declare a new field with a new number",
            new.name
        )))
    }
}

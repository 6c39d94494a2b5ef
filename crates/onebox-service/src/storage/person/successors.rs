//! Compares the row of a replaced table with the rows of its successors.
//!
//! A schema has no reason to mark a field that its newest `apply` no longer writes. Only the
//! successors of such a table therefore show which of its texts are not personal.

use prost_types::field_descriptor_proto::Type;

use super::descriptors::{Field, Mark};
use super::fields::PersonalFields;

impl PersonalFields {
    /// Returns the full name of an unmarked text in a message, at any depth, that none of the
    /// messages `successors` has without a mark under the same path.
    pub fn discontinued_text(&self, name: &str, successors: &[&str]) -> Option<&str> {
        self.find_discontinued(name, successors, &mut Vec::new())
    }

    fn find_discontinued(
        &self,
        name: &str,
        successors: &[&str],
        enclosing: &mut Vec<String>,
    ) -> Option<&str> {
        if successors.contains(&name) || enclosing.iter().any(|it| it == name) {
            return None;
        }
        enclosing.push(name.to_owned());
        let found = self.fields(name).filter(|it| it.mark == Mark::None).find_map(|field| {
            let mut namesakes = successors
                .iter()
                .flat_map(|successor| self.fields(successor))
                .filter(|it| it.mark != Mark::Personal && short_name(it) == short_name(field));
            if matches!(field.kind, Type::String | Type::Bytes) {
                // A message of that name can have the text in a personal field.
                return namesakes.all(|it| self.has(&it.type_name)).then_some(&field.full_name[..]);
            }
            let successors = Vec::from_iter(namesakes.map(|it| &it.type_name[..]));
            self.find_discontinued(&field.type_name, &successors, enclosing)
        });
        enclosing.pop();
        found
    }
}

fn short_name(field: &Field) -> Option<&str> {
    field.full_name.rsplit('.').next()
}

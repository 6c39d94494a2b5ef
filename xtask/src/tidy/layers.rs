//! Checks that each folder of `onebox-service` imports only the folders before it in its `lib.rs`.

use std::collections::BTreeMap;

/// The sources that the rule applies to.
pub(super) const SOURCES: &str = "crates/onebox-service/src/";

/// The order of the folders, and the folder of each name that the crate's root exports.
pub(super) struct Layers<'r> {
    order: Vec<&'r str>,
    folders: BTreeMap<&'r str, &'r str>,
}

impl<'r> Layers<'r> {
    /// Reads the numbered list and the exports of `lib.rs`.
    pub(super) fn of(root: &'r str) -> Layers<'r> {
        let listed = |line: &'r str| {
            let (number, rest) = line.strip_prefix("//! ")?.split_once(". `")?;
            number.parse::<u8>().ok().and(rest.split('`').next())
        };
        let order = Vec::from_iter(root.lines().filter_map(listed));
        let mut folders = BTreeMap::new();
        for export in root.split("\npub use ").skip(1).filter_map(|it| it.split(';').next()) {
            let mut folder = "";
            for name in export.split(|it| !is_in_name(it)).filter(|it| !it.is_empty()) {
                if order.contains(&name) {
                    folder = name;
                }
                folders.insert(name, folder);
            }
        }
        folders.extend(order.iter().map(|folder| (*folder, *folder)));
        Layers { order, folders }
    }

    /// Returns the problems of a file, whose `path` is below [`SOURCES`]. Tests may import anything.
    pub(super) fn check(&self, path: &str, text: &str) -> Vec<String> {
        let own = path.split(['/', '.']).next().unwrap_or_default();
        let position = |folder: &str| self.order.iter().position(|it| *it == folder);
        let code = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
        let code = String::from_iter(code.lines().filter(|it| !it.trim_start().starts_with("//")));
        let Some(limit) = position(own) else {
            let is_folder = !["lib", "property_checks"].contains(&own);
            return Vec::from_iter(is_folder.then(|| format!("add `{own}` to the list in lib.rs")));
        };
        // An exported macro expands in other crates.
        let code = code.replace("$crate::", "");
        let names = code.split("crate::").skip(1).flat_map(first_names);
        let later = names.filter_map(|name| Some((name, *self.folders.get(name)?)));
        later
            .filter(|(_, folder)| position(folder) > Some(limit))
            .map(|(name, folder)| format!("`{name}` is from `{folder}`, which follows in lib.rs"))
            .collect()
    }
}

/// Returns the first name of a path, or of each path in braces.
fn first_names(path: &str) -> impl Iterator<Item = &str> {
    let list = path.strip_prefix('{').and_then(|it| it.split(';').next());
    let paths = list.map_or(vec![path], |list| list.split(',').collect());
    paths.into_iter().filter_map(|path| path.trim_start().split(|it| !is_in_name(it)).next())
}

fn is_in_name(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

#[cfg(test)]
mod tests {
    use super::Layers;

    #[test]
    fn an_import_from_a_later_folder_is_reported_also_through_the_root() {
        let layers = Layers::of(
            "//! 1. `values`: a.\n//! 2. `timer`: b.\n\npub use timer::{Missed, calendar};\n\
             pub use values::time::Time;\n",
        );
        let count = |path, text| layers.check(path, text).len();
        assert_eq!(count("timer/calendar.rs", "use crate::{Missed, Time, values};"), 0);
        assert_eq!(count("values.rs", "use crate::timer::Timer;"), 1);
        assert_eq!(
            count("values/time.rs", "use crate::{\n    Missed, Time,\n    calendar,\n};"),
            2
        );
        assert_eq!(count("values.rs", "/// [`crate::Missed`]\nfn a() {}"), 0);
        assert_eq!(count("login.rs", ""), 1);
    }
}

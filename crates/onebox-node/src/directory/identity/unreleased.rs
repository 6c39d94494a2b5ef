//! Refuses data that an earlier build has written with another form of an unreleased schema.
//!
//! The author can change each part of a schema until its release. The file `unreleased` lists these
//! parts for all builds that have run on a data directory. A build that changes a listed part
//! starts only if the log shows that no request has stored the part.
//!
//! Invariant: released parts are never listed, so data of a release opens in each later build.

use std::path::Path;

use onebox_input::error_tags::OTHER_SCHEMA;
use onebox_service::Schema;
use onebox_service::difference::is_wider;
use prost::Message;

use super::log_search::{self, Found};
use super::{read_text, write_text};

const FILE: &str = "unreleased";

/// The fields with which `onebox-schema` extends the descriptors of a schema.
#[derive(Clone, PartialEq, Message)]
struct Extension {
    #[prost(string, repeated, tag = "52710")]
    parts: Vec<String>,
    #[prost(uint32, tag = "52711")]
    newest_version: u32,
}

/// An event, a table, a request, a field, or another part of a schema that data can contain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Part {
    /// For example `event/7/2` for field 2 of event 7.
    pub(super) place: String,
    name: String,
    shape: String,
    /// The first version of `apply` that can write the part. `None` for a released part.
    pub(super) version: Option<u32>,
}

/// A line of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Listed {
    pub(super) part: Part,
    /// The last log entry of each partition before the first build with the part.
    pub(super) after: Vec<u64>,
    /// A build without the part has run since then.
    was_removed: bool,
}

/// Compares the parts of a build with the file in a data directory, and updates the file.
///
/// # Errors
/// The data can contain a part that has changed, or the file cannot be read or written.
pub(super) fn check(data: &Path, schema: &Schema) -> Result<(), String> {
    let path = data.join(FILE);
    let text = read_text(&path)?.unwrap_or_default();
    let listed: Vec<Listed> =
        text.lines().map(Listed::parse).collect::<Option<_>>().ok_or_else(|| {
            format!(
                "{} has an invalid line; restore the file, or delete the line; then delete the \
                 files small-files.* beside it",
                path.display()
            )
        })?;
    let search = |listed: &Listed| log_search::search(data, listed);
    let next = Build::of(schema).next_list(&listed, search, || log_search::ends(data));
    let next = next.map_err(|change| {
        let is_member = data.join("cluster").exists();
        let advice = match is_member {
            true => "undo the change, because a new node would fetch the same data from its peers",
            false => "delete the directory if its data need not be kept, or undo the change",
        };
        let tag = if is_member { String::new() } else { format!(" {OTHER_SCHEMA}") };
        format!(
            "the data in {} was written with an unreleased schema, in which {change}, so this \
             build cannot read it; {advice} (see docs/build/changes.md#unreleased-data){tag}",
            data.display()
        )
    })?;
    if next == listed {
        return Ok(());
    }
    write_text(data, FILE, &next.iter().map(Listed::line).collect::<String>())
}

struct Build {
    parts: Vec<Part>,
    newest_version: u32,
}

impl Build {
    fn of(schema: &Schema) -> Build {
        let Extension { parts, newest_version } =
            Extension::decode(schema.descriptors).expect("the generated descriptors are valid");
        let parse = |line: &String| Part::parse(&line.split(' ').collect::<Vec<_>>());
        let parts = parts.iter().map(parse).collect::<Option<_>>();
        Build { parts: parts.expect("the generated parts are valid"), newest_version }
    }

    /// Returns the list after the start of this build, or the change that prevents the start.
    fn next_list(
        &self,
        listed: &[Listed],
        search: impl Fn(&Listed) -> Found,
        log_ends: impl Fn() -> Vec<u64>,
    ) -> Result<Vec<Listed>, String> {
        let mut next = Vec::new();
        for old in listed {
            let is_reused = self.reuses_table(listed, &old.part);
            let change = self.change(old).filter(|_| !is_reused);
            let found = (change.is_some() || self.lacks_event(old)).then(|| search(old));
            match (change, found) {
                (Some(change), Some(Found::Yes | Found::Unknown)) => return Err(change),
                (None, Some(Found::Yes)) => {
                    return Err(format!("the event {} exists", old.part.name));
                }
                _ => {}
            }
            next.extend(match self.part(&old.part.place) {
                None if is_reused || found == Some(Found::No) => None,
                None => Some(Listed { was_removed: true, ..old.clone() }),
                Some(part) => part.version.min(old.part.version).map(|version| Listed {
                    part: Part { version: Some(version), ..part.clone() },
                    after: old.after.clone(),
                    was_removed: false,
                }),
            });
        }
        let is_new = |part: &&Part| {
            part.version.is_some() && listed.iter().all(|old| old.part.place != part.place)
        };
        let mut ends = None;
        for part in self.parts.iter().filter(is_new) {
            let after = ends.get_or_insert_with(&log_ends).clone();
            next.push(Listed { part: part.clone(), after, was_removed: false });
        }
        Ok(next)
    }

    fn part(&self, place: &str) -> Option<&Part> {
        self.parts.iter().find(|part| part.place == place)
    }

    /// Returns true if a part belongs to a table whose id this build uses again. The deployment that
    /// has undone the table has also deleted its rows, and the reverted lock has forgotten its id.
    fn reuses_table(&self, listed: &[Listed], part: &Part) -> bool {
        let table = Vec::from_iter(part.place.split('/').take(2)).join("/");
        table.starts_with("table/")
            && self.part(&table).is_some()
            && listed.iter().any(|it| it.was_removed && it.part.place == table)
    }

    /// Describes the old form of a part, if this build would misread it. Another name alone is a
    /// rename, and a build ignores the stored values of a part that it lacks.
    fn change(&self, Listed { part: old, was_removed, .. }: &Listed) -> Option<String> {
        let (Part { place, name, shape, .. }, now) = (old, self.part(&old.place));
        let is_moved = |part: &Part| {
            part.name == *name && part.parent() == old.parent() && part.place != *place
        };
        if let Some(now) = now.filter(|now| now.shape != *shape && !old.is_other_layout(now)) {
            Some(match old.parent() {
                "version" if shape.contains("edition") != now.shape.contains("edition") => {
                    format!("version {name} of apply has another edition")
                }
                "version" => format!("version {name} of apply has other indexes or migrations"),
                _ => format!("`{name}` ({place}) is `{shape}` instead of `{}`", now.shape),
            })
        } else if let Some(now) = now.filter(|now| *was_removed && now.name != *name) {
            Some(format!("`{name}` ({place}) has the number of `{}`", now.name))
        } else if old.parent() == "table" {
            // A table with another key gets another id, and the build another layout.
            None
        } else {
            let now = self.parts.iter().find(|part| !was_removed && is_moved(part))?;
            Some(format!("`{name}` is {place} instead of {}", now.place))
        }
    }

    /// A build cannot replay an event that it lacks. If it also lacks the version of the event, the
    /// replica reports that version.
    fn lacks_event(&self, Listed { part, .. }: &Listed) -> bool {
        part.parent() == "event"
            && self.part(&part.place).is_none()
            && part.version <= Some(self.newest_version)
    }
}

impl Part {
    fn parse(words: &[&str]) -> Option<Part> {
        let [place, name, shape, state] = *words else { return None };
        let version = if state == "released" { None } else { Some(state.parse().ok()?) };
        Some(Part { place: place.into(), name: name.into(), shape: shape.into(), version })
    }

    /// Returns true for a change that gives a build another layout, which each replica checks: a
    /// further index or another width of an integer.
    fn is_other_layout(&self, now: &Part) -> bool {
        let [was, is] = [self, now].map(|part| Vec::from_iter(part.shape.split(',')));
        match self.parent() {
            "table" => was.starts_with(&is) || is.starts_with(&was),
            _ => was[1..] == is[1..] && (is_wider(was[0], is[0]) || is_wider(is[0], was[0])),
        }
    }

    fn parent(&self) -> &str {
        self.place.rsplit_once('/').map_or("", |(parent, _)| parent)
    }
}

impl Listed {
    fn parse(line: &str) -> Option<Listed> {
        let (line, was_removed) =
            line.strip_suffix(" removed").map_or((line, false), |it| (it, true));
        let words: Vec<&str> = line.split(' ').collect();
        let (after, part) = words.split_last()?;
        let after = after.split(',').map(|index| index.parse().ok()).collect::<Option<_>>()?;
        Some(Listed {
            part: Part::parse(part).filter(|it| it.version.is_some())?,
            after,
            was_removed,
        })
    }

    fn line(&self) -> String {
        let Part { place, name, shape, version } = &self.part;
        let after: Vec<String> = self.after.iter().map(u64::to_string).collect();
        let (version, removed) =
            (version.unwrap_or(1), if self.was_removed { " removed" } else { "" });
        format!("{place} {name} {shape} {version} {}{removed}\n", after.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTED: &str = "event/2 Paid message 2 5\nevent/2/1 cents uint64 2 5\n";

    /// Starts a build with version 2 and these parts, on a log that ends at entry 9.
    fn start(listed: &str, parts: &str, found: Found) -> Result<String, String> {
        let listed: Vec<Listed> = listed.lines().map(|it| Listed::parse(it).unwrap()).collect();
        let part = |line: &str| Part::parse(&line.split(' ').collect::<Vec<_>>()).unwrap();
        let build = Build { parts: parts.lines().map(part).collect(), newest_version: 2 };
        let next = build.next_list(&listed, |_| found, || vec![9])?;
        Ok(next.iter().map(Listed::line).collect())
    }

    fn paid(field: &str) -> String {
        format!("event/2 Paid message 2\n{field}")
    }

    #[test]
    fn only_unreleased_parts_are_listed() {
        let parts = "event/1 Bought message released\nevent/2 Paid message 2";
        assert_eq!(start("", parts, Found::Yes).unwrap(), "event/2 Paid message 2 9\n");
        let released = "event/2 Paid message released\nevent/2/1 cents uint64 released";
        assert_eq!(start(LISTED, released, Found::Yes).unwrap(), "");
    }

    #[test]
    fn additions_and_renames_keep_the_data() {
        assert_eq!(
            start(LISTED, &paid("event/2/1 price uint64 2\nevent/2/2 note string 2"), Found::Yes),
            Ok(LISTED.replace("cents", "price") + "event/2/2 note string 2 9\n")
        );
    }

    #[test]
    fn a_changed_part_is_refused_unless_no_request_has_stored_it() {
        for (field, change) in [
            ("event/2/1 cents sint64 2", "`cents` (event/2/1) is `uint64` instead of `sint64`"),
            ("event/2/1 cents bool released", "`cents` (event/2/1) is `uint64` instead of `bool`"),
            ("event/2/3 cents uint64 2", "`cents` is event/2/1 instead of event/2/3"),
        ] {
            assert_eq!(start(LISTED, &paid(field), Found::Yes), Err(change.to_owned()));
            assert_eq!(start(LISTED, &paid(field), Found::Unknown), Err(change.to_owned()));
            assert!(start(LISTED, &paid(field), Found::No).is_ok());
        }
    }

    #[test]
    fn the_number_of_a_removed_field_keeps_its_meaning() {
        let removed = start(LISTED, &paid(""), Found::Yes).unwrap();
        assert!(removed.ends_with("cents uint64 2 5 removed\n"), "{removed}");
        assert_eq!(start(&removed, &paid("event/2/1 cents uint64 2"), Found::Yes).unwrap(), LISTED);
        assert_eq!(
            start(&removed, &paid("event/2/1 grams uint64 2"), Found::Yes).unwrap_err(),
            "`cents` (event/2/1) has the number of `grams`"
        );
    }

    #[test]
    fn a_table_can_get_another_id() {
        let next = start("table/255 notes 1 1 5", "table/254 notes 2 released", Found::Yes);
        assert_eq!(next.unwrap(), "table/255 notes 1 1 5 removed\n");
    }

    #[test]
    fn a_stored_event_cannot_be_removed() {
        assert_eq!(start(LISTED, "", Found::Yes).unwrap_err(), "the event Paid exists");
        assert!(!start(LISTED, "", Found::No).unwrap().contains("Paid"));
        // An older build returns, also if the log is encrypted.
        assert!(start(LISTED, "", Found::Unknown).is_ok());
        assert!(start("event/2 Paid message 3 5", "", Found::Yes).is_ok());
    }
}

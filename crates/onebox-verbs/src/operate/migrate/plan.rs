//! The plan that a command prints before it changes tables, in both languages.

use std::borrow::Borrow;

use onebox_service::difference::Loss;
use onebox_service::migration::fill::Fill;
use onebox_service::migration::outline::{FieldOutline, TableOutline};
use onebox_service::{Route, Schema};
use serde_json::json;

use super::space::Space;
use super::survey::Survey;

/// The difference between the running tables and the next ones.
#[derive(Default)]
pub struct TablePlan {
    /// A table or a field, and its change with the cost.
    changes: Vec<(String, String)>,
    /// The consequences that need `--accept-loss`.
    pub losses: Vec<Loss>,
    /// The stored values that prevent a unique key.
    pub duplicates: Vec<String>,
    /// The keys whose duplicates only the fill finds.
    unsearched: Vec<String>,
    /// `None` if no fill reads rows.
    space: Option<Space>,
    /// States how long the change can be undone.
    pub rollback: String,
    /// True if the change needs a fill.
    pub fills_tables: bool,
}

impl TablePlan {
    /// Returns true if no table changes.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Adds a line about a table.
    pub fn add(&mut self, table: &TableOutline, text: impl Into<String>) {
        self.changes.push((table.name.to_owned(), text.into()));
    }

    /// Lists each new route that takes the requests for some items of a running one.
    pub fn add_routes(&mut self, [was, now]: [&Schema; 2]) {
        let routes =
            |schema: &Schema| Vec::from_iter(schema.methods.iter().flat_map(|it| it.routes));
        let (old, new) = (routes(was), routes(now));
        let is_same = |one: &Route, other: &Route| (one.verb, one.path) == (other.verb, other.path);
        for added in new.iter().filter(|it| !old.iter().any(|old| is_same(old, it))) {
            let is_covered = |it: &&&Route| {
                let [wide, narrow] = [it.path, added.path].map(|it| Vec::from_iter(it.split('/')));
                let mut segments = wide.iter().zip(&narrow);
                (it.verb, wide.len()) == (added.verb, narrow.len())
                    && new.iter().any(|kept| is_same(kept, it))
                    && segments.all(|(wide, narrow)| wide == narrow || wide.starts_with('{'))
            };
            for wide in old.iter().filter(is_covered) {
                let text = format!("new route; takes these requests from {}", wide.path);
                self.changes.push((added.path.to_owned(), text));
            }
        }
    }

    /// Adds the changes of a table that keeps its rows.
    pub fn add_kept(&mut self, [old, new]: [&TableOutline; 2], survey: &mut Survey<'_>) {
        if old.name != new.name {
            self.add(new, format!("was {}", old.name));
        }
        self.add_keys([old, new], survey);
        self.add_fields([old, new]);
    }

    /// Adds a table that only the running version has.
    pub fn add_dropped(&mut self, old: &TableOutline, survey: &mut Survey<'_>) {
        self.add(old, format!("dropped; {} can be exported for 7 days", survey.rows(old)));
    }

    /// Estimates the disk space that a fill of the running tables needs.
    pub fn add_space(
        &mut self,
        fill: &Fill,
        running: &[impl Borrow<TableOutline>],
        survey: &mut Survey<'_>,
    ) {
        self.space = Space::of(fill, running, survey);
    }

    /// Searches the stored rows for equal values in the new unique keys.
    pub fn add_duplicates(&mut self, [old, new]: [&TableOutline; 2], survey: &mut Survey<'_>) {
        for key in new.unique_keys_beyond(old) {
            match survey.duplicates([old, new], key) {
                Some(found) => self.duplicates.extend(found),
                None => self.unsearched.push(format!("{} ({})", new.name, new.names(key))),
            }
        }
    }

    fn add_keys(&mut self, [old, new]: [&TableOutline; 2], survey: &mut Survey<'_>) {
        let only_in = |one: &TableOutline, other: &TableOutline| {
            let indexes = one.keys[1..].iter().filter(|it| !other.keys[1..].contains(it));
            Vec::from_iter(indexes.map(|index| {
                let kind = if index.is_unique { "unique index" } else { "index" };
                format!("{kind} ({})", one.names(index))
            }))
        };
        let mut keys = Vec::new();
        keys.extend(
            (old.keys[0] != new.keys[0]).then(|| format!("new key ({})", new.names(&new.keys[0]))),
        );
        keys.extend(only_in(new, old).iter().map(|index| format!("new {index}")));
        keys.extend(only_in(old, new).iter().map(|index| format!("drops the {index}")));
        let has_other_presence = |number: &u32| {
            old.field(*number).map(|it| it.has_presence)
                != new.field(*number).map(|it| it.has_presence)
        };
        let is_relabelled = new.keys.iter().flat_map(|it| &it.fields).any(has_other_presence);
        keys.push(
            match (old.id == new.id, keys.is_empty() && (old.id == new.id || !is_relabelled)) {
                (true, true) => return,
                (true, false) => format!("reads {}", survey.rows(old)),
                (false, false) => format!("copies {}", survey.rows(old)),
                (false, true) => format!(
                    "copies {}, because schema.lock has another id for it; after an undone edit, \
                 restore that file, too",
                    survey.rows(old)
                ),
            },
        );
        self.add(new, keys.join("; "));
    }

    fn add_fields(&mut self, [old, new]: [&TableOutline; 2]) {
        let mut add = |field: &FieldOutline, text: String| {
            self.changes.push((format!("{}.{}", new.name, field.name), text));
        };
        for field in &new.fields {
            let Some(before) = old.field(field.number) else {
                let filled = |it| format!("new, {it:?} in the stored rows");
                add(field, field.backfill.as_ref().map_or("new".to_owned(), filled));
                continue;
            };
            if before.name != field.name {
                add(field, format!("was {}", before.name));
            }
            if before.type_name.ends_with("int32") && field.type_name.ends_with("int64") {
                add(field, format!("{} -> {}", before.type_name, field.type_name));
            }
        }
        old.fields_beyond(new).for_each(|field| add(field, "removed".to_owned()));
    }

    /// `noun` names the whole change, like `push`.
    pub fn to_text(&self, noun: &str) -> String {
        let width = self.changes.iter().map(|(subject, _)| subject.len()).max().unwrap_or(0);
        let none = self.is_empty().then(|| format!("the {noun} changes no table"));
        let lines =
            self.changes.iter().map(|(subject, text)| format!("  {subject:width$}   {text}"));
        let unsearched = self
            .unsearched
            .iter()
            .map(|it| format!("  only the fill searches {it} for duplicates"));
        let losses = self.losses.iter().map(|it| format!("  loss {it}"));
        let rollback =
            (!self.rollback.is_empty()).then(|| format!("  the {noun} {}", self.rollback));
        let space = self.space.map(|it| format!("  {}", it.to_text()));
        let details = lines.chain(space).chain(unsearched).chain(losses).chain(rollback);
        Vec::from_iter(none.into_iter().chain(details)).join("\n")
    }

    /// Returns the output of `--json`.
    pub fn to_json(&self) -> String {
        let changes = self
            .changes
            .iter()
            .map(|(subject, text)| json!({ "subject": subject, "change": text }));
        json!({
            "changes": Vec::from_iter(changes),
            "losses": Vec::from_iter(self.losses.iter().map(|it| &it.text)),
            "lossNames": Vec::from_iter(self.losses.iter().map(|it| &it.name)),
            "duplicates": self.duplicates,
            "unsearchedKeys": self.unsearched,
            "rollback": self.rollback,
            "fillsTables": self.fills_tables,
            "fillBytes": self.space.and_then(Space::bytes),
        })
        .to_string()
    }
}

//! The operation `person-data`: all that a tenant stores about one person.
//!
//! No index leads from a person to its data. Each page therefore searches a bounded part of the
//! tables, the timers, the runs or the log, and names the place at which the search continues.
//!
//! Invariant: an item has no personal value of another person.

mod findings;
mod log;
mod results;
mod state;

use std::fmt;

use onebox_admin::{PersonDataItem, PersonDataPage, PersonDataQuery};
use onebox_gateway::AdminRequest;
use onebox_service::login::password::is_password_hash;
use onebox_service::{Outcome, person};
use serde_json::Value;

use self::findings::Findings;
use super::data::Page;
use super::sql::frozen::Frozen;
use super::{AdminApi, TenantRead, invalid};

/// A place in the search. The variants are in its order.
enum Place {
    State(Section),
    /// The last unread entry of a stay. The search goes back to entry 1 of stay 0.
    Log {
        stay: usize,
        entry: u64,
    },
}

/// A place among the rows. A key is hexadecimal, and lacks the id of the tenant, which a move changes.
enum Section {
    Rows { table: u32, key: String },
    Timers { id: u128 },
    Runs { before: u64 },
}

impl AdminApi {
    pub(super) async fn person_data(
        &self,
        call: &AdminRequest,
        query: PersonDataQuery,
    ) -> Outcome<PersonDataPage> {
        let PersonDataQuery { person, from, kind } = query;
        person::check_id(&person)?;
        let place = Place::parse(&from)
            .ok_or_else(|| invalid("parameter from: use the value from a response"))?;
        Frozen::latest(&self.partitions, &call.tenant).await?;
        let person = self.read_tenant(call, (person, kind), with_kind).await?;
        match place {
            Place::State(section) => self.read_tenant(call, (person, section), state::search).await,
            Place::Log { stay, entry } => {
                log::search(self, &call.tenant, person, (stay, entry)).await
            }
        }
    }
}

/// Joins the id and the kind, which the active schema must have.
fn with_kind(read: &TenantRead, (id, kind): (String, Option<String>)) -> Outcome<String> {
    let Some(fields) = read.opener()?.fields() else { return Ok(id) };
    fields.typed_person(&kind.unwrap_or_default(), &id)
}

fn response(page: Page<PersonDataItem>, findings: Findings, next: Option<Place>) -> PersonDataPage {
    let next = next.map(|place| place.to_string());
    let (mut items, searched) = (page.items, page.searched as u64);
    items.iter_mut().for_each(|item| hide_password_hashes(&mut item.data));
    findings.add_to(PersonDataPage { items, searched, next, ..PersonDataPage::default() })
}

/// An export leaves the company, and its reader could guess the password from a hash.
fn hide_password_hashes(value: &mut Value) {
    match value {
        Value::String(text) if is_password_hash(text) => "(password hash)".clone_into(text),
        Value::Array(items) => items.iter_mut().for_each(hide_password_hashes),
        Value::Object(members) => members.values_mut().for_each(hide_password_hashes),
        _ => {}
    }
}

impl Place {
    fn parse(text: &str) -> Option<Place> {
        Some(Place::State(match Vec::from_iter(text.split('-'))[..] {
            [""] => Section::Rows { table: 0, key: String::new() },
            ["rows", table, key] => {
                Section::Rows { table: table.parse().ok()?, key: key.to_owned() }
            }
            ["timers", id] => Section::Timers { id: id.parse().ok()? },
            ["runs", before] => Section::Runs { before: before.parse().ok()? },
            ["log", stay, entry] => {
                return Some(Place::Log { stay: stay.parse().ok()?, entry: entry.parse().ok()? });
            }
            _ => return None,
        }))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::State(Section::Rows { table, key }) => write!(f, "rows-{table}-{key}"),
            Place::State(Section::Timers { id }) => write!(f, "timers-{id}"),
            Place::State(Section::Runs { before }) => write!(f, "runs-{before}"),
            Place::Log { stay, entry } => write!(f, "log-{stay}-{entry}"),
        }
    }
}

//! Counts the stored rows and events for the plan of a push, and searches for duplicates.
//!
//! The results only inform. After a failure or after its time, a survey reports less, and the fill
//! still checks each row.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox::generic_server::{Admin, Cluster, grouped};
use onebox_admin::{CountRows, QuerySql, RowQuery, SqlQuery};

use crate::message::shape::Field;
use crate::schema::plan::{self, Amounts};
use crate::schema::table::Table;
use crate::version::Version;

const COUNT_TIME_MAX: Duration = Duration::from_secs(3);
const SEARCH_TIME_MAX: Duration = Duration::from_secs(20);
/// The values that a plan lists for one key.
const DUPLICATES_MAX: usize = 10;

pub(super) struct Survey<'c> {
    cluster: &'c Cluster,
    active: Arc<Version>,
    /// The names and the events, after the first use.
    tenants: Option<Vec<(String, u64)>>,
    /// By the id of the table.
    rows: BTreeMap<u32, String>,
}

impl<'c> Survey<'c> {
    pub(super) fn new(cluster: &'c Cluster, active: Arc<Version>) -> Survey<'c> {
        Survey { cluster, active, tenants: None, rows: BTreeMap::new() }
    }

    /// Describes the rows of `old` that have equal values in a key of `new`. Returns `None` if the
    /// search is incomplete, and has found none.
    pub(super) fn duplicates(
        &mut self,
        [old, new]: [&Table; 2],
        key: usize,
    ) -> Option<Vec<String>> {
        let stored = |number: u32| old.layout.row.fields.iter().find(|it| it.number == number);
        // A new field has the same value in all rows.
        let fields = Vec::from_iter(new.numbers_of(key).into_iter().filter_map(stored));
        let is_absent = |it: &Field| {
            it.has_presence()
                && new.layout.keys[key]
                    .iter()
                    .any(|at| new.layout.row.fields[*at].number == it.number)
        };
        if fields.is_empty()
            || fields.iter().any(|it| it.is_personal)
            || new.fields_beyond(old).any(is_absent)
        {
            return None;
        }
        let columns = Vec::from_iter(fields.iter().map(|it| format!("\"{}\"", it.public_name)));
        let (list, present) = (columns.join(", "), columns.join(" IS NOT NULL AND "));
        let query = format!(
            "SELECT count(*), {list} FROM \"{}\" WHERE {present} IS NOT NULL GROUP BY {list} \
             HAVING count(*) > 1 LIMIT {DUPLICATES_MAX}",
            old.info.name
        );
        let (query, mut found) = (SqlQuery { query, ..SqlQuery::default() }, Vec::new());
        let is_complete = self.visit(SEARCH_TIME_MAX, |admin, tenant| {
            for row in admin.call(QuerySql, &query).ok()?.rows {
                let row = serde_json::json!(row);
                let (count, values) = row.as_array()?.split_first()?;
                let values = Vec::from_iter(values.iter().map(ToString::to_string)).join(", ");
                let (table, names) = (new.info.name, plan::names(new, key));
                found.push(format!(
                    "{table} ({names}): {count} rows of tenant {tenant:?} have {values}"
                ));
            }
            (found.len() < DUPLICATES_MAX).then_some(())
        });
        (is_complete || !found.is_empty()).then_some(found)
    }

    fn tenants(&mut self) -> Option<&[(String, u64)]> {
        if self.tenants.is_none() {
            self.tenants = self
                .cluster
                .fills(Arc::clone(&self.active) as _)
                .and_then(|mut it| it.tenants())
                .ok();
        }
        self.tenants.as_deref()
    }

    /// Returns true if `each` has succeeded for all tenants in time.
    fn visit(
        &mut self,
        time_max: Duration,
        mut each: impl FnMut(&Admin, &str) -> Option<()>,
    ) -> bool {
        let (Ok(mut admin), Some(tenants)) = (self.cluster.connect(), self.tenants()) else {
            return false;
        };
        let until = Instant::now() + time_max;
        for (tenant, _) in tenants {
            admin = admin.for_tenant(tenant);
            if Instant::now() > until || each(&admin, tenant).is_none() {
                return false;
            }
        }
        true
    }
}

impl Amounts for Survey<'_> {
    fn rows(&mut self, running: &Table) -> String {
        if let Some(known) = self.rows.get(&running.info.id) {
            return known.clone();
        }
        let (mut count, until) = (0, Instant::now() + COUNT_TIME_MAX);
        let is_complete = self.visit(COUNT_TIME_MAX, |admin, _| {
            let mut query = RowQuery { table: running.info.name.to_owned(), ..RowQuery::default() };
            while Instant::now() < until {
                let page = admin.call(CountRows, &query).ok()?;
                count += page.count;
                let Some(next) = page.next else { return Some(()) };
                query.from = next;
            }
            None
        });
        let text = match (is_complete, count) {
            (true, _) => amount(count, "row"),
            (false, 0) => "all rows".to_owned(),
            (false, _) => format!("at least {}", amount(count, "row")),
        };
        self.rows.entry(running.info.id).or_insert(text).clone()
    }

    fn events(&mut self) -> String {
        let count = self.tenants().map(|all| all.iter().map(|(_, events)| events).sum());
        count.map_or("all events".to_owned(), |count| amount(count, "event"))
    }
}

fn amount(count: u64, unit: &str) -> String {
    format!("{} {unit}{}", grouped(count), if count == 1 { "" } else { "s" })
}

//! Counts the stored rows and events for the plan of a change, and searches for duplicates.
//!
//! The results only inform. After a failure or after its time, a survey reports less, and the fill
//! still checks each row.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use onebox_admin::{CountRows, GetUsage, QuerySql, RowQuery, SqlQuery, UsageQuery};
use onebox_service::migration::outline::{FieldOutline, KeyOutline, TableOutline};

use crate::admin_api::AdminApi;
use crate::terminal::grouped;

const COUNT_TIME_MAX: Duration = Duration::from_secs(3);
const SEARCH_TIME_MAX: Duration = Duration::from_secs(20);
/// The values that a plan lists for one key.
const DUPLICATES_MAX: usize = 10;

/// The name of each tenant that has events, and their number.
type Tenants = Vec<(String, u64)>;

/// The amounts have their units: `800 rows`, or `all rows` if that is unknown.
pub struct Survey<'c> {
    connect: Box<dyn Fn() -> Option<AdminApi> + 'c>,
    list_tenants: Box<dyn Fn() -> Option<Tenants> + 'c>,
    /// `None` before the first use.
    tenants: Option<Tenants>,
    /// By the id of the table.
    sizes: BTreeMap<u32, Size>,
}

/// The counted part of a table, without its indexes.
#[derive(Clone, Copy)]
pub(super) struct Size {
    pub(super) rows: u64,
    pub(super) bytes: u64,
    is_complete: bool,
}

impl<'c> Survey<'c> {
    /// Returns a survey that counts and finds nothing.
    pub fn without_cluster() -> Survey<'c> {
        Survey::new(Box::new(|| None), Box::new(|| None))
    }

    pub(crate) fn new(
        connect: impl Fn() -> Option<AdminApi> + 'c,
        list_tenants: impl Fn() -> Option<Tenants> + 'c,
    ) -> Survey<'c> {
        Survey {
            connect: Box::new(connect),
            list_tenants: Box::new(list_tenants),
            tenants: None,
            sizes: BTreeMap::new(),
        }
    }

    /// Describes the rows of `old` that have equal values in a key of `new`. Returns `None` if the
    /// search is incomplete, and has found none.
    pub(super) fn duplicates(
        &mut self,
        [old, new]: [&TableOutline; 2],
        key: &KeyOutline,
    ) -> Option<Vec<String>> {
        // A new field has the same value in all rows.
        let fields = Vec::from_iter(key.fields.iter().filter_map(|number| old.field(*number)));
        let is_absent = |it: &FieldOutline| it.has_presence && key.fields.contains(&it.number);
        if fields.is_empty()
            || fields.iter().any(|it| it.is_personal)
            || new.fields_beyond(old).any(is_absent)
        {
            return None;
        }
        let columns = Vec::from_iter(fields.iter().map(|it| format!("\"{}\"", it.name)));
        let (list, present) = (columns.join(", "), columns.join(" IS NOT NULL AND "));
        let query = format!(
            "SELECT count(*), {list} FROM \"{}\" WHERE {present} IS NOT NULL GROUP BY {list} \
             HAVING count(*) > 1 LIMIT {DUPLICATES_MAX}",
            old.name
        );
        let (query, mut found) = (SqlQuery { query, ..SqlQuery::default() }, Vec::new());
        let is_complete = self.visit(SEARCH_TIME_MAX, |admin, tenant| {
            for row in admin.call(QuerySql, &query).ok()?.rows {
                let row = serde_json::json!(row);
                let (count, values) = row.as_array()?.split_first()?;
                let values = Vec::from_iter(values.iter().map(ToString::to_string)).join(", ");
                let (table, names) = (new.name, new.names(key));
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
            self.tenants = (self.list_tenants)();
        }
        self.tenants.as_deref()
    }

    /// Returns true if `each` has succeeded for all tenants in time.
    fn visit(
        &mut self,
        time_max: Duration,
        mut each: impl FnMut(&AdminApi, &str) -> Option<()>,
    ) -> bool {
        let (Some(mut admin), Some(tenants)) = ((self.connect)(), self.tenants()) else {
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

    /// Counts the rows of a table.
    pub fn rows(&mut self, running: &TableOutline) -> String {
        match self.count(running) {
            Size { is_complete: true, rows, .. } => amount(rows, "row"),
            Size { rows: 0, .. } => "all rows".to_owned(),
            Size { rows, .. } => format!("at least {}", amount(rows, "row")),
        }
    }

    /// Returns `None` if the count is incomplete, or if a node of an older release has omitted the bytes.
    pub(super) fn size(&mut self, running: &TableOutline) -> Option<Size> {
        Some(self.count(running)).filter(|it| it.is_complete && it.bytes >= it.rows)
    }

    /// Returns the bytes of all rows and indexes of all tenants.
    pub(super) fn bytes_of_tenants(&self) -> Option<u64> {
        let (admin, mut after, mut bytes) = ((self.connect)()?, String::new(), 0);
        loop {
            let page = admin.call(GetUsage, &UsageQuery { after: Some(after) }).ok()?.tenants;
            let Some(last) = page.last() else { return Some(bytes) };
            bytes += page.iter().map(|tenant| tenant.bytes).sum::<u64>();
            after = last.name.clone();
        }
    }

    fn count(&mut self, running: &TableOutline) -> Size {
        if let Some(known) = self.sizes.get(&running.id) {
            return *known;
        }
        let (mut rows, mut bytes, until) = (0, 0, Instant::now() + COUNT_TIME_MAX);
        let is_complete = self.visit(COUNT_TIME_MAX, |admin, _| {
            let mut query = RowQuery { table: running.name.to_owned(), ..RowQuery::default() };
            while Instant::now() < until {
                let page = admin.call(CountRows, &query).ok()?;
                rows += page.count;
                bytes += page.bytes;
                let Some(next) = page.next else { return Some(()) };
                query.from = next;
            }
            None
        });
        *self.sizes.entry(running.id).or_insert(Size { rows, bytes, is_complete })
    }

    /// Counts all events.
    pub fn events(&mut self) -> String {
        let count = self.tenants().map(|all| all.iter().map(|(_, events)| events).sum());
        count.map_or("all events".to_owned(), |count| amount(count, "event"))
    }
}

fn amount(count: u64, unit: &str) -> String {
    format!("{} {unit}{}", grouped(count), if count == 1 { "" } else { "s" })
}

//! The database of a simulated mirror, in memory, and the invariants of its content.

use std::collections::BTreeMap;

use onebox_copies::mirror::{self, Commit, Header, Position, Row, Target, Tenants};

use super::source::{Expected, TenantRows};
use crate::random::Random;
use crate::report::verdict::Violation;

const HAS_ROWS: &str = "a mirror has the rows at its positions";

#[derive(Clone, Default)]
struct Content {
    header: Header,
    tenants: Tenants,
    rows: BTreeMap<String, TenantRows>,
}

pub(super) struct Database {
    content: Content,
    /// The content before the last commit, until the next check.
    unchecked: Option<Content>,
    backup: Content,
    /// The open transaction, and its shadow tables.
    open: Option<(Content, BTreeMap<String, TenantRows>)>,
    random: Random,
    pub(super) has_faults: bool,
    /// A tenant that was copied although its owner stayed the same.
    pub(super) needless_copy: Option<String>,
    /// The paths that were reached, until the caller takes them.
    pub(super) paths: Vec<&'static str>,
}

impl Database {
    pub(super) fn new(random: Random) -> Database {
        let (content, unchecked, backup, open, needless_copy, paths) = Default::default();
        let has_faults = true;
        Database { content, unchecked, backup, open, random, has_faults, needless_copy, paths }
    }

    /// Returns to an earlier content, like a failover to an asynchronous standby. The connections
    /// stay open, as they do behind a proxy.
    pub(super) fn restore_backup(&mut self) {
        self.content = self.backup.clone();
    }

    pub(super) fn positions(&self) -> &BTreeMap<u32, Position> {
        &self.content.header.positions
    }

    pub(super) fn has_unchecked_commit(&self) -> bool {
        self.unchecked.is_some()
    }

    /// Checks the last commit against the state of each partition at its position.
    pub(super) fn check(&mut self, expected: &[Expected<'_>]) -> Result<(), Violation> {
        let Some(before) = self.unchecked.take() else { return Ok(()) };
        let (Content { tenants, rows, .. }, positions) = (&self.content, self.positions());
        let fail = |invariant, what: String| Err((invariant, format!("{what} at {positions:?}")));
        let is_erased = |name: &str| expected.iter().any(|it| it.erased.contains(&name));
        for (name, owner) in tenants {
            let Some(owner) = owner else { continue };
            let rows = rows.get(name).cloned().unwrap_or_default();
            let partition = expected.get(owner.partition as usize);
            if !partition.is_some_and(|it| it.has_rows(name, owner.tenant, &rows)) {
                return fail(HAS_ROWS, format!("the rows of {name} differ"));
            }
        }
        for name in expected.iter().flat_map(|it| it.served.keys()).filter(|it| !is_erased(it)) {
            if tenants.get(*name).is_none_or(Option::is_none) {
                return fail(HAS_ROWS, format!("{name} has no owner"));
            }
        }
        for name in rows.keys().chain(tenants.keys()) {
            if is_erased(name) || !tenants.contains_key(name) {
                return fail("erased tenants leave a mirror", format!("{name} is left"));
            }
        }
        let timeline = |content: &Content| content.header.positions.get(&0).map(|it| it.timeline);
        if timeline(&before) != timeline(&self.content) {
            return Ok(());
        }
        for name in before.tenants.keys().filter(|name| !is_erased(name)) {
            let is_kept =
                |owner: &Option<_>| owner.is_some() || rows.get(name) == before.rows.get(name);
            if !tenants.get(name).is_some_and(is_kept) {
                return fail("a moving tenant stays in a mirror", format!("{name} has lost rows"));
            }
        }
        match before.header.positions.iter().any(|(at, it)| positions[at].entry < it.entry) {
            true => fail("a mirror never goes back", format!("{:?} before", before.header)),
            false => Ok(()),
        }
    }

    /// Sometimes ends the open transaction with an error.
    fn reach(&mut self, path: &'static str) -> Result<(), String> {
        if !self.has_faults || !self.random.one_in(40) {
            return Ok(());
        }
        self.open = None;
        self.count(path);
        Err("injected fault".to_owned())
    }

    fn transaction(&mut self) -> Result<&mut (Content, BTreeMap<String, TenantRows>), String> {
        self.reach("failed transactions")?;
        Ok(self.open.as_mut().expect("a transaction has begun"))
    }

    fn count(&mut self, path: &'static str) {
        self.paths.push(path);
    }
}

impl mirror::Database for Database {
    fn begin(&mut self) -> Result<Header, String> {
        self.open = Some((self.content.clone(), BTreeMap::new()));
        Ok(self.transaction()?.0.header.clone())
    }

    fn set_schema(&mut self, _: &'static onebox_service::Schema) {}

    fn claim(&mut self, writer: u64) -> Result<Tenants, String> {
        self.transaction()?;
        (self.content.header.writer, self.open) = (writer, None);
        self.reach("claims without a reply").map(|()| self.content.tenants.clone())
    }

    fn write(&mut self, target: Target, table: u32, rows: &[Row]) -> Result<(), String> {
        let (content, shadow) = self.transaction()?;
        let tables = if target == Target::Live { &mut content.rows } else { shadow };
        for Row { tenant, key, value } in rows {
            let (rows, key) = (tables.entry(tenant.to_string()).or_default(), (table, key.clone()));
            match value {
                Some(value) => rows.insert(key, value.clone()),
                None => rows.remove(&key),
            };
        }
        Ok(())
    }

    fn swap(&mut self, tenants: &[String]) -> Result<(), String> {
        let (content, shadow) = self.transaction()?;
        content.rows.retain(|name, _| !tenants.contains(name));
        content.rows.append(shadow);
        Ok(())
    }

    fn commit(&mut self, Commit { positions, changed, removed }: &Commit) -> Result<(), String> {
        let mut content = std::mem::take(&mut self.transaction()?.0);
        content.header.positions = (0..).zip(positions.iter().map(|(at, _)| *at)).collect();
        for (name, owner) in changed {
            match content.tenants.insert(name.clone(), *owner) {
                Some(before) if before == *owner => self.needless_copy = Some(name.clone()),
                Some(_) if owner.is_some() => self.count("moved tenants"),
                Some(_) => self.count("tenants between two partitions"),
                None => self.count("new tenants"),
            }
        }
        for name in removed {
            content.tenants.remove(name);
            self.count("removed tenants");
        }
        if self.random.one_in(10) {
            self.backup = content.clone();
        }
        (self.unchecked, self.open) = (Some(std::mem::replace(&mut self.content, content)), None);
        self.count("commits");
        self.reach("commits without a reply")
    }
}

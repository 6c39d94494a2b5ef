//! The part of `spec --bench` that repeats the reads and writes of the specs with SQLite.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_service::dialogue::SpecStep;
use onebox_service::execute::{self, Context, RecordedEvents};
use onebox_service::keyspace::EachRow;
use onebox_service::spec::{Given, Spec, Then};
use onebox_service::{
    Budget, Bytes, EncodedEvent, Fault, Keyspace, KeyspaceMut, Service, TenantId,
};
use rusqlite::{Connection, params};

use super::bench::{measure_specs, on_threads};
use crate::terminal::grouped;

/// Measures SQLite on `jobs` threads, and adds the result to `out`.
///
/// # Errors
/// Returns a description if a statement fails.
pub(crate) fn compare(
    out: &mut String,
    (service, budgets, specs): (&Arc<dyn Service>, (Budget, Budget), &[Spec]),
    (jobs, time): (usize, Duration),
) -> Result<(), String> {
    let specs = &Vec::from_iter(specs.iter().filter(|spec| is_traceable(spec)).cloned());
    if specs.is_empty() {
        out.push_str("no comparison with SQLite, because no spec has only given events\n");
        return Ok(());
    }
    let own = on_threads(jobs, || measure_specs(service, specs, time))?;
    let work: Vec<Vec<Step>> = specs.iter().map(|spec| trace(service, budgets, spec)).collect();
    let sqlite =
        on_threads(jobs, || measure(&work, time).map_err(|error| format!("SQLite: {error}")))?;
    let steps: usize = work.iter().map(Vec::len).sum();
    let label = "specs/s for the same reads and writes with SQLite in memory, without the features";
    let _ = writeln!(
        out,
        "{:>12} {label} ({:.1} statements per spec, rolled back)",
        grouped(sqlite as u64),
        steps as f64 / specs.len() as f64
    );
    let (ratio, count) = (own / sqlite, specs.len());
    let _ = writeln!(
        out,
        "{ratio:>12.1} times the specs/s of SQLite, in the {count} specs with only given events"
    );
    Ok(())
}

/// Returns true if [`trace`] repeats a spec exactly. It has no timers, messages or workflows, on
/// which given requests, waits and the steps of a dialogue depend.
fn is_traceable(spec: &Spec) -> bool {
    let is_step = |event: &EncodedEvent| SpecStep::of(event).is_some();
    spec.rows.is_empty()
        && spec.given.iter().all(|given| matches!(given, Given::Event(event) if !is_step(event)))
        && !matches!(&spec.then, Then::Returns { events, .. } if events.iter().any(is_step))
}

/// One operation of a spec on its rows.
enum Step {
    Get(Vec<u8>),
    /// The bounds of a scan, and the number of rows that were read.
    Scan(Vec<u8>, Vec<u8>, i64),
    ScanBackward(Vec<u8>, Vec<u8>, i64),
    Put(Vec<u8>, Vec<u8>),
    Delete(Vec<u8>),
}

/// A map of rows that records the operations on it.
#[derive(Default)]
struct Traced {
    rows: BTreeMap<Vec<u8>, Bytes>,
    steps: RefCell<Vec<Step>>,
}

impl Keyspace for Traced {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.steps.borrow_mut().push(Step::Get(key.to_vec()));
        Ok(self.rows.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let mut taken = 0;
        if from < to {
            for (key, value) in
                self.rows.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)))
            {
                taken += 1;
                if let ControlFlow::Break(()) = each(key, value) {
                    break;
                }
            }
        }
        self.steps.borrow_mut().push(Step::Scan(from.to_vec(), to.to_vec(), taken));
        Ok(())
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let (bounds, mut taken) = ((Bound::Included(from), Bound::Excluded(to.max(from))), 0);
        let _ = self.rows.range::<[u8], _>(bounds).rev().try_for_each(|(key, value)| {
            taken += 1;
            each(key, value)
        });
        self.steps.borrow_mut().push(Step::ScanBackward(from.to_vec(), to.to_vec(), taken));
        Ok(())
    }
}

impl KeyspaceMut for Traced {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.steps.get_mut().push(Step::Put(key.to_vec(), value.to_vec()));
        self.rows.insert(key.to_vec(), Bytes::from(value));
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.steps.get_mut().push(Step::Delete(key.to_vec()));
        self.rows.remove(key);
        Ok(())
    }
}

/// Returns the operations of a spec that passes.
fn trace(
    service: &Arc<dyn Service>,
    (budget, query_budget): (Budget, Budget),
    spec: &Spec,
) -> Vec<Step> {
    let mut space = Traced::default();
    let context = Context {
        tenant: TenantId::DEFAULT,
        now: spec.at,
        seed: 1,
        budget,
        caller: &spec.sender(),
        trigger: onebox_service::Trigger::None,
    };
    let reads = Context { budget: query_budget, ..context };
    let mut recorded = RecordedEvents::default();
    let facts = spec.given.iter().filter_map(|given| match given {
        Given::Event(fact) => Some((fact.event, &fact.bytes[..])),
        Given::Request(..) | Given::Wait(_) => None,
    });
    // The spec passes, so its events apply.
    drop(execute::apply(&**service, facts, &mut space, context.tenant, spec.at));
    let ended = match service.schema().info(spec.method).read_only {
        true => execute::query(&**service, spec.method, &spec.request, &space, &reads),
        false => execute::execute(
            &**service,
            spec.method,
            &spec.request,
            &mut space,
            &context,
            &mut recorded,
        ),
    };
    // The measurement includes the reads of refused requests.
    drop(ended);
    space.steps.into_inner()
}

/// Returns the specs per second of SQLite in memory, with the same operations on one table.
fn measure(work: &[Vec<Step>], time: Duration) -> rusqlite::Result<f64> {
    let database = Connection::open_in_memory()?;
    database.execute_batch(
        "PRAGMA journal_mode = MEMORY; CREATE TABLE rows (key BLOB PRIMARY KEY, value BLOB) \
         WITHOUT ROWID;",
    )?;
    let mut begin = database.prepare("BEGIN")?;
    let mut rollback = database.prepare("ROLLBACK")?;
    let mut get = database.prepare("SELECT value FROM rows WHERE key = ?")?;
    let mut scan = database
        .prepare("SELECT key, value FROM rows WHERE key >= ? AND key < ? ORDER BY key LIMIT ?")?;
    let mut scan_backward = database.prepare(
        "SELECT key, value FROM rows WHERE key >= ? AND key < ? ORDER BY key DESC LIMIT ?",
    )?;
    let mut put = database.prepare(
        "INSERT INTO rows VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value",
    )?;
    let mut delete = database.prepare("DELETE FROM rows WHERE key = ?")?;
    let (began, mut runs, mut bytes) = (Instant::now(), 0_usize, 0_usize);
    while began.elapsed() < time {
        for steps in work {
            begin.execute([])?;
            for step in steps {
                match step {
                    Step::Get(key) => {
                        let mut found = get.query(params![key])?;
                        while let Some(row) = found.next()? {
                            bytes += row.get_ref(0)?.as_blob()?.len();
                        }
                    }
                    Step::Scan(from, to, count) | Step::ScanBackward(from, to, count) => {
                        let is_forward = matches!(step, Step::Scan(..));
                        let scan = if is_forward { &mut scan } else { &mut scan_backward };
                        let mut found = scan.query(params![from, to, count])?;
                        while let Some(row) = found.next()? {
                            bytes += row.get_ref(1)?.as_blob()?.len();
                        }
                    }
                    Step::Put(key, value) => drop(put.execute(params![key, value])?),
                    Step::Delete(key) => drop(delete.execute(params![key])?),
                }
            }
            rollback.execute([])?;
        }
        runs += work.len();
    }
    std::hint::black_box(bytes);
    Ok(runs as f64 / began.elapsed().as_secs_f64())
}

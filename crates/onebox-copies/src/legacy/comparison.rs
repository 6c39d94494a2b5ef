//! Compares the rows that a conversion has written with those of the old checkpoint.
//!
//! The comparison covers the tables of the service and the id counters. The platform's other rows
//! have a new layout.

use std::fmt::Write;
use std::ops::ControlFlow;

use onebox_replica::executor::Executor;
use onebox_service::keyspace::{PLATFORM_TABLE, unpack_first};
use onebox_service::{Fault, Keyspace, TenantId};
use onebox_store::legacy::Base;

use super::invalid;

/// A key after all keys.
const END: &[u8] = &[0xff];

/// The state must be that after the last entry of the checkpoint.
pub(super) fn compare(base: &Base, executor: &Executor) -> Result<(), Fault> {
    let differs = |what: String| {
        let advice = "`apply` of this build writes other rows for the old events; convert with a \
                      build of the same service whose `apply` is unchanged";
        invalid(format!("the rows at entry {}", base.index), format!("{what}. {advice}"))
    };
    let (mut old_rows, mut new_rows) = (0u64, 0u64);
    base.scan(&mut |key, value| {
        let Some((tenant, table, rest)) = compared(key) else { return Ok(()) };
        old_rows += 1;
        if executor.writer.state.get(key)?.as_deref() == Some(value) {
            return Ok(());
        }
        let tables = executor.writer.service.schema().tables;
        let name = tables.iter().find(|it| it.id == table).map(|it| it.name.to_owned());
        let mut what = format!("a row of {tenant} differs in table ");
        what.push_str(&name.unwrap_or_else(|| table.to_string()));
        what.push_str(", at the key ");
        rest.iter().for_each(|byte| _ = write!(what, "{byte:02x}"));
        Err(differs(what))
    })?;
    executor.writer.state.scan(&[], END, &mut |key, _| {
        new_rows += u64::from(compared(key).is_some());
        ControlFlow::Continue(())
    })?;
    if new_rows != old_rows {
        return Err(differs(format!("there are {new_rows} rows instead of {old_rows}")));
    }
    Ok(())
}

/// Returns tenant, table and the rest of the key, if the comparison covers a row.
fn compared(mut key: &[u8]) -> Option<(TenantId, u32, &[u8])> {
    let (tenant, table) = (TenantId(unpack_first(&mut key)?), unpack_first(&mut key)?);
    let (rest, index): (_, u32) = (key, unpack_first(&mut key)?);
    let is_compared = tenant != TenantId::PLATFORM && (table != PLATFORM_TABLE || index == 0);
    is_compared.then_some((tenant, table, rest))
}

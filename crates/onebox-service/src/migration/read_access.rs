//! Opens the tables of a tenant for reading, with the version of `apply` that serves the tenant.

use crate::author::context::{Context, unlimited};
use crate::author::pushed::active_schema;
use crate::author::tx::Access;
use crate::migration::shape::Shape;
use crate::personal::{self, PersonalFields};
use crate::storage::keyspace::EachRow;
use crate::values::failure::{Failure, guarded};
use crate::{ANONYMOUS, Bytes, Fault, Keyspace, Reader, Schema, Service, TenantId, Time};

/// Calls `read` with the read access that a query has.
///
/// # Errors
/// Returns the reason of the failure.
pub fn with_reader<T>(
    service: &dyn Service,
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
    read: impl FnOnce(&Reader<'_>) -> T,
) -> Result<T, Failure> {
    let fields = personal::active_fields(service, keyspace)?;
    with_reader_of(service, (active_schema(service, keyspace)?, fields), keyspace, context, read)
}

/// Calls `read` with the access to empty tables.
pub fn without_rows<T>(read: impl FnOnce(&Reader<'_>) -> T) -> T {
    struct Empty;
    impl Keyspace for Empty {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Fault> {
            Ok(None)
        }

        fn scan(&self, _: &[u8], _: &[u8], _: &mut EachRow<'_>) -> Result<(), Fault> {
            Ok(())
        }
    }
    read(&Reader::new(&Empty, &ANONYMOUS, Access::new(&unlimited(TenantId(1), Time(0)), None)))
}

/// Like [`with_reader`], for a caller that has the active schema.
pub(crate) fn with_reader_of<T>(
    service: &dyn Service,
    (schema, fields): (&'static Schema, Option<&'static PersonalFields>),
    keyspace: &dyn Keyspace,
    context: &Context<'_>,
    read: impl FnOnce(&Reader<'_>) -> T,
) -> Result<T, Failure> {
    let shape = Shape::in_schema(service, schema, keyspace, context.tenant)?;
    let access = access(fields, context, shape.as_ref().map(|shape| shape.version));
    let read = |keyspace: &dyn Keyspace| {
        guarded(|| Ok(read(&Reader::new(keyspace, context.caller, access))))
    };
    match shape {
        Some(shape) => shape.read(keyspace, &context.budget, read),
        None => read(keyspace),
    }
}

#[inline]
pub(crate) fn access(
    fields: Option<&'static PersonalFields>,
    context: &Context<'_>,
    version: Option<u32>,
) -> Access {
    let mut access = Access::new(context, version);
    access.personal = fields.map(|fields| personal::access(fields, context.tenant));
    access
}

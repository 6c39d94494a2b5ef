//! Creates a tenant, or assigns it to another partition.

use onebox_service::attempt::{Attempt, Reply};
use onebox_service::execute::RecordedEvents;
use onebox_service::{Code, Fault, Refusal, Sealed};

use super::Executor;
use crate::log::entry::{NewRecord, RecordKind};
use crate::tenants::{bounds, directory};
use crate::writer::outcome::{ExecutionOutcome, done, refuse};
use crate::writer::records::platform_record;

impl Executor {
    pub(super) fn create_tenant(
        &mut self,
        attempt: &Attempt,
        name: &str,
        disk_is_low: bool,
    ) -> Result<ExecutionOutcome, Fault> {
        if let Some(refusal) = self.entry().check_admission(attempt, disk_is_low) {
            return Ok(refusal);
        }
        if let Some(erased) = directory::erased_refusal(&self.writer.state, name)? {
            return Ok(refuse(Code::FailedPrecondition, erased.message));
        }
        if directory::tenant(&self.writer.state, name)?.is_some() {
            return Ok(refuse(Code::AlreadyExists, format!("tenant {name:?} exists already")));
        }
        if let Some(partition) = directory::placement(&self.writer.state, name)? {
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(Refusal::wrong_partition(
                name, partition,
            ))));
        }
        let Some(tenant) = self.writer.requests.create_tenant(&mut self.writer.state, name)? else {
            let max = self.writer.limits.tenants_max;
            let message = format!("the partition has the maximum of {max} tenants");
            return Ok(refuse(Code::ResourceExhausted, message));
        };
        let response = tenant.0.to_be_bytes();
        let inputs = bounds::creation_inputs(self.writer.state.applied().index);
        bounds::note_creation(&mut self.writer.state, tenant, &inputs)?;
        let record = NewRecord {
            inputs: &inputs,
            method: "CreateTenant",
            request: Sealed::impersonal(name.as_bytes()),
            response: Sealed::impersonal(&response),
            ..platform_record(RecordKind::CreateTenant, attempt)
        };
        self.entry().add_record(record, &RecordedEvents::default())?;
        Ok(ExecutionOutcome::TookEffect(done(response.to_vec(), false)))
    }

    /// Assigns a tenant to another partition.
    ///
    /// The partition to which a tenant's name hashes executes both `CreateTenant` and `PlaceTenant`
    /// for that name, one after the other. So the tenant cannot be created here and also be
    /// assigned to another partition.
    pub(super) fn place_tenant(
        &mut self,
        attempt: &Attempt,
        name: &str,
        partition: u32,
        disk_is_low: bool,
    ) -> Result<ExecutionOutcome, Fault> {
        if let Some(refusal) = self.entry().check_admission(attempt, disk_is_low) {
            return Ok(refusal);
        }
        if let Some(erased) = directory::erased_refusal(&self.writer.state, name)? {
            return Ok(refuse(Code::FailedPrecondition, erased.message));
        }
        if directory::tenant(&self.writer.state, name)?.is_some() {
            let message = format!("tenant {name:?} exists already, in its default partition");
            return Ok(refuse(Code::AlreadyExists, message));
        }
        let response = u64::from(partition).to_be_bytes();
        match directory::placement(&self.writer.state, name)? {
            Some(current) if current == partition => {
                return Ok(ExecutionOutcome::NoEffect(done(response.to_vec(), false)));
            }
            Some(current) => {
                let message = format!(
                    "tenant {name:?} is assigned to partition {current}; create it there, \
                     or omit the partition"
                );
                return Ok(refuse(Code::FailedPrecondition, message));
            }
            None => {}
        }
        if !self.writer.requests.place_tenant(&mut self.writer.state, name, partition)? {
            let max = self.writer.limits.tenants_max;
            let message = format!("the maximum of {max} tenants is assigned to other partitions");
            return Ok(refuse(Code::ResourceExhausted, message));
        }
        let record = NewRecord {
            method: "PlaceTenant",
            request: Sealed::impersonal(name.as_bytes()),
            response: Sealed::impersonal(&response),
            ..platform_record(RecordKind::PlaceTenant, attempt)
        };
        self.entry().add_record(record, &RecordedEvents::default())?;
        Ok(ExecutionOutcome::TookEffect(done(response.to_vec(), false)))
    }
}

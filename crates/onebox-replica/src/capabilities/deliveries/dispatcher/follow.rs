//! Follows another service for one tenant: reads its next events, executes them, and repeats.
//!
//! The task needs no lease, because the leader executes events only at the stored position.

use onebox_service::delivery::{
    DeliveryCommand, EventsPage, FollowedEvents, Operation, Source, is_idle_store_due,
};
use onebox_service::delivery_rows::{DeliveryRow, LastError};
use onebox_service::{Code, Fault, Refusal};

use super::{Backoff, CHECK_INTERVAL, Completion, Failure, Step, Task, TaskContext};

#[derive(Default)]
pub(super) struct FollowTask {
    types: Vec<String>,
    /// The row at the time of the last read.
    row: Source,
    /// The source has no event of these types between the position of `row` and this one.
    searched: String,
    /// The command of the next step.
    command: Option<FollowedEvents>,
    stored_at: u64,
    /// The other events between the position of `row` and `searched`.
    passed: u64,
    backoff: Backoff,
}

impl FollowTask {
    pub(super) fn new(now: u64) -> FollowTask {
        FollowTask { stored_at: now, ..FollowTask::default() }
    }

    fn store(&mut self, now: u64, page: EventsPage, failure: Option<Failure>) {
        let Failure { error, reason_number, .. } = failure.unwrap_or_default();
        (self.stored_at, self.passed) = (now, 0);
        self.command =
            Some(FollowedEvents { after: self.row.position.clone(), page, error, reason_number });
    }
}

impl Task for FollowTask {
    fn step(&mut self, context: &TaskContext<'_>) -> Result<Step, Fault> {
        let TaskContext { now, state, tenant, name, config, .. } = *context;
        let types = || context.followed.iter().filter(|it| it.0 == name).map(|it| it.1);
        // After a push, a page for the earlier types would skip events.
        if !types().eq(&self.types) {
            *self = FollowTask {
                types: types().map(str::to_owned).collect(),
                ..FollowTask::new(self.stored_at)
            };
        }
        if self.types.is_empty() {
            return Ok(Step::End);
        }
        if let Some(until) = self.backoff.waits_until(now, config.service_retry_max) {
            return Ok(Step::SleepUntil(until));
        }
        if let Some(command) = self.command.take() {
            return Ok(context.execute(DeliveryCommand::new(name, Operation::Follow(command))));
        }
        let row = Source::get(state, tenant, &name)?.unwrap_or_default();
        if row.is_parked() {
            return Ok(Step::SleepUntil(now + CHECK_INTERVAL));
        }
        if row.position != self.row.position {
            self.searched =
                if row.position == "beginning" { String::new() } else { row.position.clone() };
            self.backoff = Backoff::default();
        }
        self.row = row;
        Ok(context.read(name, &self.searched, &self.types))
    }

    fn complete(&mut self, now: u64, completion: Completion) {
        match completion {
            Completion::Read(page)
                if !page.deleted_until.is_empty() && self.row.position.is_empty() =>
            {
                let error = format!(
                    "the service has deleted its oldest events; to continue without them, run \
                     `messages seek` with the position {}",
                    page.deleted_until
                );
                self.complete(now, Refusal::platform(Code::OutOfRange, error).into());
            }
            Completion::Read(mut page) => {
                self.passed += page.passed_or_many();
                let is_due = page.next != self.row.position
                    && is_idle_store_due(now - self.stored_at, self.passed);
                if page.events.is_empty() && self.row.error.is_empty() && !is_due {
                    self.searched = page.next;
                } else {
                    page.events.iter_mut().for_each(|event| event.reduce_for_follower());
                    self.store(now, page, None);
                }
            }
            Completion::Executed(_) => {}
            Completion::Failed(failure) => {
                self.backoff.fail(now);
                // A restore of the source may have lost the searched part of its log.
                self.searched.clone_from(&self.row.position);
                if failure.error != self.row.error {
                    let next = self.row.position.clone();
                    self.store(now, EventsPage { next, ..EventsPage::default() }, Some(failure));
                }
            }
            Completion::Answered(_) | Completion::Fetched(_) | Completion::Posted => {
                unreachable!("the task of a followed service sends no webhooks")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_after_deleted_events_is_an_error_and_keeps_the_position() {
        let mut task = FollowTask::new(0);
        let page = EventsPage {
            next: "a-9".to_owned(),
            deleted_until: "a-7".to_owned(),
            ..EventsPage::default()
        };
        task.complete(1, Completion::Read(page));
        let command = task.command.expect("the task stores the error");
        assert_eq!(command.page, EventsPage::default());
        assert!(command.error.ends_with("a-7"), "{}", command.error);
    }
}

//! The metrics and the problems of each kind of delivery.

use onebox_service::Reason;
use onebox_service::delivery::{Source, Subscription};
use onebox_service::delivery_rows::{DeliveryRow, LastError};
use onebox_service::kafka::Consumer;
use onebox_service::message::Outbox;
use onebox_service::ordering::Parallel;
use onebox_service::outside_call::{CallQueue, DueCall};

use crate::capabilities::monitor::{Gauge, Monitor, Part, Problem};
use crate::log::rows;

/// An outside call is stuck after so many failures. Single failures are normal.
const STUCK_CALL_FAILURES: u32 = 5;

pub(crate) const OUTBOXES: Monitor<Outbox> = Monitor {
    prefix: |tenant| rows::key(tenant, Outbox::INDEX, &()),
    part: Part::Few,
    gauges: &[
        Gauge {
            name: "messages_waiting",
            about: "Messages in all outboxes",
            value: |it| it.waiting(),
        },
        Gauge {
            name: "outboxes_stuck",
            about: "Outboxes whose last delivery failed, or that keep refused messages",
            value: |it| is_stuck_outbox(it).into(),
        },
    ],
    problem: |row, tenant| is_stuck_outbox(row).then(|| of_outbox(row, tenant)),
};

fn is_stuck_outbox(row: &Outbox) -> bool {
    !row.error.is_empty() && row.waiting() > 0
}

fn of_outbox(row @ Outbox { to, error, delivered, .. }: &Outbox, tenant: &str) -> Problem {
    if to.is_of_refused() {
        return Problem {
            kind: "messagesRefused",
            title: format!("The tenant {tenant} has refused messages: {}", row.waiting()),
            advice: format!(
                "The first: {error}. Give it up with `messages skip`, or correct the cause, and retry:"
            ),
            remedy: format!("messages retry {to}"),
        };
    }
    let (advice, words) = match row.reason() {
        Some(Reason::TenantMissing) => (
            "Create the tenant, or return the messages to their sender:",
            "return --missing".into(),
        ),
        Some(Reason::DeliveryParked) => {
            ("Correct the cause, and then retry:", format!("retry {to}"))
        }
        Some(Reason::NumberingBroken) => {
            ("Compare the data of both sides, and then continue:", format!("reset {to}"))
        }
        Some(_) | None => (
            "onebox retries. If you cannot correct the cause, skip the first message:",
            format!("skip {to} {}", delivered + 1),
        ),
    };
    Problem {
        kind: "outboxStuck",
        title: format!("Messages of the tenant {tenant} to {to} wait: {}", row.waiting()),
        advice: format!("Last error: {error}. {advice}"),
        remedy: format!("messages {words}"),
    }
}

pub(crate) const SOURCES: Monitor<Source> = Monitor {
    prefix: |tenant| rows::key(tenant, Source::INDEX, &()),
    part: Part::Few,
    gauges: &[Gauge {
        name: "followers_stuck",
        about: "Tenants that cannot follow a service, per service",
        value: |it| u64::from(!it.error.is_empty()),
    }],
    problem: |row, tenant| (!row.error.is_empty()).then(|| of_source(row, tenant)),
};

fn of_source(row @ Source { service, error, .. }: &Source, tenant: &str) -> Problem {
    let (advice, words) = match row.is_parked() {
        true => {
            ("Deploy the corrected build, and then retry:", format!(" retry {service} --source"))
        }
        false => ("onebox retries. This command shows the position:", String::new()),
    };
    Problem {
        kind: "followerStuck",
        title: format!("The tenant {tenant} cannot follow {service}"),
        advice: format!("Last error: {error}. {advice}"),
        remedy: format!("messages{words}"),
    }
}

pub(crate) const SUBSCRIPTIONS: Monitor<Subscription> = Monitor {
    prefix: |tenant| rows::key(tenant, Subscription::INDEX, &()),
    part: Part::Few,
    gauges: &[
        Gauge {
            name: "subscription_values_open",
            about: "Ordering values with unfinished events",
            value: |it| running_parallel(it).map_or(0, |it| it.open_values.into()),
        },
        Gauge {
            name: "subscription_values_failing",
            about: "Ordering values whose delivery fails",
            value: |it| running_parallel(it).map_or(0, |it| it.failing_values.into()),
        },
        Gauge {
            name: "webhooks_stuck",
            about: "Webhooks with an error or parked events",
            value: |it| is_stuck_webhook(it).into(),
        },
    ],
    problem: |row, tenant| is_stuck_webhook(row).then(|| of_webhook(row, tenant)),
};

fn running_parallel(row: &Subscription) -> Option<&Parallel> {
    row.parallel.as_ref().filter(|_| !row.is_paused)
}

fn is_stuck_webhook(row: &Subscription) -> bool {
    !row.is_paused && !row.url.is_empty() && (!row.error.is_empty() || row.parked > 0)
}

fn of_webhook(row: &Subscription, tenant: &str) -> Problem {
    let Subscription { name, error, parked, .. } = row;
    let kind = if row.topic().is_some() { "Kafka subscription" } else { "webhook" };
    let webhook = format!("The {kind} {name} of the tenant {tenant}");
    if error.is_empty() {
        return Problem {
            kind: "eventsParked",
            title: format!("{webhook} has parked events: {parked}"),
            advice: "Correct the receiver, then send the events again:".into(),
            remedy: format!("subscription resend {name}"),
        };
    }
    if !row.oversized_event.is_empty() {
        return Problem {
            kind: "webhookFailing",
            title: format!("{webhook} has an event that is too large"),
            advice: format!("Last error: {error}. onebox retries. This command skips the event:"),
            remedy: format!("subscription seek {name} {}", row.oversized_event),
        };
    }
    Problem {
        kind: "webhookFailing",
        title: format!("{webhook} fails"),
        advice: format!(
            "Last error: {error}. Repair the receiver. Its events wait, and onebox retries. This \
             command stops the retries until `subscription resume`:"
        ),
        remedy: format!("subscription pause {name}"),
    }
}

pub(crate) const CALL_QUEUES: Monitor<CallQueue> = Monitor {
    prefix: |tenant| rows::key(tenant, CallQueue::INDEX, &()),
    part: Part::Few,
    gauges: &[
        Gauge {
            name: "outside_calls_waiting",
            about: "Outside calls without a result",
            value: |it| it.waiting,
        },
        Gauge {
            name: "outside_calls_unknown",
            about: "Calls that have ended with an unknown outcome",
            value: |it| it.unknown,
        },
    ],
    problem: |_, _| None,
};

pub(crate) const CALLS: Monitor<DueCall> = Monitor {
    prefix: |tenant| rows::key(tenant, DueCall::INDEX, &()),
    part: Part::Few,
    gauges: &[Gauge {
        name: "outside_calls_stuck",
        about: "Calls that are parked, or have five or more failures",
        value: |it| is_stuck_call(it).into(),
    }],
    problem: |row, tenant| is_stuck_call(row).then(|| of_call(row, tenant)),
};

fn is_stuck_call(row: &DueCall) -> bool {
    row.is_parked() || row.failures >= STUCK_CALL_FAILURES
}

fn of_call(row @ DueCall { endpoint, error, .. }: &DueCall, tenant: &str) -> Problem {
    if row.is_parked() {
        return Problem {
            kind: "outsideCallParked",
            title: format!("A call of the tenant {tenant} to the endpoint {endpoint} is parked"),
            advice: format!("Cause: {error}. Look it up at the provider by its key, and decide:"),
            remedy: "outside-calls".into(),
        };
    }
    Problem {
        kind: "outsideCallStuck",
        title: format!("A call of the tenant {tenant} to the endpoint {endpoint} keeps failing"),
        advice: format!(
            "Last error: {error}. onebox retries until the deadline. This lists the calls:"
        ),
        remedy: "outside-calls".into(),
    }
}

pub(crate) const CONSUMERS: Monitor<Consumer> = Monitor {
    prefix: |tenant| rows::key(tenant, Consumer::INDEX, &()),
    part: Part::Few,
    gauges: &[
        Gauge {
            name: "kafka_records_waiting",
            about: "Lag of all consumers at their last fetch",
            value: |it| it.lag,
        },
        Gauge {
            name: "kafka_records_parked",
            about: "Records that consumers could not read, or that were refused",
            value: |it| it.parked.into(),
        },
        Gauge {
            name: "kafka_consumers_stuck",
            about: "Consumers with an error or parked records",
            value: |it| is_stuck_consumer(it).into(),
        },
    ],
    problem: |row, tenant| is_stuck_consumer(row).then(|| of_consumer(row, tenant)),
};

fn is_stuck_consumer(row: &Consumer) -> bool {
    !row.is_paused && (!row.error.is_empty() || row.parked > 0)
}

fn of_consumer(row @ Consumer { name, error, parked, .. }: &Consumer, tenant: &str) -> Problem {
    let consumer = format!("The Kafka consumer {name} of the tenant {tenant}");
    if error.is_empty() {
        return Problem {
            kind: "recordsParked",
            title: format!("{consumer} has parked records: {parked}"),
            advice: "Use `consumer retry` or `consumer discard`. This command shows the reasons:"
                .into(),
            remedy: format!("consumer parked {name}"),
        };
    }
    let (advice, words) = match row.is_parked() {
        true => ("Deploy the corrected build, and then continue:", format!("resume {name}")),
        false if !row.lost_offsets.is_empty() => (
            "Check the new offsets with `consumer list`. This command accepts them:",
            format!("reset {name}"),
        ),
        false => ("onebox retries. This command shows the offsets:", "list".to_owned()),
    };
    Problem {
        kind: "consumerStuck",
        title: format!("{consumer} fails"),
        advice: format!("Last error: {error}. {advice}"),
        remedy: format!("consumer {words}"),
    }
}

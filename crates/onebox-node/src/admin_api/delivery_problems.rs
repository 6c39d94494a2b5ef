//! Turns the result of a census into problems, each with the command that helps.

use std::sync::Arc;

use onebox_replica::capabilities::deliveries::census::{Counted, Stuck};
use onebox_service::Reason;
use onebox_service::delivery::{Source, Subscription};
use onebox_service::delivery_rows::LastError;
use onebox_service::kafka::Consumer;
use onebox_service::message::Outbox;
use onebox_service::outside_call::DueCall;
use onebox_service::timer::{Timer, TimerId};
use onebox_service::workflow::Wake;

use super::limits::DELIVERY_PROBLEMS_MAX;
use super::problems::Problem;

/// Returns the problems of all partitions. The addresses are those for clients and for peers.
pub(super) fn find(all: &[Arc<Stuck>], program: &str, (listen, at): (&str, &str)) -> Vec<Problem> {
    let at = crate::peers::admin_socket::directory(at).unwrap_or(at);
    let outboxes =
        examples(all, |it| &it.outboxes).map(|(of, it)| of_outbox(program, listen, of, it));
    let sources =
        examples(all, |it| &it.sources).map(|(of, it)| of_source(program, listen, of, it));
    let hooks =
        examples(all, |it| &it.webhooks).map(|(of, it)| of_webhook(program, listen, of, it));
    let runs = examples(all, |it| &it.workflows).map(|(of, it)| of_run(program, at, of, it.id));
    let calls = examples(all, |it| &it.calls).map(|(of, it)| of_call(program, at, of, it));
    let consumers =
        examples(all, |it| &it.consumers).map(|(of, it)| of_consumer(program, listen, of, it));
    let timers = examples(all, |it| &it.timers).map(|(of, it)| of_timer(program, at, of, it));
    outboxes
        .chain(sources)
        .chain(hooks)
        .chain(calls)
        .chain(consumers)
        .chain(timers)
        .chain(runs)
        .collect()
}

fn examples<'s, R: 's>(
    all: &'s [Arc<Stuck>],
    kind: fn(&Stuck) -> &Counted<R>,
) -> impl Iterator<Item = &'s (String, R)> {
    all.iter().flat_map(move |stuck| &kind(stuck).examples).take(DELIVERY_PROBLEMS_MAX)
}

fn of_outbox(program: &str, at: &str, tenant: &str, row: &Outbox) -> Problem {
    let Outbox { to, error, delivered, .. } = row;
    let (remedy, words) = if row.lacks_tenant() {
        ("Create the tenant, or return the messages to their sender:", "return --missing".into())
    } else if row.is_parked() {
        ("Deploy the corrected build, and then retry:", format!("retry {to}"))
    } else if row.reason() == Some(Reason::NumberingBroken) {
        ("Compare the data of both sides, and then continue:", format!("reset {to}"))
    } else {
        let remedy = "onebox retries. If you cannot correct the cause, skip the first message:";
        (remedy, format!("skip {to} {}", delivered + 1))
    };
    Problem::new(
        "outboxStuck",
        format!("Messages of the tenant {tenant} to {to} wait: {}", row.waiting()),
        &format!("Last error: {error}. {remedy}"),
        &format!("{program} messages {words} --tenant {tenant} --at {at}"),
    )
}

fn of_source(program: &str, at: &str, tenant: &str, row: &Source) -> Problem {
    let Source { service, error, .. } = row;
    let (remedy, words) = match row.is_parked() {
        true => {
            ("Deploy the corrected build, and then retry:", format!(" retry {service} --source"))
        }
        false => ("onebox retries. This command shows the position:", String::new()),
    };
    Problem::new(
        "followerStuck",
        format!("The tenant {tenant} cannot follow {service}"),
        &format!("Last error: {error}. {remedy}"),
        &format!("{program} messages{words} --tenant {tenant} --at {at}"),
    )
}

fn of_call(program: &str, at: &str, tenant: &str, row: &DueCall) -> Problem {
    let DueCall { endpoint, error, .. } = row;
    Problem::new(
        "outsideCallStuck",
        format!("A call of the tenant {tenant} to the endpoint {endpoint} keeps failing"),
        &format!("Last error: {error}. onebox retries until the deadline. This lists the calls:"),
        &format!("{program} outside-calls --tenant {tenant} --at {at}"),
    )
}

fn of_consumer(program: &str, at: &str, tenant: &str, row: &Consumer) -> Problem {
    let Consumer { name, error, parked, .. } = row;
    let command = |words| format!("{program} consumer {words} --tenant {tenant} --at {at}");
    let consumer = format!("The Kafka consumer {name} of the tenant {tenant}");
    if error.is_empty() {
        let title = format!("{consumer} has parked records: {parked}");
        let advice = "Use `consumer retry` or `consumer discard`. This command shows the reasons:";
        return Problem::new("recordsParked", title, advice, &command(format!("parked {name}")));
    }
    let (remedy, words) = match row.is_parked() {
        true => ("Deploy the corrected build, and then continue:", format!("resume {name}")),
        false => ("onebox retries. This command shows the offsets:", "list".to_owned()),
    };
    let advice = format!("Last error: {error}. {remedy}");
    Problem::new("consumerStuck", format!("{consumer} fails"), &advice, &command(words))
}

fn of_timer(program: &str, at: &str, tenant: &str, row: &Timer) -> Problem {
    let request = row.request.clone().unwrap_or_default();
    let (state, remedy) = match row.due {
        0 if Wake::of(&request.value).is_some() => {
            ("waits for an operator", "Correct the workflow, and retry:")
        }
        0 => ("waits for an operator", "Correct the cause, and retry, or use `timers cancel`:"),
        _ => ("fails", "onebox retries, at most once an hour. This command retries now:"),
    };
    let TimerId(id) = TimerId::of(&request);
    Problem::new(
        "timerStuck",
        format!("The timer {} of the tenant {tenant} {state}", request.name()),
        &format!("Last error: {}. {remedy}", row.message),
        &format!("{program} timers retry {id:032x} --tenant {tenant} --at {at}"),
    )
}

fn of_run(program: &str, at: &str, tenant: &str, run: u64) -> Problem {
    Problem::new(
        "workflowParked",
        format!("The tenant {tenant} has parked runs of workflows; the oldest is {run}"),
        "The page Workflows and `workflows --state parked` show the causes. Correct them, and retry:",
        &format!("{program} workflows retry --all --tenant {tenant} --at {at}"),
    )
}

fn of_webhook(program: &str, at: &str, tenant: &str, row: &Subscription) -> Problem {
    let Subscription { name, error, parked, .. } = row;
    let command =
        |verb| format!("{program} subscription {verb} {name} --tenant {tenant} --at {at}");
    let kind = if row.topic().is_some() { "Kafka subscription" } else { "webhook" };
    let webhook = format!("The {kind} {name} of the tenant {tenant}");
    if error.is_empty() {
        let title = format!("{webhook} has parked events: {parked}");
        let advice = "Correct the receiver, then send the events again:";
        return Problem::new("eventsParked", title, advice, &command("resend"));
    }
    let advice = format!(
        "Last error: {error}. Repair the receiver. Its events wait, and onebox retries. This \
         command stops the retries until `subscription resume`:"
    );
    Problem::new("webhookFailing", format!("{webhook} fails"), &advice, &command("pause"))
}

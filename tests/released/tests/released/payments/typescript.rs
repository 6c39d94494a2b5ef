//! Continues the service in TypeScript with a push of its upgraded project.

use super::{continue_work, run_at};
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers_below};
use crate::http::Client;
use crate::machine::Machine;

pub(crate) fn push(machine: &mut Machine, client: &Client) {
    select_format(machine, "data", Format::Kept);
    machine.use_upgraded_project("payments");
    run_at(machine, client, "push");
}

pub(crate) fn push_and_continue(machine: &mut Machine) {
    let node = machine.serve("serve");
    push(machine, &node.client());
    compare_answers_below("/v1/", machine, &node.client(), Origin::Restored);
    node.stop();
    continue_work(machine).stop();
}

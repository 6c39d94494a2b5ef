//! Continues the service in TypeScript with a push of its upgraded project.

use super::{continue_work, run_at};
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers};
use crate::machine::Machine;

pub(crate) fn push_and_continue(machine: &mut Machine) {
    let node = machine.serve("serve");
    select_format(machine, "data", Format::Activated);
    machine.use_upgraded_project("payments");
    run_at(machine, &node.client(), "push");
    compare_answers(machine, &node.client(), Origin::Restored);
    node.stop();
    continue_work(machine).stop();
}

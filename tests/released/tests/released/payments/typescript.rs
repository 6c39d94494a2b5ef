//! Continues the service in TypeScript with a push of its upgraded project.

use super::{continue_work, run_at, unpack};
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers};
use crate::release::A8F1F152;

#[test]
#[ignore = "needs node, esbuild and tsc; run tests/all"]
fn a_push_of_the_upgraded_project_continues_the_service() {
    let mut machine = unpack(A8F1F152, "pushed");
    let node = machine.serve("serve");
    select_format(&machine, "data", Format::Activated);
    machine.use_upgraded_project("payments");
    run_at(&machine, &node.client(), "push");
    compare_answers(&machine, &node.client(), Origin::Same);
    node.stop();
    continue_work(&mut machine).stop();
}

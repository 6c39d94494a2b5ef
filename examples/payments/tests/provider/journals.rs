//! Checks this build against files of `workflows save`.

use payments::Payments;

#[test]
fn saved_runs_can_continue() {
    onebox::check_workflows(Payments, "tests/runs.journals");
}

#[test]
#[should_panic(expected = "entry 1 of the journal is the transaction `keep the payout`")]
fn a_renamed_step_fails_the_check() {
    onebox::check_workflows(Payments, "tests/renamed_step.journals");
}

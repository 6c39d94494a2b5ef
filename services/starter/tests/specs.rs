//! Runs the specs of all methods, also with retries, restarts and replays.

use starter::Starter;

#[test]
fn specs() {
    onebox::check_specs(Starter);
}

#[test]
fn specs_cover_the_schema() {
    let uncovered = onebox::uncovered_by_specs(Starter);
    assert!(uncovered.is_empty(), "add a spec that expects each of these: {uncovered:?}");
}

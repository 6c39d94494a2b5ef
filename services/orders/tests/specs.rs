//! Runs the specs of all methods, also with retries, restarts and replays.

use orders::Orders;

#[test]
fn specs() {
    onebox::check_specs(Orders);
}

#[test]
fn specs_cover_the_schema() {
    assert_eq!(onebox::uncovered_by_specs(Orders), Vec::<String>::new());
}

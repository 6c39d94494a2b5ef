//! Runs the specs of all methods, also with retries, restarts and replays.

use auth::Auth;

#[test]
fn specs() {
    onebox::check_specs(Auth);
}

#[test]
fn specs_cover_the_schema() {
    assert_eq!(onebox::uncovered_by_specs(Auth), Vec::<String>::new());
}

//! Runs the specs of all methods, also with retries, restarts and replays.

use payments::Payments;

#[test]
fn specs() {
    onebox::check_specs(Payments);
}

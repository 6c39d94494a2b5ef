//! The invariants about requests: their effects, their responses, and the order that clients
//! observe.

pub(crate) mod acknowledged_writes_survive;
pub(crate) mod logged_response;
pub(crate) mod reads_never_go_back;
pub(crate) mod refusals_change_nothing;
pub(crate) mod requests_take_effect_once;
pub(crate) mod responses_are_linearizable;
pub(crate) mod statuses_are_private;
pub(crate) mod wrong_results_fail;

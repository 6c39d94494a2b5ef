//! One file for each method, with its specs.

mod create_user;
mod delete_user;
mod end_login;
mod expire_failures;
mod expire_session;
mod given;
mod issue_login;
mod log_in;
mod log_out;
mod refresh;
mod revoke_sessions;
mod set_password;
mod set_policy;
mod verify_token;

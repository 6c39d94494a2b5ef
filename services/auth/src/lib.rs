//! The service `auth`: users, passwords and sessions. `docs/build/logins.md` describes its use.
//!
//! `auth.proto` defines the API, events and tables. `features/` implements one method per file.
//! Passwords and tokens are never stored, only their hashes.

mod features;
mod password;
mod policy;
mod session;
mod simulation;
mod token;

pub use simulation::AuthWorkload;

onebox::schema!("auth.v1");

/// Returns the binary of the service.
pub fn binary() -> onebox::Binary {
    onebox::Binary::new(Auth).simulation_workload(AuthWorkload::default)
}

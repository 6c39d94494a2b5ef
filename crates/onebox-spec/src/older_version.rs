//! Runs the specs with an older version of `apply`, as during an upgrade: the new build runs on all
//! nodes, and the newest version is not active yet.

use std::sync::Arc;

use onebox_service::migration::serving_versions;
use onebox_service::older_build::OlderBuild;
use onebox_service::spec::Then;
use onebox_service::{Code, Fault, Service, Spec};

use crate::Sandbox;

/// Returns an error for each spec whose request fails with INTERNAL while an older version is
/// active, for example because it records an event of a newer version.
///
/// # Errors
/// Returns a fault only in case of a bug in onebox.
pub fn failures_with_older_versions(
    service: &Arc<dyn Service>,
    specs: &[Spec],
) -> Result<Vec<String>, Fault> {
    let mut failures = Vec::new();
    let (oldest, newest) = serving_versions(&**service).into_inner();
    for version in oldest..newest {
        let older = Arc::new(OlderBuild { service: Arc::clone(service), version });
        let mut sandbox = Sandbox::new(older)?;
        for spec in specs {
            // Other differences are expected: specs describe the newest version.
            if let Ok(Then::Refused(refusal)) = sandbox.run(spec)
                && refusal.code == Code::Internal
                && refusal.kind.is_empty()
            {
                let (name, message) = (&spec.name, refusal.message);
                failures.push(format!("\"{name}\" with version {version} of apply: {message}"));
            }
        }
    }
    Ok(failures)
}

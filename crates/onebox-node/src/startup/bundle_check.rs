//! Stops a node whose bundle is new to its cluster. The node would run the stored version instead,
//! although its operator probably means to deploy that bundle.
//!
//! Invariant: a node always starts again with the bundle of its last start, which the file `bundle`
//! names. Neither a crash nor the limit of stored versions can thus keep a cluster down.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use onebox_gateway::erased;
use onebox_service::Format;
use onebox_service::function::ModuleId;
use onebox_service::function::registry::{FunctionCommand, MODULES_MAX, Registry};

use crate::directory::identity::{read_text, write_text};
use crate::exit::StartError;
use crate::machine::beat;
use crate::partitions::{Partitions, pushes};
use crate::tasks::module_loader::current_registry;

const FILE: &str = "bundle";
const RELEASE: &str = env!("CARGO_PKG_VERSION");
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The comparison of a node's bundle with the stored versions.
pub(super) struct BundleCheck {
    partitions: Arc<Partitions>,
    data: PathBuf,
    bundle: ModuleId,
    /// False for a directory in which no node of this or a later release has started.
    has_last_start: bool,
    is_upgrade: bool,
    refusal: OnceLock<String>,
}

impl BundleCheck {
    /// Returns `None` if the node needs no check. Otherwise the node publishes no routes until
    /// [`BundleCheck::run`] has accepted its bundle.
    pub(super) fn begin(partitions: &Arc<Partitions>, data: &Path) -> Option<Arc<BundleCheck>> {
        let bundle = ModuleId::of(partitions.service().pushed()?.first_module());
        let text = read_text(&data.join(FILE)).ok().flatten().unwrap_or_default();
        let last_start = text.trim().split_once(' ');
        if last_start.is_some_and(|(last, _)| last == bundle.to_string()) {
            record(data, bundle);
            return None;
        }
        partitions.is_checking_bundle.store(true, Ordering::Release);
        Some(Arc::new(BundleCheck {
            partitions: Arc::clone(partitions),
            data: data.to_owned(),
            bundle,
            has_last_start: last_start.is_some(),
            is_upgrade: last_start.is_some_and(|(_, release)| release != RELEASE),
            refusal: OnceLock::new(),
        }))
    }

    /// Completes only if the node must stop.
    pub(super) async fn run(check: Option<Arc<BundleCheck>>) {
        if let Some(check) = check {
            let registry = check.settled_registry().await;
            if !has(&registry, check.bundle) && !check.is_excused(&registry) {
                check.refusal.get_or_init(|| check.describe(&registry));
                return;
            }
            if registry.serving_module().is_none_or(|it| it.id() != check.bundle) {
                warn(&registry, check.bundle);
            }
            let (data, bundle) = (check.data.clone(), check.bundle);
            let _ = erased::spawn_blocking(move || record(&data, bundle)).await;
            check.partitions.is_checking_bundle.store(false, Ordering::Release);
        }
        std::future::pending::<()>().await;
    }

    /// Returns the reason why [`BundleCheck::run`] has completed.
    pub(super) fn refusal(&self) -> Option<StartError> {
        self.refusal.get().cloned().map(StartError::Other)
    }

    /// Waits for a registry that suffices for the decision.
    async fn settled_registry(&self) -> Registry {
        let first = self.partitions.first();
        loop {
            let local = current_registry(&self.partitions, 0).await.ok();
            if let Some(registry) = local.filter(|it| it.serving_module().is_some()) {
                if has(&registry, self.bundle) || self.is_upgrade {
                    return registry;
                }
                // Only a ready node knows the format, and its replica can still lack the last push.
                if first.health().ready
                    && let Ok(latest) = pushes::command(first, FunctionCommand::default()).await
                {
                    return latest;
                }
            }
            beat::wait(POLL_INTERVAL).await;
        }
    }

    /// Returns true if the sources of an unknown bundle may be those of a version. Another release
    /// builds them into another bundle, and the registry forgets old versions.
    fn is_excused(&self, registry: &Registry) -> bool {
        let is_upgrading = self.partitions.first().format() < Format::NEWEST;
        let has_forgotten = registry.modules.len() >= MODULES_MAX;
        self.is_upgrade || (!self.has_last_start && (is_upgrading || has_forgotten))
    }

    fn describe(&self, registry: &Registry) -> String {
        format!(
            "the bundle {} is none of the cluster's versions, and this node would run version {} \
             instead. Only `onebox push` changes the code. Start the node with \
             ONEBOX_SERVICE=stored, or with the bundle from `onebox pull`, and then push",
            self.bundle,
            serving(registry)
        )
    }
}

/// Logs an unknown bundle of a gateway node. Without data, it cannot tell a restart from a deployment.
pub(crate) async fn warn_on_gateway_node(partitions: Arc<Partitions>) {
    let Some(bundle) = partitions.service().pushed().map(|it| ModuleId::of(it.first_module()))
    else {
        return;
    };
    loop {
        let registry = pushes::command(partitions.first(), FunctionCommand::default()).await.ok();
        if let Some(registry) = registry.filter(|it| it.serving_module().is_some()) {
            if !has(&registry, bundle) {
                warn(&registry, bundle);
            }
            return;
        }
        beat::wait(POLL_INTERVAL).await;
    }
}

fn has(registry: &Registry, bundle: ModuleId) -> bool {
    registry.modules.iter().any(|module| module.id() == bundle)
}

fn serving(registry: &Registry) -> String {
    registry.serving_module().map(|module| module.id().to_string()).unwrap_or_default()
}

fn warn(registry: &Registry, bundle: ModuleId) {
    let version = serving(registry);
    tracing::warn!(
        %bundle,
        version,
        "the bundle is not the active version, and does not run; `onebox push` deploys it"
    );
}

/// A node with a full disk must still start.
fn record(data: &Path, bundle: ModuleId) {
    let text = format!("{bundle} {RELEASE}\n");
    if read_text(&data.join(FILE)).ok().flatten().as_ref() != Some(&text)
        && let Err(error) = write_text(data, FILE, &text)
    {
        tracing::warn!(error, "the next start will compare its bundle with the cluster again");
    }
}

//! The part of `push` that concerns added unique indexes.

use onebox::generic_server::Cluster;
use onebox_service::Service;
use onebox_service::table::inspection::added_unique;

use crate::version::Version;

/// Returns true if a push adds a unique index, or may repeat such a push after an interruption.
pub(super) fn adds_unique(active: Option<&Version>, next: &Version) -> bool {
    let added = added_unique(next.schema());
    let Some(since) = added.iter().map(|(_, index)| index.since_version).max() else {
        return false;
    };
    active.is_none_or(|active| {
        let newest = *active.versions().end();
        since > newest || (since == newest && active.id == next.id)
    })
}

/// Duplicates do not fail the push, because its version is active and cannot be rolled back.
pub(super) fn warn_of_duplicates(cluster: &Cluster) {
    match cluster.list_duplicates() {
        Ok(None) => {}
        Ok(Some(list)) => eprintln!(
            "{list}warning: the new index is not unique until `onebox indexes check` finds no \
             duplicates"
        ),
        Err(why) => eprintln!(
            "warning: cannot search the new index for duplicates: {why}; run `onebox indexes check`"
        ),
    }
}

//! Keeps a new local cluster away from the keys and the archive of another cluster.

use onebox_node::Settings;
use onebox_node::archive_store::is_in_use;

use crate::unclear_command::UnclearCommand;

/// Checks the settings of a cluster without data.
pub(super) fn check(settings: &Settings) -> Result<(), UnclearCommand> {
    let Settings { keyring, archive, .. } = settings;
    if !keyring.is_empty() {
        let problem = format!(
            "an erasure in a new local cluster would destroy keys in {keyring}, which another \
             cluster may need; remove the settings keyring and master_key"
        );
        return Err(UnclearCommand(problem));
    }
    // The nodes report a store that fails.
    if is_in_use(archive) {
        let problem = "the setting archive names the store of another cluster, to which a new \
                       local cluster would add its data; remove that setting, or name an empty place";
        return Err(UnclearCommand(problem.to_owned()));
    }
    Ok(())
}

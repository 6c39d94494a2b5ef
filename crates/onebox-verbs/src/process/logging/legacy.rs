//! Keeps the names of modules working that the setting `log_level` had up to release 0.3.0.

use tracing_subscriber::filter::Targets;

/// The former and the present path of each module that logs and has moved to another crate.
const MOVED: [(&str, &str); 7] = [
    ("onebox::api", "onebox_api"),
    ("onebox::cli", "onebox_verbs"),
    ("onebox::mirror", "onebox_verbs::mirror"),
    ("onebox_node::roles::gateway_node", "onebox_node::gateway_node"),
    ("onebox_node::roles::mirror", "onebox_tools::mirror"),
    ("onebox_node::roles::second_site", "onebox_tools::second_site"),
    ("onebox_node::tools", "onebox_tools"),
];

/// Gives each moved module the level of its former path, unless `levels` names its present path.
pub(super) fn with_moved_modules(levels: &Targets) -> Targets {
    let mut all = levels.clone();
    for (former, present) in MOVED {
        if levels.iter().any(|(name, _)| present.starts_with(name) && !former.starts_with(name)) {
            continue;
        }
        let around = levels.iter().filter(|(name, _)| former.starts_with(name));
        let closest = around.max_by_key(|(name, _)| name.len()).map(|(_, level)| level);
        all.extend(closest.or(levels.default_level()).map(|level| (present, level)));
        for (name, level) in levels {
            all.extend(name.strip_prefix(former).map(|rest| (format!("{present}{rest}"), level)));
        }
    }
    all
}

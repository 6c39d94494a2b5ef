//! Corrects the advice of the nodes of earlier releases.

/// Such a node takes a newer bundle for a wrong file.
pub(super) fn explain_refused_bundle(error: String) -> String {
    if !error.contains("it is no bundle of this release") {
        return error;
    }
    "the node has an older release of onebox than this project needs; upgrade all nodes, and run \
     `onebox cluster format activate` (see docs/operate/releases.md)"
        .to_owned()
}

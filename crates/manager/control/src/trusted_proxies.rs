//! The condition for trusting proxies.

use model::ClusterLabels;
use store::View;

use crate::{Error, ErrorKind};

/// Refuses the first trusted proxies of a cluster in which some nodes would ignore them.
pub(crate) fn check(view: &View, current: &ClusterLabels, next: &ClusterLabels) -> Result<(), Error> {
    let required = label::TRUSTED_PROXIES.since;
    let older = view.nodes().filter(|node| node.format_version().is_some_and(|version| version < required));
    let older: Vec<String> = older.map(|node| node.name()).collect();
    let [had_any, has_any] = [current, next].map(|labels| !labels.extensions().trusted_proxies.is_empty());
    if had_any || !has_any || older.is_empty() {
        return Ok(());
    }
    let text = format!(
        "--trusted-proxies requires format version {required} on all nodes: upgrade Drover on {}",
        older.join(", ")
    );
    Err(Error::new(ErrorKind::FailedPrecondition, text))
}

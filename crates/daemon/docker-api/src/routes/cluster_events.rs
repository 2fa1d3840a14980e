//! Events of the cluster's objects. A host that is not a manager has none.

use std::sync::Arc;

use engine_json as json;
use futures_util::Stream;
use futures_util::stream;

use crate::backend::Backend;

/// Returns the known events since a time, and the stream of those that follow.
pub(super) fn subscribe(
    backend: &dyn Backend,
    since: Option<json::Time>,
) -> (Vec<Arc<json::Event>>, impl Stream<Item = Arc<json::Event>> + use<>) {
    let (log, now) = (backend.cluster_events(), json::Time::now().into());
    if let Some(control) = backend.control() {
        // Changes that the client made before this request are past events, even if they are not recorded yet.
        log.advance_to(&control.view(), now);
    }
    let (past, subscription) = log.subscribe(since.map(Into::into), now);
    let following = stream::unfold(subscription, |mut subscription| async move {
        Some((subscription.next().await?, subscription))
    });
    (past, following)
}

//! Events of this host.

use engine_json::Time;
use futures_util::stream::{self, StreamExt};

use crate::backend::EventStream;

/// The events of this host's containers, images, networks and volumes.
pub trait EventSource: Send + Sync + 'static {
    /// Streams events: known past ones since a time, which are available at once, and then new ones.
    fn events(&self, since: Option<Time>) -> EventStream;
}

impl EventSource for engine::Engine {
    fn events(&self, since: Option<Time>) -> EventStream {
        let receiver = engine::Engine::events(self).subscribe(since);
        stream::unfold(receiver, |mut receiver| async move {
            let event = receiver.next().await?;
            Some((event, receiver))
        })
        .boxed()
    }
}

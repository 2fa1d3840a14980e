//! Events about the networks and volumes that a container starts or stops using.

use volume::DRIVER;

use crate::Engine;
use crate::events::{Action, EventSubject};
use crate::network_service::ContainerNetwork;
use crate::record::Record;

/// Whether a run has started or ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunEvent {
    Started,
    Exited,
}

impl Engine {
    /// Publishes the events about the networks and volumes of a run.
    pub(crate) fn publish_usage_events(&self, record: &Record, run: RunEvent) {
        let networks = self
            .network_service()
            .connected_networks(record)
            .iter()
            .map(ContainerNetwork::event_subject)
            .collect();
        for (subject, action, attributes) in usage_events(record, networks, run) {
            self.inner.events.publish(
                subject.with_attributes(attributes),
                action,
                [("container", record.id.to_string())],
            );
        }
    }
}

type Attributes = Vec<(&'static str, String)>;

fn usage_events(
    record: &Record,
    networks: Vec<EventSubject>,
    run: RunEvent,
) -> Vec<(EventSubject, Action, Attributes)> {
    let action = match run {
        RunEvent::Started => Action::Connect,
        RunEvent::Exited => Action::Disconnect,
    };
    let mut events: Vec<_> =
        networks.into_iter().map(|network| (network, action.clone(), Vec::new())).collect();
    for mount in &record.mounts {
        let Some(name) = mount.volume_name() else { continue };
        let (action, attributes) = match run {
            RunEvent::Started => {
                let attributes = vec![
                    ("destination", mount.target.clone()),
                    ("read/write", (!mount.read_only).to_string()),
                    ("propagation", String::new()),
                ];
                (Action::Mount, attributes)
            }
            RunEvent::Exited => (Action::Unmount, Vec::new()),
        };
        events.push((EventSubject::volume(name, DRIVER), action, attributes));
    }
    events
}

//! Events about containers, images, volumes and networks, in Docker's format (`docker events`).

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use container_config::health;
use engine_json::{Actor, Event, Labels, Time};
use tokio::sync::broadcast;

/// The number of past events to keep, as in Docker.
const HISTORY_MAX: usize = 256;
/// The capacity of the broadcast channel. Receivers that fall further behind lose events.
const CHANNEL_CAPACITY: usize = 1024;

/// Publishes events and keeps the latest ones. Clones share the same state.
#[derive(Clone)]
pub struct Events {
    shared: Arc<Shared>,
}

struct Shared {
    /// Locked while an event is sent, so that a new receiver gets each event exactly once: from the history or from
    /// the channel.
    history: Mutex<VecDeque<Event>>,
    live: broadcast::Sender<Event>,
}

impl Default for Events {
    fn default() -> Events {
        let (live, _) = broadcast::channel(CHANNEL_CAPACITY);
        Events { shared: Arc::new(Shared { history: Mutex::default(), live }) }
    }
}

impl Events {
    /// Publishes an event about `subject`, with additional attributes.
    pub fn publish<const N: usize>(
        &self,
        subject: EventSubject,
        action: Action,
        extra_attributes: [(&str, String); N],
    ) {
        let EventSubject { kind, id, mut attributes } = subject;
        attributes.extend(extra_attributes.map(|(name, value)| (name.to_owned(), value)));
        let action = action.to_string();
        let from = match kind {
            ObjectKind::Container => attributes.get("image").cloned().unwrap_or_default(),
            ObjectKind::Image | ObjectKind::Volume | ObjectKind::Network => String::new(),
        };
        let has_old_names = matches!(kind, ObjectKind::Container | ObjectKind::Image);
        let mut event = Event {
            status: if has_old_names { action.clone() } else { String::new() },
            id: if has_old_names { id.clone() } else { String::new() },
            from,
            kind: kind.as_str().to_owned(),
            action,
            actor: Actor { id, attributes },
            scope: "local".to_owned(),
            ..Event::default()
        };
        let mut history = self.lock_history();
        // Determined under the lock, so that timestamps strictly increase even if the clock is set back.
        let latest = history.back().map_or(0, |event| event.time_nano);
        event.time_nano = Time::now().nanoseconds().max(latest + 1);
        event.time = event.time_nano.div_euclid(1_000_000_000);
        if history.len() == HISTORY_MAX {
            history.pop_front();
        }
        history.push_back(event.clone());
        // Fails if there are no receivers.
        let _ = self.shared.live.send(event);
    }

    /// Subscribes to events: from `since` on, as far as they are kept, or only to new ones.
    pub fn subscribe(&self, since: Option<Time>) -> EventReceiver {
        let history = self.lock_history();
        let live = self.shared.live.subscribe();
        let backlog = match since {
            None => VecDeque::new(),
            Some(since) => {
                history.iter().filter(|event| event.time_nano >= since.nanoseconds()).cloned().collect()
            }
        };
        EventReceiver { backlog, live }
    }

    fn lock_history(&self) -> MutexGuard<'_, VecDeque<Event>> {
        self.shared.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A subscription to events.
pub struct EventReceiver {
    backlog: VecDeque<Event>,
    live: broadcast::Receiver<Event>,
}

impl EventReceiver {
    /// Returns the next event, or `None` after the last [`Events`] was dropped. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Event> {
        if let Some(event) = self.backlog.pop_front() {
            return Some(event);
        }
        loop {
            match self.live.recv().await {
                Ok(event) => return Some(event),
                Err(broadcast::error::RecvError::Lagged(missed)) => {
                    tracing::warn!(missed, "an event receiver lagged behind and missed events");
                }
                Err(broadcast::error::RecvError::Closed) => return None,
            }
        }
    }

    /// Returns the next event if there is one already.
    pub fn try_next(&mut self) -> Option<Event> {
        if let Some(event) = self.backlog.pop_front() {
            return Some(event);
        }
        loop {
            match self.live.try_recv() {
                Ok(event) => return Some(event),
                Err(broadcast::error::TryRecvError::Lagged(_)) => {}
                Err(broadcast::error::TryRecvError::Empty | broadcast::error::TryRecvError::Closed) => {
                    return None;
                }
            }
        }
    }
}

/// The object of an event (Docker's `Actor`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventSubject {
    kind: ObjectKind,
    id: String,
    attributes: Labels,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
enum ObjectKind {
    Container,
    Image,
    Volume,
    Network,
}

impl ObjectKind {
    fn as_str(self) -> &'static str {
        self.into()
    }
}

impl EventSubject {
    /// Returns a container as subject. `name` has no leading slash, and `image` is the reference given by the user.
    pub fn container(id: &str, name: &str, image: &str, labels: &Labels) -> EventSubject {
        let mut attributes = labels.clone();
        if !image.is_empty() {
            attributes.insert("image".to_owned(), image.to_owned());
        }
        attributes.insert("name".to_owned(), name.to_owned());
        EventSubject { kind: ObjectKind::Container, id: id.to_owned(), attributes }
    }

    /// Returns an image as subject. `name` is the reference that the event is about, or the ID of an image without
    /// one.
    pub fn image(id: &str, name: &str, labels: &Labels) -> EventSubject {
        let mut attributes = labels.clone();
        attributes.insert("name".to_owned(), name.to_owned());
        EventSubject { kind: ObjectKind::Image, id: id.to_owned(), attributes }
    }

    pub fn volume(name: &str, driver: &str) -> EventSubject {
        let attributes = [("driver".to_owned(), driver.to_owned())].into();
        EventSubject { kind: ObjectKind::Volume, id: name.to_owned(), attributes }
    }

    /// Returns a network as subject, with its driver, such as `bridge`.
    pub fn network(id: &str, name: &str, driver: &str) -> EventSubject {
        let attributes =
            [("name".to_owned(), name.to_owned()), ("type".to_owned(), driver.to_owned())].into();
        EventSubject { kind: ObjectKind::Network, id: id.to_owned(), attributes }
    }

    /// Adds attributes.
    pub(crate) fn with_attributes(mut self, extra_attributes: Vec<(&str, String)>) -> EventSubject {
        self.attributes.extend(extra_attributes.into_iter().map(|(name, value)| (name.to_owned(), value)));
        self
    }

    /// Returns the subject of a prune event, which stands for all objects of a kind.
    pub fn pruned(objects: PrunedObjects) -> EventSubject {
        let kind = match objects {
            PrunedObjects::Containers => ObjectKind::Container,
            PrunedObjects::Images => ObjectKind::Image,
            PrunedObjects::Volumes => ObjectKind::Volume,
            PrunedObjects::Networks => ObjectKind::Network,
        };
        EventSubject { kind, id: String::new(), attributes: Labels::new() }
    }
}

/// The kind of pruned objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrunedObjects {
    Containers,
    Images,
    Volumes,
    Networks,
}

/// The action of an event. [`Display`](fmt::Display) formats it as in Docker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each is Docker's word for itself")]
pub enum Action {
    ArchivePath,
    Attach,
    Commit,
    Connect,
    Copy,
    Create,
    Delete,
    Destroy,
    Detach,
    Die,
    Disconnect,
    /// The command line.
    ExecCreate(String),
    ExecDetach,
    ExecDie,
    /// The command line.
    ExecStart(String),
    Export,
    ExtractToDir,
    HealthStatus(health::Status),
    Import,
    Kill,
    Load,
    Mount,
    Oom,
    Pause,
    Prune,
    Pull,
    Push,
    Rename,
    Resize,
    Restart,
    Save,
    Start,
    Stop,
    Tag,
    Top,
    Unmount,
    Unpause,
    Untag,
    Update,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Action::ArchivePath => "archive-path",
            Action::Attach => "attach",
            Action::Commit => "commit",
            Action::Connect => "connect",
            Action::Copy => "copy",
            Action::Create => "create",
            Action::Delete => "delete",
            Action::Destroy => "destroy",
            Action::Detach => "detach",
            Action::Die => "die",
            Action::Disconnect => "disconnect",
            Action::ExecCreate(command) => return write!(f, "exec_create: {command}"),
            Action::ExecDetach => "exec_detach",
            Action::ExecDie => "exec_die",
            Action::ExecStart(command) => return write!(f, "exec_start: {command}"),
            Action::Export => "export",
            Action::ExtractToDir => "extract-to-dir",
            Action::HealthStatus(status) => return write!(f, "health_status: {}", status.as_str()),
            Action::Import => "import",
            Action::Kill => "kill",
            Action::Load => "load",
            Action::Mount => "mount",
            Action::Oom => "oom",
            Action::Pause => "pause",
            Action::Prune => "prune",
            Action::Pull => "pull",
            Action::Push => "push",
            Action::Rename => "rename",
            Action::Resize => "resize",
            Action::Restart => "restart",
            Action::Save => "save",
            Action::Start => "start",
            Action::Stop => "stop",
            Action::Tag => "tag",
            Action::Top => "top",
            Action::Unmount => "unmount",
            Action::Unpause => "unpause",
            Action::Untag => "untag",
            Action::Update => "update",
        };
        f.write_str(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn web() -> EventSubject {
        EventSubject::container("c1", "web", "nginx", &[("tier".to_owned(), "front".to_owned())].into())
    }

    fn actions(receiver: &mut EventReceiver) -> Vec<String> {
        std::iter::from_fn(|| receiver.try_next()).map(|event| event.action).collect()
    }

    #[test]
    fn container_event_attributes_match_docker() {
        let events = Events::default();
        let mut receiver = events.subscribe(None);

        events.publish(web(), Action::Die, [("exitCode", "3".to_owned())]);

        let event = receiver.try_next().unwrap();
        assert_eq!((&*event.status, &*event.id, &*event.from), ("die", "c1", "nginx"));
        assert_eq!((&*event.kind, &*event.action, &*event.scope), ("container", "die", "local"));
        let attributes: Vec<_> = event.actor.attributes.iter().map(|(k, v)| format!("{k}={v}")).collect();
        assert_eq!(attributes, ["exitCode=3", "image=nginx", "name=web", "tier=front"]);
        assert_eq!(event.time, event.time_nano / 1_000_000_000);
    }

    #[test]
    fn volume_and_network_events_have_no_legacy_fields() {
        let events = Events::default();
        let mut receiver = events.subscribe(None);

        events.publish(EventSubject::volume("data", "local"), Action::Create, []);
        events.publish(
            EventSubject::network("n1", "web", "bridge"),
            Action::Connect,
            [("container", "c1".to_owned())],
        );

        let [volume, network] = [(); 2].map(|()| receiver.try_next().unwrap());
        assert_eq!((&*volume.status, &*volume.id, &*volume.actor.id), ("", "", "data"));
        assert_eq!((&*network.kind, &*network.actor.attributes["container"]), ("network", "c1"));
    }

    #[test]
    fn past_and_live_events_have_no_overlap_or_gap() {
        let events = Events::default();
        events.publish(web(), Action::Create, []);
        events.publish(web(), Action::Start, []);
        let second = events.lock_history()[1].time_nano;

        let mut from_start = events.subscribe(Some(Time::default()));
        let mut from_second = events.subscribe(Some(Time::from_nanoseconds(second)));
        let mut only_new = events.subscribe(None);
        events.publish(web(), Action::HealthStatus(health::Status::Healthy), []);

        assert_eq!(actions(&mut from_start), ["create", "start", "health_status: healthy"]);
        assert_eq!(actions(&mut from_second), ["start", "health_status: healthy"]);
        assert_eq!(actions(&mut only_new), ["health_status: healthy"]);
    }

    #[test]
    fn last_256_events_are_kept_in_time_order() {
        let events = Events::default();
        for _ in 0..300 {
            events.publish(web(), Action::Top, []);
        }

        let history = events.lock_history();

        assert_eq!(history.len(), HISTORY_MAX);
        assert!(history.iter().zip(history.iter().skip(1)).all(|(a, b)| a.time_nano < b.time_nano));
    }
}

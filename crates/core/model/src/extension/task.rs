//! The extensions of a service that nodes read from the templates of its tasks.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Extensions, ParsedLabels, Reader, fencing};
use crate::{AnonymousVolumes, LabelError, Risk, ServiceLabels};

/// Long enough for most requests, and short enough to wait for.
const DRAIN_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// Bounds the time for which an endless stream keeps a replica that the autoscaler has removed.
const EXTENDED_DRAIN_TIMEOUT: &str = "1h";
/// Short, because the service takes no new connections during this wait.
const DRAIN_IDLE_TIMEOUT_DEFAULT: Duration = Duration::from_millis(200);

/// The copy of a service's labels in a task template.
pub type TemplateLabels = ParsedLabels<TaskExtensions>;

/// The extensions whose change updates or replaces tasks. Templates offer no others, since those would be outdated.
#[derive(Debug, PartialEq, Eq)]
pub struct TaskExtensions {
    /// The longest time that a stopping task gets to finish its open connections and requests. Zero stops it as soon as
    /// it receives no new ones.
    pub drain_timeout: Duration,
    /// The time without data after which a connection does not delay the stop of the only replica.
    pub drain_idle_timeout: Duration,
    /// The time without a manager after which a node stops the task, if it does.
    pub fencing_timeout: Option<Duration>,
    pub anonymous_volumes: AnonymousVolumes,
    /// Set for a sidecar that may write beside the server of an exclusive directory.
    pub accepts_two_writers: bool,
}

impl Extensions for TaskExtensions {
    const OBJECT: label::Object = label::Object::Service;

    fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            drain_timeout: reader
                .value(&label::DRAIN_TIMEOUT, label::value::duration)
                .unwrap_or(DRAIN_TIMEOUT_DEFAULT),
            drain_idle_timeout: reader
                .value(&label::DRAIN_IDLE_TIMEOUT, label::value::duration)
                .unwrap_or(DRAIN_IDLE_TIMEOUT_DEFAULT),
            fencing_timeout: reader.parse(&label::FENCING_TIMEOUT, fencing::parse),
            anonymous_volumes: reader
                .value(&label::ANONYMOUS_VOLUMES, AnonymousVolumes::parse)
                .unwrap_or_default(),
            accepts_two_writers: accepted_risks(reader)
                .is_some_and(|risks| risks.contains(&Risk::TwoWriters)),
        }
    }
}

pub(super) fn accepted_risks(reader: &mut Reader<'_>) -> Option<BTreeSet<Risk>> {
    reader.parse(&label::ACCEPT_RISKS, |text| {
        Risk::parse_list(text).map_err(|reason| LabelError::Risks { reason })
    })
}

impl TemplateLabels {
    /// Returns `true` if the user has set a drain timeout.
    pub fn has_drain_timeout(&self) -> bool {
        label::DRAIN_TIMEOUT.text_in(self).is_some()
    }

    /// Returns these labels with the timeout of an [extended drain](crate::Task::has_extended_drain), or `None` if the user
    /// has set a drain timeout.
    pub fn with_extended_drain(&self) -> Option<Self> {
        let mut labels = self.clone();
        labels.insert(label::DRAIN_TIMEOUT.name.to_owned(), EXTENDED_DRAIN_TIMEOUT.to_owned());
        (!self.has_drain_timeout()).then_some(labels)
    }

    /// Returns these labels with that of a slot volume, or `None` if they have a setting for anonymous volumes.
    pub fn with_slot_volume(&self) -> Option<Self> {
        (self.extensions().anonymous_volumes == AnonymousVolumes::Task).then(|| {
            let mut labels = self.clone();
            labels.insert(label::ANONYMOUS_VOLUMES.name.to_owned(), "slot".to_owned());
            labels
        })
    }

    /// Returns these labels with the service's values of those that update tasks, or `None` if they have them already.
    pub fn updated_from(&self, service: &ServiceLabels) -> Option<Self> {
        let updating = label::CATALOGUE.iter().filter(|label| label.change == label::Change::UpdatesTasks);
        let mut updated = None;
        for label in updating.filter(|label| label.text_in(self) != label.text_in(service)) {
            let labels = updated.get_or_insert_with(|| self.to_map());
            match label.text_in(service) {
                Some(text) => labels.insert(label.name.to_owned(), text.to_owned()),
                None => labels.remove(label.name),
            };
        }
        updated.map(Self::from)
    }
}

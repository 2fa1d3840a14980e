//! The extensions of a service that nodes read from the templates of its tasks.

use std::time::Duration;

use super::{Extensions, ParsedLabels, Reader, fencing};

/// Long enough for most requests, and short enough to wait for.
const DRAIN_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The copy of a service's labels in a task template.
pub type TemplateLabels = ParsedLabels<TaskExtensions>;

/// The extensions whose change updates or replaces tasks. Templates offer no others, since those would be outdated.
#[derive(Debug, PartialEq, Eq)]
pub struct TaskExtensions {
    /// The longest time that a stopping task gets to finish its open connections and requests. Zero stops it as soon as
    /// it receives no new ones.
    pub drain_timeout: Duration,
    /// The time without a manager after which a node stops the task, if it does.
    pub fencing_timeout: Option<Duration>,
}

impl Extensions for TaskExtensions {
    const OBJECT: label::Object = label::Object::Service;

    fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            drain_timeout: reader
                .value(&label::DRAIN_TIMEOUT, label::value::duration)
                .unwrap_or(DRAIN_TIMEOUT_DEFAULT),
            fencing_timeout: reader.parse(&label::FENCING_TIMEOUT, fencing::parse),
        }
    }
}

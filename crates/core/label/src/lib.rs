//! The catalogue of the `drover.*` labels, in which the features are stored that Docker's API has no fields for.
//!
//! * [`CATALOGUE`] has a [`Label`] for each, and [`find`] returns that of a name.
//! * [`value`]: the types of values.
//! * [`warnings`] describes the labels that are unknown, or on the wrong object.
//!
//! It does not interpret labels: `model` and `route` parse them into the types that all other crates use.

/// Defines a constant for each label, so that none can be missing from the list.
macro_rules! catalogue {
    ($($constant:ident = $label:expr;)*) => {
        $(pub const $constant: Label = $label;)*
        /// All labels.
        pub static CATALOGUE: &[Label] = &[$($constant),*];
    };
}

/// Defines the label `drover.route.OPTION`, whose compose key has the same name.
macro_rules! route_option {
    ($option:literal, $since:ident, $value:expr, $example:literal, $summary:literal) => {
        Label {
            name: concat!("drover.route.", $option),
            object: Object::Service,
            value: $value,
            since: FormatVersion::$since,
            change: Change::Immediate,
            flag: None,
            compose_key: Some(concat!("routes.", $option)),
            example: $example,
            summary: $summary,
        }
    };
}

/// Defines a label of services that a flag and a key below `deploy` set, and that replaces no task.
macro_rules! deploy_setting {
    ($name:literal, $flag:literal, $since:ident, $key:literal, $value:expr, $example:literal, $summary:literal) => {
        Label {
            name: $name,
            object: Object::Service,
            value: $value,
            since: FormatVersion::$since,
            change: Change::Immediate,
            flag: Some($flag),
            compose_key: Some(concat!("deploy.", $key)),
            example: $example,
            summary: $summary,
        }
    };
}

/// Defines the label `drover.backup.OPTION`, whose key below `deploy.backup` has the same name.
macro_rules! backup_option {
    ($option:literal, $since:ident, $value:expr, $example:literal, $summary:literal) => {
        Label {
            name: concat!("drover.backup.", $option),
            object: Object::Service,
            value: $value,
            since: FormatVersion::$since,
            change: Change::Immediate,
            flag: None,
            compose_key: Some(concat!("deploy.backup.", $option)),
            example: $example,
            summary: $summary,
        }
    };
}

/// Defines a label of the cluster that a flag of `swarm update` sets.
macro_rules! cluster_setting {
    ($name:literal, $flag:literal, $since:ident, $value:expr, $example:literal, $summary:literal) => {
        Label {
            name: $name,
            object: Object::Cluster,
            value: $value,
            since: FormatVersion::$since,
            change: Change::Immediate,
            flag: Some($flag),
            compose_key: None,
            example: $example,
            summary: $summary,
        }
    };
}

/// Defines a label that only Drover sets.
macro_rules! set_by_drover {
    ($name:literal, $object:ident, $since:ident, $value:expr, $example:literal, $summary:literal) => {
        Label {
            name: $name,
            object: Object::$object,
            value: $value,
            since: FormatVersion::$since,
            change: Change::SetByDrover,
            flag: None,
            compose_key: None,
            example: $example,
            summary: $summary,
        }
    };
}

mod catalogue;
mod name;
pub mod value;
mod warning;

use std::collections::BTreeMap;

use format_version::FormatVersion;

pub use catalogue::*;
pub use name::{
    Group, NAMED_ROUTE_PREFIX, find, of_option_set, reserved, split_backup, split_option_set, split_port,
    split_route,
};
pub use value::Type;
pub use warning::{Suggestion, Warning, probable_mistakes, warnings};

type Labels = BTreeMap<String, String>;

/// The label of the cluster that holds its active format. It has no prefix `drover.`, because managers of format version 4
/// have to keep it, and their clients advise to remove unknown labels with that prefix.
pub const HOLD_FORMAT: &str = "drover-hold-format";

/// The settings of format 6 that every cluster has now. Their labels stay while a cluster can go back to that format.
pub const REMOVED_SETTINGS: [&str; 2] = ["drover.check_requests", "drover.refuse_risks"];

/// Returns `true` if a label of format 6 has no effect any more. Stored objects may still have it.
pub fn is_removed(label: &str) -> bool {
    REMOVED_SETTINGS.contains(&label) || label == "drover.project.fallbacks"
}

/// Returns `true` if a label of the cluster stores a setting, of this release or another.
pub fn is_setting(label: &str) -> bool {
    label.starts_with(name::PREFIX) || label == HOLD_FORMAT
}

/// The labels that have an effect only together with a schedule.
pub const SCHEDULE_OPTIONS: [&Label; 7] = [
    &SCHEDULE_TIMEZONE,
    &SCHEDULE_OVERLAP,
    &SCHEDULE_DEADLINE,
    &SCHEDULE_TIMEOUT,
    &SCHEDULE_PAUSED,
    &SCHEDULE_MANUAL,
    &SCHEDULE_MISSED_FIRES,
];

/// The label with the flag of `service update` that has paused a schedule. It has no prefix `drover.`, so that managers
/// of every format version store it.
pub const PAUSE_ORIGIN: &str = "drover-paused-by";

/// The labels of a backup policy.
pub const BACKUP_OPTIONS: [&Label; 7] = [
    &BACKUP_ENABLED,
    &BACKUP_SCHEDULE,
    &BACKUP_KEEP,
    &BACKUP_MAX_PAUSE,
    &BACKUP_MODE,
    &BACKUP_COMMAND,
    &BACKUP_RESTORE_COMMAND,
];

/// An entry of the catalogue.
#[derive(Debug, PartialEq, Eq)]
pub struct Label {
    /// `PORT` in it stands for a port of the containers.
    pub name: &'static str,
    pub object: Object,
    pub value: Type,
    /// The first format version of which all releases know the label.
    pub since: FormatVersion,
    pub change: Change,
    /// The flag of `service create` or `swarm update` that sets it.
    pub flag: Option<&'static str>,
    /// The key of a service in a compose file that sets it.
    pub compose_key: Option<&'static str>,
    /// A valid value other than the default.
    pub example: &'static str,
    /// The description in `docs/reference/labels.md`.
    pub summary: &'static str,
}

/// A kind of object with labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Object {
    Service,
    /// The containers of a service.
    Container,
    Cluster,
    /// A secret or a config.
    Secret,
    /// An item in a list of all nodes' objects. Its label is not stored.
    ListItem,
    /// An object of any kind that takes part in an import from Docker Swarm.
    Imported,
    StandaloneContainer,
    Network,
    Node,
    Volume,
}

/// The way in which a change of a label takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// The label is read from the current object.
    Immediate,
    /// Nodes read the label from task templates, in all of which it is updated.
    UpdatesTasks,
    ReplacesTasks,
    /// Users do not change the label.
    SetByDrover,
}

impl Label {
    /// Returns the text of this label. It is for the crates that parse or edit labels.
    pub fn text_in<'l>(&self, labels: &'l Labels) -> Option<&'l str> {
        labels.get(self.name).map(String::as_str)
    }

    /// Returns `true` if a change between these values replaces tasks. `None` stands for an absent label.
    pub fn replaces_tasks(&self, from: Option<&str>, to: Option<&str>) -> bool {
        let is_same = from.zip(to).map_or(from == to, |(from, to)| self.value.is_same(from, to));
        self.change == Change::ReplacesTasks && !is_same
    }
}

/// Returns the name of the secret or config of which the one with these labels is a later version.
pub fn version_of(labels: &Labels) -> Option<&str> {
    VERSION_OF.text_in(labels)
}

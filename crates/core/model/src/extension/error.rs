//! The errors in single labels.

use label::{Group, Label, Object, Suggestion};

use super::definitions::{NAME_BYTES_MAX, SETS_BYTES_MAX};
use crate::{Condition, DeviceError, Invalid};

/// An error in a `drover.*` label.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LabelError {
    /// The text does not have the type that the catalogue states.
    #[error("{}: use {}", subject(label, name, text), label.value.describe())]
    Value { label: &'static Label, name: String, text: String },
    #[error("{}: {reason}", subject(label, label.name, text))]
    Range { label: &'static Label, text: String, reason: &'static str },
    #[error("invalid value {text:?} of the label {name}: use {}, or 0 for no limit", label::Type::Duration.describe())]
    PortTimeout { name: String, text: String },
    #[error("invalid value {text:?} of the label {}: use 5s to 24h", label::FENCING_TIMEOUT.name)]
    FencingTimeout { text: String },
    #[error(
        "invalid value {text:?} of the label {}: use names of services with commas between them, each alone or with \
         one of {}, such as db:service_healthy",
        label::DEPENDS_ON.name,
        Condition::ALL.map(Condition::as_str).join(", ")
    )]
    Dependencies { text: String },
    #[error("invalid value of the container label {}: {reason}", label::DEVICES.name)]
    Device { reason: DeviceError },
    #[error("invalid label {}: {reason}", label::ACCEPT_RISKS.name)]
    Risks { reason: Invalid },
    #[error("invalid label {name}: {reason}")]
    Backup { name: String, reason: Invalid },
    #[error(
        "port {target} cannot have both app_protocol=http and proxy_protocol: HTTP carries the client's address in a \
         header of its own"
    )]
    TwoProtocols { target: u16 },
    #[error(
        "unknown label {name}: ports have drover.port.PORT.NAME with the names {}{}",
        Group::Port.option_list(),
        Suggestion::for_name(name)
    )]
    UnknownPortOption { name: String },
    #[error("invalid label {name}: the settings are {}{}", Group::Acme.option_list(), Suggestion::for_name(name))]
    UnknownAcmeSetting { name: String },
    #[error("invalid label {name}: {reason}")]
    Schedule { name: &'static str, reason: crate::schedule::Error },
    #[error("invalid option {} of the set {name}: {}", error.label, error.reason)]
    OptionSet { name: String, error: Box<route::Error> },
    #[error(
        "invalid name {name:?} of an option set: use up to {NAME_BYTES_MAX} lower-case letters, digits, - and _"
    )]
    OptionSetName { name: String },
    #[error("all option sets together can have {} KiB: remove some", SETS_BYTES_MAX >> 10)]
    OptionSetsTooLarge,
    #[error("invalid label {name}: use {expected}")]
    Cronjob { name: &'static str, expected: &'static str },
}

impl LabelError {
    pub(super) fn range(label: &'static Label, text: &str, reason: &'static str) -> Self {
        Self::Range { label, text: text.to_owned(), reason }
    }

    pub(crate) fn value(label: &'static Label, name: &str, text: &str) -> Self {
        Self::Value { label, name: name.to_owned(), text: text.to_owned() }
    }
}

fn subject(label: &Label, name: &str, text: &str) -> String {
    // The text may be a private key that was given instead of a certificate.
    if label.object == Object::Cluster {
        return format!("invalid label {name}");
    }
    let kind = if label.object == Object::Container { "container label" } else { "label" };
    format!("invalid value {text:?} of the {kind} {name}")
}

impl From<LabelError> for Invalid {
    fn from(error: LabelError) -> Self {
        Self(error.to_string())
    }
}

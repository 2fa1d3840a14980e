//! Start dependencies between services, stored in a label.

use crate::{Invalid, LabelError};

/// A service that must reach a condition before another one first starts, or is updated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dependency {
    /// The name of the required service.
    pub service: String,
    pub condition: Condition,
}

/// The state that a required service must reach, named as in compose files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// At least one task was started.
    Started,
    /// At least one task runs and, if it has a health check, is healthy.
    Healthy,
    /// All tasks exited with 0.
    Completed,
}

impl Condition {
    /// All conditions, from the weakest to the strongest.
    pub const ALL: [Self; 3] = [Self::Started, Self::Healthy, Self::Completed];

    /// Returns the name used in compose files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Started => "service_started",
            Self::Healthy => "service_healthy",
            Self::Completed => "service_completed_successfully",
        }
    }
}

/// Validates the dependencies of the service with this name.
pub(crate) fn validate(name: &str, needed: &[Dependency]) -> Result<(), Invalid> {
    match needed.iter().any(|needed| needed.service.eq_ignore_ascii_case(name)) {
        true => Err(Invalid::because(format!(
            "service {name} would wait for itself: take it out of its label {}",
            label::DEPENDS_ON.name
        ))),
        false => Ok(()),
    }
}

/// Parses a list such as `shop_db:service_healthy,shop_cache`.
pub(super) fn parse(text: &str) -> Result<Vec<Dependency>, LabelError> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    items
        .map(|item| {
            let (service, condition_name) =
                item.split_once(':').unwrap_or((item, Condition::Started.as_str()));
            let condition =
                Condition::ALL.into_iter().find(|condition| condition.as_str() == condition_name)?;
            crate::check_name(service).ok()?;
            Some(Dependency { service: service.to_owned(), condition })
        })
        .collect::<Option<_>>()
        .ok_or_else(|| LabelError::Dependencies { text: text.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependency_label_lists_services_and_conditions() {
        let cases = [
            ("db", "db Started"),
            ("db:service_healthy, cache", "db Healthy|cache Started"),
            ("m:service_completed_successfully,", "m Completed"),
            ("", ""),
            ("db:healthy", "refused"),
            ("db:", "refused"),
            (":service_healthy", "refused"),
            ("a b", "refused"),
            ("cache,web", "refused"),
        ];

        for (value, expected) in cases {
            let parsed = parse(value).ok().filter(|needed| validate("web", needed).is_ok());

            let format_dependency =
                |needed: &Dependency| format!("{} {:?}", needed.service, needed.condition);
            let found = match parsed {
                Some(needed) => needed.iter().map(format_dependency).collect::<Vec<_>>().join("|"),
                None => "refused".into(),
            };
            assert_eq!(found, expected, "{value:?}");
        }
    }
}

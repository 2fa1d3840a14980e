//! Start dependencies between services, stored in a label.

use crate::{Invalid, Labels};

/// The label with the dependencies, such as `shop_db:service_healthy,shop_cache`.
pub const DEPENDS_ON_LABEL: &str = "drover.depends_on";

/// A service that must reach a condition before another one first starts.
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

/// Returns the dependencies of a service with these labels.
pub fn dependencies(labels: &Labels) -> Vec<Dependency> {
    // `control` refuses values that do not parse.
    labels.get(DEPENDS_ON_LABEL).and_then(|value| parse(value)).unwrap_or_default()
}

/// Validates the label of a service with this name.
pub(crate) fn validate(name: &str, labels: &Labels) -> Result<(), Invalid> {
    let Some(value) = labels.get(DEPENDS_ON_LABEL) else { return Ok(()) };
    let Some(needed) = parse(value) else {
        return Err(Invalid::because(format!(
            "invalid value {value:?} of the label {DEPENDS_ON_LABEL}: use names of services with commas between them, \
             each alone or with one of {}, such as db:service_healthy",
            Condition::ALL.map(Condition::as_str).join(", ")
        )));
    };
    match needed.iter().any(|needed| needed.service.eq_ignore_ascii_case(name)) {
        true => Err(Invalid::because(format!(
            "service {name} would wait for itself: take it out of its label {DEPENDS_ON_LABEL}"
        ))),
        false => Ok(()),
    }
}

fn parse(text: &str) -> Option<Vec<Dependency>> {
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
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_label_names_services_and_how_far_they_must_be() {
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
            let labels: Labels = [(DEPENDS_ON_LABEL.to_owned(), value.to_owned())].into();

            let format_dependency =
                |needed: &Dependency| format!("{} {:?}", needed.service, needed.condition);
            let found = match validate("web", &labels) {
                Ok(()) => dependencies(&labels).iter().map(format_dependency).collect::<Vec<_>>().join("|"),
                Err(_) => "refused".into(),
            };
            assert_eq!(found, expected, "{value:?}");
        }
        assert_eq!(dependencies(&Labels::new()), []);
    }
}

//! What the user has to know about an object before it is imported.

use std::fmt::{self, Display};

use engine_json::ApiVersion;
use engine_json::ignored_fields::{Handling, RequestBody};
use serde_json::Value;

use crate::Risk;

/// A statement about one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub level: Level,
    /// The kind and the name of the object, such as `service shop_web`.
    pub object: String,
    pub message: String,
}

/// The consequence of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// The object cannot be imported, nor can a group that needs it.
    Refused,
    /// The group is switched only if the user accepts this risk.
    Risk(Risk),
    Warning,
    /// A setting has no effect in Drover.
    Ignored,
    /// A setting has another value in Drover.
    Changed,
    Hint,
}

impl Level {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Risk(_) => "risk",
            Self::Warning => "warning",
            Self::Ignored => "ignored",
            Self::Changed => "changed",
            Self::Hint => "hint",
        }
    }
}

impl Finding {
    pub fn risk(&self) -> Option<Risk> {
        if let Level::Risk(risk) = self.level { Some(risk) } else { None }
    }
}

impl Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(risk) = self.risk() {
            write!(formatter, "[{}] ", risk.as_str())?;
        }
        write!(formatter, "{}: {}", format::escape::line(&self.object), format::escape::line(&self.message))
    }
}

/// The findings about one object.
#[derive(Clone, Default)]
pub(crate) struct Findings {
    object: String,
    pub list: Vec<Finding>,
}

impl Findings {
    pub fn about(kind: &str, name: &str) -> Self {
        Self { object: format!("{kind} {name}"), list: Vec::new() }
    }

    /// Starts with the fields of an object that the reader does not know.
    pub fn with_unknown_fields(kind: &str, object: &crate::swarm_state::Object) -> Self {
        let mut findings = Self::about(kind, object.name());
        for field in &object.unknown {
            findings.add(Level::Ignored, &format!("{field} is unknown to this version of Drover"));
        }
        findings
    }

    pub fn add(&mut self, level: Level, message: &str) {
        // Some messages of a manager begin with their object.
        let message = message.strip_prefix(&format!("{}: ", self.object)).unwrap_or(message);
        let finding = Finding { level, object: self.object.clone(), message: message.replace('\n', " ") };
        if !self.list.contains(&finding) {
            self.list.push(finding);
        }
    }

    pub fn is_refused(&self) -> bool {
        self.list.iter().any(|finding| finding.level == Level::Refused)
    }

    /// Turns an error into a refusal.
    pub fn ok_or_refuse<T>(&mut self, result: Result<T, impl Display>) -> Option<T> {
        result.map_err(|error| self.add(Level::Refused, &error.to_string())).ok()
    }

    /// Decodes a request as the API does, and adds the fields that the API would ignore.
    pub fn decode<T: RequestBody + Default>(&mut self, body: &Value) -> Option<T> {
        let decoded: T = self.ok_or_refuse(engine_json::decode(body.to_string().as_bytes()))?;
        for field in engine_json::ignored_fields::find(&decoded, body, ApiVersion::DEFAULT) {
            let level = if field.handling == Handling::Refuse { Level::Refused } else { Level::Ignored };
            self.add(level, &format!("{}: {}", field.path, field.reason));
        }
        Some(decoded)
    }
}

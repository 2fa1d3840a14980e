//! A problem and its object.

use model::{Node, Service};
use serde::{Deserialize, Serialize};

use crate::{Kind, Remedy};

/// Something that is wrong with one object, for one cause.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Problem {
    /// `KIND/OBJECT` or `KIND/OBJECT/KEY`. It is the same whenever the problem occurs.
    #[serde(rename = "ID")]
    pub id: String,
    /// The kind of the cause, such as `node-down`. A newer manager may send one that [`Kind`] lacks.
    pub kind: String,
    pub severity: Severity,
    pub object: Object,
    /// Further objects that it affects, such as the service of a route.
    pub related: Vec<Object>,
    /// The start, in milliseconds since 1970-01-01 UTC.
    pub since: i64,
    /// A phrase that follows the name of the object and a colon.
    pub cause: String,
    /// The observed facts. Like the cause and the remedy, they contain nothing that is masked for any role.
    pub evidence: Vec<String>,
    /// Lines that the program or its health check has written. They are neither stored nor sent to other systems.
    pub output: Vec<String>,
    pub remedy: Remedy,
}

impl Problem {
    /// Returns `true` if it is of this kind.
    pub fn is(&self, kind: Kind) -> bool {
        self.kind == kind.as_str()
    }

    /// Returns `true` for a risk that is not accepted, for advice, and for past crashes. Nothing fails now, so it changes
    /// no exit status.
    pub fn is_advisory(&self) -> bool {
        [
            Kind::Risk,
            Kind::RecurringCrash,
            Kind::NetworkDefaultsMissing,
            Kind::NoBackup,
            Kind::RouteWithoutBackend,
            Kind::TwoManagers,
            Kind::VolumeOperation,
        ]
        .into_iter()
        .any(|kind| self.is(kind))
    }

    /// Returns `true` if it affects the object with this id.
    pub fn concerns(&self, kind: ObjectKind, id: &str) -> bool {
        self.objects().any(|object| object.kind == kind && object.id == id)
    }

    /// Returns its object, and the related ones.
    pub fn objects(&self) -> impl Iterator<Item = &Object> {
        std::iter::once(&self.object).chain(&self.related)
    }
}

/// The urgency of a problem. The more urgent one sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Something does not work.
    Critical,
    /// Something works with less capacity or redundancy, or is going to fail.
    #[default]
    Warning,
}

impl Severity {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
        }
    }
}

/// An object that has a problem.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Object {
    pub kind: ObjectKind,
    /// The id, or the name of an object that has none.
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// Empty if it belongs to no stack.
    pub stack: String,
}

impl Object {
    /// Creates an object outside of stacks.
    pub fn new(kind: ObjectKind, id: impl ToString, name: impl Into<String>) -> Self {
        Self { kind, id: id.to_string(), name: name.into(), stack: String::new() }
    }

    pub fn cluster() -> Self {
        Self::new(ObjectKind::Cluster, "cluster", "cluster")
    }

    pub fn node(node: &Node) -> Self {
        Self::new(ObjectKind::Node, node.id, node.name())
    }

    pub fn service(service: &Service) -> Self {
        let stack = service.spec.labels.get(model::STACK_LABEL).cloned().unwrap_or_default();
        Self { stack, ..Self::new(ObjectKind::Service, service.id, &service.spec.name) }
    }
}

impl std::fmt::Display for Object {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.kind.as_str())?;
        if self.kind == ObjectKind::Cluster { Ok(()) } else { write!(f, " {}", self.name) }
    }
}

/// The kind of an object. Those whose problems tend to cause others sort first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ObjectKind {
    #[default]
    Cluster,
    Node,
    Network,
    Volume,
    Service,
    Route,
}

impl ObjectKind {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Node => "node",
            Self::Network => "network",
            Self::Volume => "volume",
            Self::Service => "service",
            Self::Route => "route",
        }
    }
}

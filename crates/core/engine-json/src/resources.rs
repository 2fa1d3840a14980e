//! Resource limits and reservations of tasks, and resources of nodes.

use model::{Invalid, SwapLimit};
use serde::{Deserialize, Serialize};

use crate::omitempty::empty;

/// Limits and reservations of a task.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Resources {
    pub limits: Option<Limits>,
    pub reservations: Option<Reservations>,
    /// Bytes of swap in addition to the memory limit; -1 means unlimited.
    pub swap_bytes: Option<i64>,
    /// From 0 to 100; -1 selects that of the node.
    pub memory_swappiness: Option<i64>,
}

/// Resource limits of a task; 0 means unlimited.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Limits {
    /// Billionths of a CPU.
    #[serde(rename = "NanoCPUs")]
    pub nano_cpus: i64,
    /// Bytes of memory.
    pub memory_bytes: i64,
    /// Number of processes and threads.
    pub pids: i64,
}

/// Resources that are reserved for a task.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Reservations {
    /// Billionths of a CPU.
    #[serde(rename = "NanoCPUs")]
    pub nano_cpus: i64,
    /// Bytes of memory.
    pub memory_bytes: i64,
    /// Counted or named resources.
    pub generic_resources: Vec<GenericResource>,
}

/// A generic resource of a node; exactly one field is set.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct GenericResource {
    /// A resource with a name.
    pub named_resource_spec: Option<NamedResource>,
    /// A counted resource.
    pub discrete_resource_spec: Option<DiscreteResource>,
}

/// A generic resource with a name.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NamedResource {
    pub kind: String,
    /// The name of the resource.
    pub value: String,
}

/// A counted generic resource.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DiscreteResource {
    pub kind: String,
    pub value: i64,
}

/// A platform as in Swarm: `linux`, `x86_64`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Platform {
    #[serde(skip_serializing_if = "empty")]
    pub architecture: String,
    #[serde(rename = "OS", skip_serializing_if = "empty")]
    pub os: String,
}

impl From<Platform> for model::Platform {
    fn from(Platform { architecture, os }: Platform) -> Self {
        Self { architecture, os }
    }
}

impl From<&model::Platform> for Platform {
    fn from(model::Platform { architecture, os }: &model::Platform) -> Self {
        Self { architecture: architecture.clone(), os: os.clone() }
    }
}

impl TryFrom<Resources> for model::Resources {
    type Error = Invalid;

    fn try_from(resources: Resources) -> Result<Self, Invalid> {
        let Resources { limits, reservations, swap_bytes, memory_swappiness } = resources;
        for (field, value) in [("SwapBytes", swap_bytes), ("MemorySwappiness", memory_swappiness)] {
            if let Some(value @ ..-1) = value {
                return Err(Invalid::because(format!(
                    "invalid {field} {value}: the only negative value is -1"
                )));
            }
        }
        Ok(Self {
            limits: limits.map(model::Limits::try_from).transpose()?,
            reservations: reservations.map(model::Reservations::try_from).transpose()?,
            swap: swap_bytes.map(SwapLimit::from_signed),
            swappiness: memory_swappiness.and_then(|value| u64::try_from(value).ok()),
        })
    }
}

impl From<&model::Resources> for Resources {
    fn from(model::Resources { limits, reservations, swap, swappiness }: &model::Resources) -> Self {
        Self {
            limits: limits.as_ref().map(Limits::from),
            reservations: reservations.as_ref().map(Reservations::from),
            swap_bytes: swap.map(SwapLimit::to_signed),
            memory_swappiness: swappiness.map(saturating_i64),
        }
    }
}

fn nano_cpus(value: i64) -> Result<u64, Invalid> {
    u64::try_from(value).map_err(|_| {
        Invalid::because(format!("invalid cpu value {}: Must be at least 0.001", value as f64 / 1e9))
    })
}

fn memory_bytes(value: i64) -> Result<u64, Invalid> {
    u64::try_from(value)
        .map_err(|_| Invalid::because(format!("invalid memory value {value}: Must be at least 4MiB")))
}

fn saturating_i64(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

impl TryFrom<Limits> for model::Limits {
    type Error = Invalid;

    fn try_from(limits: Limits) -> Result<Self, Invalid> {
        Ok(Self {
            nano_cpus: nano_cpus(limits.nano_cpus)?,
            memory_bytes: memory_bytes(limits.memory_bytes)?,
            // Docker treats negative numbers as unlimited.
            pids: u64::try_from(limits.pids).unwrap_or(0),
        })
    }
}

impl From<&model::Limits> for Limits {
    fn from(model::Limits { nano_cpus, memory_bytes, pids }: &model::Limits) -> Self {
        Self {
            nano_cpus: saturating_i64(*nano_cpus),
            memory_bytes: saturating_i64(*memory_bytes),
            pids: saturating_i64(*pids),
        }
    }
}

impl TryFrom<Reservations> for model::Reservations {
    type Error = Invalid;

    fn try_from(reservations: Reservations) -> Result<Self, Invalid> {
        Ok(Self {
            nano_cpus: nano_cpus(reservations.nano_cpus)?,
            memory_bytes: memory_bytes(reservations.memory_bytes)?,
            generic: reservations
                .generic_resources
                .into_iter()
                .map(model::GenericResource::try_from)
                .collect::<Result<_, _>>()?,
        })
    }
}

impl From<&model::Reservations> for Reservations {
    fn from(model::Reservations { nano_cpus, memory_bytes, generic }: &model::Reservations) -> Self {
        Self {
            nano_cpus: saturating_i64(*nano_cpus),
            memory_bytes: saturating_i64(*memory_bytes),
            generic_resources: generic.iter().map(GenericResource::from).collect(),
        }
    }
}

impl TryFrom<GenericResource> for model::GenericResource {
    type Error = Invalid;

    fn try_from(resource: GenericResource) -> Result<Self, Invalid> {
        match resource {
            GenericResource { discrete_resource_spec: Some(DiscreteResource { kind, value }), .. } => {
                Ok(Self::Discrete { kind, value })
            }
            GenericResource { named_resource_spec: Some(NamedResource { kind, value }), .. } => {
                Ok(Self::Named { kind, value })
            }
            GenericResource { named_resource_spec: None, discrete_resource_spec: None } => {
                Err(Invalid::because("invalid generic resource: neither named nor discrete"))
            }
        }
    }
}

impl From<&model::GenericResource> for GenericResource {
    fn from(resource: &model::GenericResource) -> Self {
        match resource {
            model::GenericResource::Named { kind, value } => Self {
                named_resource_spec: Some(NamedResource { kind: kind.clone(), value: value.clone() }),
                discrete_resource_spec: None,
            },
            model::GenericResource::Discrete { kind, value } => Self {
                named_resource_spec: None,
                discrete_resource_spec: Some(DiscreteResource { kind: kind.clone(), value: *value }),
            },
        }
    }
}

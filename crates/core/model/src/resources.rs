//! Resource limits and reservations of tasks.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Invalid, NodeDescription};

/// The minimum CPU limit or reservation, a thousandth of a CPU, in billionths of a CPU.
const NANO_CPUS_MIN: u64 = 1_000_000;
/// The minimum memory limit or reservation, as in Docker.
const MEMORY_BYTES_MIN: u64 = 4 << 20;
const SWAPPINESS_MAX: u64 = 100;

/// The resource requirements of a task.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Resources {
    pub limits: Option<Limits>,
    pub reservations: Option<Reservations>,
    /// Absent means as much as the memory limit.
    pub swap: Option<SwapLimit>,
    /// The kernel's preference for swapping, from 0 to 100; absent means that of the node.
    pub swappiness: Option<u64>,
}

/// The swap that a task may use in addition to its memory limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SwapLimit {
    Unlimited,
    Bytes(u64),
}

impl SwapLimit {
    /// Converts a number of bytes; a negative one means unlimited.
    pub fn from_signed(bytes: i64) -> Self {
        u64::try_from(bytes).map_or(Self::Unlimited, Self::Bytes)
    }

    /// Returns the number of bytes, or -1 for unlimited.
    pub fn to_signed(self) -> i64 {
        match self {
            Self::Unlimited => -1,
            Self::Bytes(bytes) => i64::try_from(bytes).unwrap_or(i64::MAX),
        }
    }
}

/// The resource limits of a task; 0 means unlimited.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Limits {
    /// Billionths of a CPU.
    pub nano_cpus: u64,
    pub memory_bytes: u64,
    /// The maximum number of processes and threads.
    pub pids: u64,
}

/// The resources reserved for a task on its node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reservations {
    /// Billionths of a CPU.
    pub nano_cpus: u64,
    pub memory_bytes: u64,
    pub generic: Vec<GenericResource>,
}

/// A generic resource, which nodes declare.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum GenericResource {
    /// One item of a kind, identified by a name.
    Named {
        kind: String,
        /// The name of the item.
        value: String,
    },
    /// A number of interchangeable items of a kind.
    Discrete { kind: String, value: i64 },
}

impl GenericResource {
    /// Returns `true` for an item with a name.
    pub fn is_named(&self) -> bool {
        matches!(self, Self::Named { .. })
    }

    /// Returns the kind and the number of items; a named resource is one item.
    pub fn amount(&self) -> (&str, i64) {
        match self {
            Self::Named { kind, value: _ } => (kind, 1),
            Self::Discrete { kind, value } => (kind, *value),
        }
    }

    /// Returns the number of items of a kind.
    pub fn total(resources: &[Self], kind: &str) -> i64 {
        let amounts = resources.iter().map(Self::amount).filter(|(resource_kind, _)| *resource_kind == kind);
        // The numbers come from the configuration of nodes, and their sum may overflow.
        amounts.fold(0, |total, (_, count)| total.saturating_add(count))
    }

    /// Returns the environment variables that list a container's assigned resources, such as
    /// `DOCKER_RESOURCE_GPU=card1,card2`.
    pub fn env_vars(resources: &[Self]) -> Vec<String> {
        let mut kinds: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for resource in resources {
            let (kind, value) = match resource {
                Self::Named { kind, value } => (kind, value.clone()),
                Self::Discrete { kind, value } => (kind, value.to_string()),
            };
            kinds.entry(kind.to_uppercase()).or_default().push(value);
        }
        kinds
            .into_iter()
            .map(|(kind, values)| format!("DOCKER_RESOURCE_{kind}={}", values.join(",")))
            .collect()
    }
}

impl Reservations {
    /// Returns the number of generic items by kind.
    pub fn generic_counts(&self) -> BTreeMap<&str, i64> {
        let mut counts = BTreeMap::<&str, i64>::new();
        for (kind, count) in self.generic.iter().map(GenericResource::amount) {
            let total = counts.entry(kind).or_default();
            *total = total.saturating_add(count);
        }
        counts
    }

    /// Returns the part that `other` does not cover.
    #[must_use]
    pub fn excess_over(&self, other: &Self) -> Self {
        let uncovered = |item: &GenericResource| match item {
            GenericResource::Named { .. } => (!other.generic.contains(item)).then(|| item.clone()),
            GenericResource::Discrete { kind, value } => {
                let value = value.saturating_sub(GenericResource::total(&other.generic, kind));
                (value > 0).then(|| GenericResource::Discrete { kind: kind.clone(), value })
            }
        };
        Self {
            nano_cpus: self.nano_cpus.saturating_sub(other.nano_cpus),
            memory_bytes: self.memory_bytes.saturating_sub(other.memory_bytes),
            generic: self.generic.iter().filter_map(uncovered).collect(),
        }
    }

    /// Returns `true` if nothing is reserved.
    pub fn is_empty(&self) -> bool {
        self.nano_cpus == 0 && self.memory_bytes == 0 && self.generic.is_empty()
    }
}

/// The resources reserved on a node for all of its tasks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReservedResources {
    /// Billionths of a CPU.
    pub nano_cpus: u64,
    pub memory_bytes: u64,
    /// The reserved number of items by kind.
    pub generic: BTreeMap<String, i64>,
    /// The named items among them, as far as they are known.
    named: BTreeSet<GenericResource>,
}

impl ReservedResources {
    /// Adds the reservations of a task.
    pub fn add(&mut self, task: &Reservations) {
        self.nano_cpus = self.nano_cpus.saturating_add(task.nano_cpus);
        self.memory_bytes = self.memory_bytes.saturating_add(task.memory_bytes);
        for (kind, count) in task.generic.iter().map(GenericResource::amount) {
            let reserved = self.generic.entry(kind.to_owned()).or_default();
            *reserved = reserved.saturating_add(count);
        }
        self.add_names(&task.generic);
    }

    /// Records which named items a task has got for its reservations.
    pub fn add_names(&mut self, assigned: &[GenericResource]) {
        self.named.extend(assigned.iter().filter(|resource| resource.is_named()).cloned());
    }

    /// Returns `true` if the node has a named item, and no task has it.
    pub fn is_free(&self, node: &NodeDescription, item: &GenericResource) -> bool {
        node.generic.contains(item) && !self.named.contains(item)
    }

    /// Returns `true` if the node has enough unreserved resources for another task.
    pub fn can_fit(&self, node: &NodeDescription, task: &Reservations) -> bool {
        let has_room = |needed: u64, reserved: u64, available: u64| {
            needed == 0 || reserved.saturating_add(needed) <= available
        };
        has_room(task.nano_cpus, self.nano_cpus, node.nano_cpus)
            && has_room(task.memory_bytes, self.memory_bytes, node.memory_bytes)
            && task.generic.iter().all(|resource| !resource.is_named() || self.is_free(node, resource))
            && task.generic_counts().into_iter().all(|(kind, count)| {
                let available = GenericResource::total(&node.generic, kind);
                self.generic.get(kind).copied().unwrap_or(0).saturating_add(count) <= available
            })
    }
}

impl Resources {
    fn reserved_generic(&self) -> impl Iterator<Item = &GenericResource> {
        self.reservations.iter().flat_map(|reservations| &reservations.generic)
    }

    fn validate_swap(&self) -> Result<(), Invalid> {
        let has_memory_limit = self.limits.as_ref().is_some_and(|limits| limits.memory_bytes != 0);
        if matches!(self.swap, Some(SwapLimit::Bytes(_))) && !has_memory_limit {
            return Err(Invalid::because(
                "memory swap provided, but no memory-limit was set: a swap limit needs a memory limit; \
                 set --limit-memory, or --memory-swap -1 for unlimited swap",
            ));
        }
        match self.swappiness {
            Some(value) if value > SWAPPINESS_MAX => {
                Err(Invalid::because(format!("invalid MemorySwappiness {value}: use 0 to {SWAPPINESS_MAX}")))
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) fn validate(&self) -> Result<(), Invalid> {
        self.validate_swap()?;
        if let Some((kind, _)) =
            self.reserved_generic().map(GenericResource::amount).find(|(_, count)| *count < 0)
        {
            return Err(Invalid::because(format!("cannot ask for negative resource {kind}")));
        }
        let limits = self.limits.iter().map(|limits| (limits.nano_cpus, limits.memory_bytes));
        let reserved =
            self.reservations.iter().map(|reservations| (reservations.nano_cpus, reservations.memory_bytes));
        for (nano_cpus, memory_bytes) in limits.chain(reserved) {
            if nano_cpus != 0 && nano_cpus < NANO_CPUS_MIN {
                return Err(Invalid::because(format!(
                    "invalid cpu value {}: Must be at least {}",
                    nano_cpus as f64 / 1e9,
                    NANO_CPUS_MIN as f64 / 1e9
                )));
            }
            if memory_bytes != 0 && memory_bytes < MEMORY_BYTES_MIN {
                return Err(Invalid::because(format!(
                    "invalid memory value {memory_bytes}: Must be at least 4MiB"
                )));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(kind: &str, value: &str) -> GenericResource {
        GenericResource::Named { kind: kind.into(), value: value.into() }
    }

    fn counted(kind: &str, value: i64) -> GenericResource {
        GenericResource::Discrete { kind: kind.into(), value }
    }

    #[test]
    fn assigned_generic_resources_become_environment_variables() {
        let resources = [named("gpu", "card1"), counted("ssd", 2), named("gpu", "card3")];

        let variables = GenericResource::env_vars(&resources);

        assert_eq!(variables, ["DOCKER_RESOURCE_GPU=card1,card3", "DOCKER_RESOURCE_SSD=2"]);
    }

    #[test]
    fn numbers_that_no_node_can_have_do_not_overflow() {
        let most = counted("gpu", i64::MAX);
        let task = Reservations { generic: vec![most.clone(), most.clone()], ..Reservations::default() };
        let mut reserved = ReservedResources::default();

        reserved.add(&task);

        assert_eq!(reserved.generic["gpu"], i64::MAX);
        assert_eq!(GenericResource::total(&[most.clone(), counted("ssd", 1), most], "gpu"), i64::MAX);
    }

    #[test]
    fn excess_of_generic_resources_is_their_difference() {
        let gpus = |count| Reservations { generic: vec![counted("gpu", count)], ..Reservations::default() };

        assert_eq!(gpus(3).excess_over(&gpus(1)), gpus(2));
        assert!(gpus(1).excess_over(&gpus(3)).is_empty());
    }

    #[test]
    fn swap_without_a_memory_limit_is_refused_in_the_words_of_swarm() {
        let resources = Resources { swap: Some(SwapLimit::Bytes(1 << 20)), ..Resources::default() };

        let refusal = resources.validate().unwrap_err().to_string();

        assert!(refusal.contains("memory swap provided, but no memory-limit was set"), "{refusal}");
    }

    #[test]
    fn resources_are_asked_for_by_number_or_name() {
        for (requested, refusal) in [
            (counted("gpu", 2), None),
            (counted("gpu", -1), Some("cannot ask for negative resource gpu")),
            (named("gpu", "card1"), None),
        ] {
            let reservations = Some(Reservations { generic: vec![requested], ..Reservations::default() });

            let refused = Resources { reservations, ..Resources::default() }
                .validate()
                .err()
                .map(|error| error.to_string());

            assert_eq!(refused.is_some(), refusal.is_some(), "{refused:?}");
            assert!(refusal.is_none_or(|text| refused.unwrap().contains(text)));
        }
    }
}

//! The variables without a value, traced to the values of a project that depend on them.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::UnsetEffect;

use crate::syntax::location::Location;

/// The number of references that are kept for one value. Otherwise, a chain of assignments would take quadratic memory.
const REFERENCES_MAX: usize = 64;

/// A reference to a variable without a value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnsetReference {
    pub name: String,
    pub effect: UnsetEffect,
    pub at: Location,
}

/// The references on which values depend, directly or through assignments of env files.
#[derive(Debug, Clone, Default)]
pub struct VariableReferences {
    by_location: BTreeMap<Location, BTreeSet<UnsetReference>>,
    /// The location and the result of each assignment with such references, by its name.
    assignments: BTreeMap<String, BTreeMap<String, Location>>,
}

impl VariableReferences {
    /// Records that the value at a location uses a variable. `effect` applies if it has no value.
    pub fn record_use(&mut self, at: &Location, name: &str, value: Option<&str>, effect: UnsetEffect) {
        let found = match value {
            Some(value) => Vec::from_iter(self.of_assignment(name, value).cloned()),
            None => vec![UnsetReference { name: name.to_owned(), effect, at: at.clone() }],
        };
        for reference in found {
            let references = self.by_location.entry(at.clone()).or_default();
            if references.len() < REFERENCES_MAX {
                references.insert(reference);
            }
        }
    }

    /// Records that the value at a location is that of an assignment in an env file.
    pub fn record_assignment(&mut self, at: &Location, name: &str, value: &str) {
        let Some(references) = self.by_location.get_mut(at) else { return };
        for mut reference in std::mem::take(references) {
            if reference.at == *at && reference.effect == UnsetEffect::Blank && !value.is_empty() {
                reference.effect = UnsetEffect::Truncated;
            }
            references.insert(reference);
        }
        self.assignments.entry(name.to_owned()).or_default().insert(value.to_owned(), at.clone());
    }

    pub fn at(&self, at: &Location) -> impl Iterator<Item = &UnsetReference> + use<'_> {
        self.by_location.get(at).into_iter().flatten()
    }

    /// Returns those of the assignment with this result. Another value has come from elsewhere.
    pub fn of_assignment(&self, name: &str, value: &str) -> impl Iterator<Item = &UnsetReference> + use<'_> {
        let at = self.assignments.get(name).and_then(|values| values.get(value));
        at.into_iter().flat_map(|at| self.at(at))
    }
}

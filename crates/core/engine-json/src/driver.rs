//! Drivers with their options.

use serde::{Deserialize, Serialize};

use crate::Labels;
use crate::omitempty::empty;

/// A driver and its options.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Driver {
    pub name: String,
    pub options: Labels,
}

impl From<Driver> for model::LogDriver {
    fn from(Driver { name, options }: Driver) -> Self {
        Self { name, options }
    }
}

impl From<&model::LogDriver> for Driver {
    fn from(model::LogDriver { name, options }: &model::LogDriver) -> Self {
        Self { name: name.clone(), options: options.clone() }
    }
}

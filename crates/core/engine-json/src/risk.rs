//! The risks of planned changes; an extension to Docker's API.

use model::RiskFinding;
use serde::{Deserialize, Serialize};

/// The response of `/drover/risks`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RiskAssessment {
    pub risks: Vec<ServiceRisk>,
    /// Set if the cluster refuses new risks.
    pub refuses_risks: bool,
    /// Set if the active format has the label of acceptances.
    pub stores_acceptance: bool,
}

/// A risk of a service that is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceRisk {
    pub service: String,
    pub name: String,
    /// The line with the effect and the remedy, as in the `Warnings` of a write.
    pub warning: String,
    /// Set if the service does not have it without the change.
    pub is_new: bool,
}

impl ServiceRisk {
    /// Creates a risk that a change adds.
    pub fn new(service: &str, finding: &RiskFinding) -> Self {
        Self {
            service: service.to_owned(),
            name: finding.risk.to_string(),
            warning: finding.warning(service),
            is_new: true,
        }
    }
}

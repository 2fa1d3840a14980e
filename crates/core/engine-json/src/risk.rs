//! The risks of planned changes; an extension to Docker's API.

use std::collections::{BTreeMap, BTreeSet};

use model::{Risk, RiskFinding};
use serde::{Deserialize, Serialize};

/// The response of `/drover/risks`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RiskAssessment {
    pub risks: Vec<ServiceRisk>,
    /// Lines about effects that are never refused, as in the `Warnings` of a write.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The services in which an acceptance of `two-writers` belongs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub second_writers: Option<Vec<String>>,
    /// Always set. Without it, `stack rm` of the previous release deletes the secrets of the stack.
    #[serde(rename = "RefusesRisks")]
    pub is_enforced: bool,
    /// Always set. Clients of format 6 store no acceptances without it.
    pub stores_acceptance: bool,
    /// What the client reports once it has written the services, by their names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub reports: BTreeMap<String, ReportedRisks>,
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

    /// Returns the message of a command that changes nothing because of these risks.
    pub fn refusal(risks: &[Self]) -> String {
        let mut names: BTreeSet<&str> = risks.iter().map(|risk| risk.name.as_str()).collect();
        names.retain(|name| name.parse::<Risk>().ok().is_none_or(Risk::is_acceptance_suggested));
        let mut lines = vec!["risks are refused, so nothing was changed:".to_owned()];
        lines.extend(risks.iter().map(Self::line));
        if !names.is_empty() {
            let names = Vec::from_iter(names).join(",");
            lines.push(format!(
                "Make these edits, or accept with --accept-risk {}",
                format::escape::line(&names)
            ));
        }
        lines.join("\n")
    }

    /// Returns its warning, safe for a terminal.
    pub fn line(&self) -> String {
        format::escape::line(&self.warning).into_owned()
    }
}

/// The request of `/drover/services/{id}/risks`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReportedRisks {
    pub found: Vec<ReportedRisk>,
    pub ended: Vec<ReportedRisk>,
    /// The locations of the stack whose risk the user has seen.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub abandoned: Vec<String>,
}

impl crate::ignored_fields::RequestBody for ReportedRisks {}

/// A risk that only a client can see.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReportedRisk {
    pub name: String,
    pub text: String,
    pub remedy: String,
}

impl From<RiskFinding> for ReportedRisk {
    fn from(RiskFinding { risk, text, remedy }: RiskFinding) -> Self {
        Self { name: risk.to_string(), text, remedy }
    }
}

impl TryFrom<ReportedRisk> for RiskFinding {
    type Error = model::Invalid;

    fn try_from(ReportedRisk { name, text, remedy }: ReportedRisk) -> Result<Self, Self::Error> {
        Ok(Self { risk: name.parse()?, text, remedy })
    }
}

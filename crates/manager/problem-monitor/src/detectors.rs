//! The detectors: pure functions that return the problems of this moment.

pub(crate) mod host;
pub(crate) mod manager;
pub(crate) mod node;
mod release;

use model::Timestamp;
use problem::Detected;
use problem::node_report::Reports;
use store::View;

type DetectFn = fn(&View, &Reports, Timestamp) -> Vec<Detected>;

const DETECTORS: &[DetectFn] = &[node::problems, host::problems, release::problems];

/// All detectors, with the results that they reuse while their input is unchanged.
#[derive(Default)]
pub(crate) struct Detectors {
    services: diagnosis::service_problems::Detector,
    networks: diagnosis::network_problems::Detector,
    risks: diagnosis::risk_problems::Detector,
}

impl Detectors {
    pub fn problems(&mut self, view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
        let mut found: Vec<Detected> =
            DETECTORS.iter().flat_map(|detect| detect(view, reports, now)).collect();
        found.extend(self.services.problems(view, reports, now));
        found.extend(self.networks.problems(view, reports, now));
        found.extend(self.risks.problems(view, reports, now));
        found
    }
}

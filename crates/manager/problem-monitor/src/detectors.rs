//! The detectors: pure functions that return the problems of this moment.

pub(crate) mod host;
pub(crate) mod manager;
pub(crate) mod node;

use model::Timestamp;
use node_report::Reports;
use problem::Detected;
use store::View;

type Detector = fn(&View, &Reports, Timestamp) -> Vec<Detected>;

pub(crate) const DETECTORS: &[Detector] =
    &[node::problems, host::problems, service_problems::problems, network_problems::problems];

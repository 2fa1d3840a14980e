//! Detects the problems of networks, names and routes, from the cluster state and the reports of nodes.
//!
//! [`problems`] is a pure function. It probes nothing, and knows nothing of the ports on which tasks listen.
//! [`Detector`] returns the same for successive states, and reuses what follows from an unchanged view.

mod certificate;
mod data_path;
mod firewall;
mod ip_version;
mod lookup;
mod mtu;
mod route;
mod subnet;
mod topology;
mod tunnel;

use model::Timestamp;
use problem::Detected;
use problem::node_report::Reports;
use store::View;

pub use firewall::FIREWALL_DROP;
pub use topology::is_under_maintenance;

/// Returns the problems that exist at this moment.
pub fn problems(view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
    Detector::default().problems(view, reports, now)
}

/// A detector for successive states. Its results do not depend on earlier calls.
#[derive(Default)]
pub struct Detector {
    /// The last view. The other fields follow from it alone.
    view: View,
    ip_version: Option<Detected>,
    tunnel: Option<Detected>,
    subnets: Vec<Detected>,
    may_have_routes: bool,
}

impl Detector {
    /// Returns the problems that exist at this moment.
    pub fn problems(&mut self, view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
        if self.view.index() != view.index() || !store::differences(&self.view, view).is_empty() {
            *self = Self {
                view: view.clone(),
                ip_version: ip_version::problem(view),
                tunnel: tunnel::problem(view),
                subnets: subnet::problems(view),
                may_have_routes: true,
            };
        }
        let nodes = reports.iter().filter_map(|(id, report)| Some((&**view.node(*id)?, &report.network)));
        let reports: Vec<_> = nodes.collect();
        let mut all = firewall::problems(view, &reports);
        all.extend(self.ip_version.clone().or_else(|| data_path::problem(view, &reports)));
        all.extend(self.tunnel.clone());
        all.extend(mtu::problem(view, &reports));
        all.extend_from_slice(&self.subnets);
        all.extend(lookup::problems(view, &reports));
        if self.may_have_routes {
            let statuses = control::route_statuses(view, now);
            self.may_have_routes = !statuses.is_empty();
            all.extend(route::problems(view, &statuses));
        }
        all.extend(certificate::problems(view, &all));
        all
    }
}

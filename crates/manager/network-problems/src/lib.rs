//! Detects the problems of networks, names and routes, from the cluster state and the reports of nodes.
//!
//! [`problems`] is a pure function. It probes nothing, and knows nothing of the ports on which tasks listen.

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
use node_report::Reports;
use problem::Detected;
use store::View;

pub use firewall::FIREWALL_DROP;
pub use topology::is_under_maintenance;

/// Returns the problems that exist at this moment.
pub fn problems(view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
    let nodes = reports.iter().filter_map(|(id, report)| Some((&**view.node(*id)?, &report.network)));
    let reports: Vec<_> = nodes.collect();
    let mut all = firewall::problems(view, &reports);
    all.extend(ip_version::problem(view).or_else(|| data_path::problem(view, &reports)));
    all.extend(tunnel::problem(view));
    all.extend(mtu::problem(view, &reports));
    all.extend(subnet::problems(view));
    all.extend(lookup::problems(view, &reports));
    all.extend(route::problems(view, now));
    all.extend(certificate::problems(view, &all));
    all
}

//! The data path, names and routes. Nothing here probes, or knows the ports on which tasks listen.

pub(crate) mod ambiguous_name;
pub(crate) mod certificate;
mod data_path;
pub(crate) mod defaults;
pub(crate) mod dns_name;
mod firewall;
pub(crate) mod ip_version;
mod lookup;
mod mtu;
pub(crate) mod route;
pub(crate) mod subnet;
mod topology;
pub(crate) mod traefik;
pub(crate) mod tunnel;

use problem::Detected;

use crate::Input;

pub use topology::is_under_maintenance;

/// Returns the problems that nodes report.
pub(crate) fn problems(&Input { view, reports, .. }: &Input<'_>) -> Vec<Detected> {
    let nodes = reports.iter().filter_map(|(id, report)| Some((&**view.node(*id)?, &report.network)));
    let reports: Vec<_> = nodes.collect();
    let mut all = firewall::problems(view, &reports);
    all.extend(data_path::problem(view, &reports).filter(|_| ip_version::problem(view).is_none()));
    all.extend(mtu::problem(view, &reports));
    all.extend(lookup::problems(view, &reports));
    all
}

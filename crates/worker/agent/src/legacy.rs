//! The calls with which managers of format versions 1 to 3 transfer volumes and collect network reports. Later managers
//! use them only while their cluster has such nodes. Add nothing here: new calls are requests to the Engine API.

mod network_report;
mod volumes;

pub(crate) use network_report::NetworkReports;
pub(crate) use volumes::VolumeTransfers;

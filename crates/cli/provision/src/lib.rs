//! Plans `cluster create` and `node add`.
//!
//! A [`Planner`] checks the [`Facts`] of all hosts against a [`PlanRequest`], names the ports to probe, and derives a [`Plan`]
//! from the [`ProbeResults`]. A plan depends only on the state of the hosts, so that a repetition continues an
//! interrupted command. No [`Action`] removes anything; [`ObsoleteRules`] are those that `node retire` removes.
//!
//! The crate does no I/O: `provision-cli` collects the facts and applies the steps.

mod addresses;
mod facts;
mod finding;
mod firewall;
mod plan;
mod planner;
mod probe;
mod restart;
mod retirement;

pub use addresses::is_private;
pub use facts::{Api, Cluster, Daemon, Facts, Host, Membership, Node, Role, System};
pub use finding::{Finding, Reason};
pub use firewall::{BRIDGE_ZONE, Firewall, FirewallRules};
pub use plan::{Action, Phase, Plan, Step};
pub use planner::{HOSTS_MAX, NamedContext, Operation, PlanRequest, Planner};
pub use probe::{Inbound, Port, ProbeResults, Target};
pub use retirement::ObsoleteRules;

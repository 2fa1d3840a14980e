//! The messages between the client and the uploaded binary: one line of JSON each, on the streams of the SSH session.

use std::collections::BTreeSet;
use std::net::IpAddr;

use engine_json::{InitRequest, JoinRequest, StateRestoreRequest};
use provision::{Api, FirewallRules, Inbound, ObsoleteRules, Port, Target};
use serde::{Deserialize, Serialize};

/// Precedes each answer of a host, whose login scripts may print anything.
pub const MARKER: &str = "drover-provision: ";
/// The first answer of the binary.
pub const GREETING: &str = concat!("version ", env!("CARGO_PKG_VERSION"));

/// A request. Its answer is a `Result` with the text of an error, or with `()` unless a type is named.
#[derive(Serialize, Deserialize)]
pub enum Request {
    /// Returns `Facts`.
    Inspect {
        user: String,
    },
    /// Returns [`unix_seconds`].
    Clock,
    /// Answers probes until `StopListening`. Returns the ports that are in use.
    Listen {
        address: IpAddr,
        ports: BTreeSet<Port>,
        nonce: u64,
    },
    /// Returns the targets that have answered. `nonces` has an entry for each host.
    Probe {
        targets: Vec<Target>,
        nonces: Vec<u64>,
    },
    StopListening,
    /// Returns the packets that the rules of the host drop, each with the command that accepts them.
    FindMissingRules(Vec<Inbound>),
    OpenPorts(FirewallRules),
    Install {
        user: String,
        api: Api,
    },
    Init(Box<InitRequest>),
    Restore(Box<StateRestoreRequest>),
    /// Returns `JoinParameters`.
    JoinParameters,
    Join(Box<JoinRequest>),
    ClosePorts(ObsoleteRules),
}

pub fn unix_seconds() -> i64 {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed()
}

//! The reasons why services and tasks wait for ports and addresses.

use model::{ErrorDetail, Protocol, PublishMode, ServiceId};

use crate::network::AllocationError;

/// The reason why a service or a task is not allocated. Its message is the error of the waiting tasks.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum WaitReason {
    #[error("published ports need the ingress network, and there is none")]
    NoIngressNetwork,
    #[error("network {0} not found")]
    NoSuchNetwork(String),
    #[error("network {network} {reason}")]
    UnallocatedNetwork { network: String, reason: AllocationError },
    #[error("network {network} has no subnet")]
    NoSubnet { network: String },
    #[error("network {network} has no free address: the {count} addresses of {subnets} are used up")]
    NoFreeAddress { network: String, count: u64, subnets: String },
    #[error(
        "network {network} has no free address: the {count} addresses of its subnet and its overflow subnet are used up"
    )]
    NoOverflowAddress { network: String, count: u64 },
    #[error("no {} port from {from} to {to} is free", .protocol.as_str())]
    NoFreePort { protocol: Protocol, from: u16, to: u16 },
    #[error(transparent)]
    PortConflict(#[from] PortConflict),
    #[error("version {version} of the service's spec is missing")]
    MissingTemplate { version: u32 },
}

impl WaitReason {
    pub(crate) fn detail(&self) -> Option<ErrorDetail> {
        let (Self::NoFreeAddress { network, .. } | Self::NoOverflowAddress { network, .. }) = self else {
            return None;
        };
        Some(ErrorDetail::SubnetExhausted { network: network.clone() })
    }
}

/// A port that another service publishes.
#[derive(Debug, Clone, thiserror::Error)]
#[error("port '{port}' is already in use by service '{name}' ({service}) as {}", usage(*.mode))]
pub struct PortConflict {
    pub port: u16,
    pub mode: PublishMode,
    pub name: String,
    pub service: ServiceId,
}

fn usage(mode: PublishMode) -> &'static str {
    match mode {
        PublishMode::Ingress => "an ingress port",
        PublishMode::Host => "a host-published port",
    }
}

//! Decides which tasks get the table of [`packet_filter::hostname_redirect`], and keeps it in place.

use std::net::Ipv4Addr;

use netlink::Socket;
use netlink::nft::VerifiedGeneration;
use packet_filter::hostname_redirect::HostnameRedirect;

use crate::Error;
use crate::drift::{Action, CheckResult};
use crate::record::AttachmentRecord;

/// Returns the redirect of a container whose published traffic arrives at another address than that of its host name.
/// The host name has the address on the first overlay beside the ingress network, or else that on the bridge.
pub(crate) fn desired(
    record: &AttachmentRecord,
    ingress_address: Option<Ipv4Addr>,
) -> Option<HostnameRedirect> {
    let mut on_overlays = record.overlays.iter().map(|endpoint| endpoint.address);
    let address = on_overlays.find(|address| Some(*address) != ingress_address).or(record.bridge_address)?;
    let bridge_address =
        record.bridge_address.filter(|bridge| *bridge != address && !record.host_ports.is_empty());
    (ingress_address.is_some() || bridge_address.is_some()).then(|| HostnameRedirect {
        address,
        ingress_address,
        bridge_address,
        host_targets: record.host_ports.iter().map(|(_, port)| (port.protocol, port.target)).collect(),
    })
}

/// The redirect that a namespace should have.
#[derive(Debug, Default)]
pub(crate) struct HostnameRedirectState {
    desired: Option<HostnameRedirect>,
    pub(crate) verified: VerifiedGeneration,
}

impl HostnameRedirectState {
    /// Installs a redirect. A failure is left to the next check, since few servers need the redirect.
    pub(crate) fn install(desired: HostnameRedirect, socket: &Socket) -> Self {
        if let Err(error) = desired.replace(socket) {
            tracing::warn!(%error, "published ports do not reach a server that listens only on its host name");
        }
        Self { desired: Some(desired), verified: None }
    }

    pub(crate) fn is(&self, desired: &HostnameRedirect) -> bool {
        self.desired.as_ref() == Some(desired)
    }

    pub(crate) fn reconcile(&mut self, action: Action, socket: &Socket) -> Result<CheckResult, Error> {
        let Some(desired) = &self.desired else { return Ok(CheckResult::default()) };
        let differences = desired.diff(socket, &mut self.verified)?;
        let needs_repair = action == Action::Repair && !differences.is_empty();
        let repaired = if needs_repair { desired.replace(socket).map_err(Error::from) } else { Ok(()) };
        Ok(CheckResult { is_checked: false, differences, repaired })
    }
}

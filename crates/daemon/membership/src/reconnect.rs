//! `swarm join` on a node that is part of the cluster already, but has lost contact with it. The node gets the address
//! of a manager, or a new one of its own, and keeps its identity and its containers.

use identity::{JoinToken, NodeIdentity, Tls};
use model::Availability;

use super::addresses::{AddressOptions, Addresses};
use super::error::{Error, StateError};
use super::role_controller::request_renewal;
use super::state_dir::{NodeRecord, Stored};
use super::status::LocalState;
use super::{ActiveNode, Member};

/// The error of a running node whose host lacks its address.
pub const ADDRESS_MISSING: &str = "this host no longer has the node's address: restore it, or give another one with \
    --advertise-addr to `drover swarm join`, or on the only manager to `drover swarm init --force-new-cluster`";

/// Returns the error of a worker whose attempts to open a session fail; empty if `reasons` is.
pub fn not_connected(reasons: &str) -> String {
    if reasons.is_empty() {
        return String::new();
    }
    format!(
        "this node is not connected to a manager ({reasons}); if their addresses have changed, run `drover swarm \
         join` with a new one, without leaving first"
    )
}

/// The arguments of `swarm join`.
pub struct Reconnect<'a> {
    /// Only identifies the cluster. The node authenticates with its certificate.
    pub token: &'a JoinToken,
    pub managers: &'a [String],
    pub addresses: AddressOptions<'a>,
    pub availability: Availability,
}

impl Member {
    /// Restarts the node with other addresses. Nothing is changed before one of the managers has accepted it.
    pub(super) async fn reconnect(
        &self,
        active: &mut Option<ActiveNode>,
        request: Reconnect<'_>,
    ) -> Result<(), Error> {
        let identity = NodeIdentity::load(self.state_dir.key_store()).ok();
        let Some(identity) = identity.filter(|identity| identity.trusts(request.token.root_digest())) else {
            return self.check_not_in_cluster(active.as_ref());
        };
        if request.availability != Availability::Active {
            return Err(Error::AvailabilityOfMember);
        }
        self.state_dir.check_record_version()?;
        let addresses = match self.stored_record() {
            Some(record) => record.addresses.with_changes(request.addresses)?,
            None => Addresses::choose(request.addresses)?,
        };
        check_accepted(identity, request.managers).await?;
        if let Some(running) = active.take() {
            running.stop().await;
        }
        // Read again, since the node may have been demoted until it stopped.
        let former = self.stored_record().or_else(|| self.state_dir.recover_record(addresses.clone()));
        let managers = request.managers.to_vec();
        let saved = self.state_dir.write(&match former {
            Some(former) => NodeRecord { addresses, managers, ..former },
            None => NodeRecord::new(addresses, managers),
        });
        let saved = saved.and_then(|()| {
            request.managers.first().map_or(Ok(()), |first| self.state_dir.save_last_manager(first))
        });
        self.restore(active).await;
        saved.map_err(StateError::WriteRecord)?;
        let membership = self.membership();
        if membership.state == LocalState::Error {
            Err(Error::NotRunning { status: membership.error })
        } else {
            Ok(())
        }
    }

    fn stored_record(&self) -> Option<NodeRecord> {
        match self.state_dir.read() {
            Ok(Stored::Complete(record)) => Some(record),
            Ok(Stored::Absent | Stored::Incomplete) | Err(_) => None,
        }
    }
}

/// Returns an error unless one of the managers is of this node's cluster, and knows the node. A renewal shows both,
/// even with an expired certificate, and changes nothing in the cluster. The role controller does the real one.
async fn check_accepted(identity: NodeIdentity, managers: &[String]) -> Result<(), Error> {
    let renewed = request_renewal(&Tls::new(identity), managers).await;
    renewed.map(drop).map_err(Error::Reconnect)
}

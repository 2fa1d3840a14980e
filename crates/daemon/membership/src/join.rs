//! Joining a cluster (`swarm join`).

use std::net::Ipv6Addr;

use consensus::Start;
use engine_json::JoinRequest;
use identity::{JoinToken, Joined, Role, Tls};
use tokio::sync::watch;

use super::addresses::{AddressOptions, Addresses, PORT_DEFAULT, has_port};
use super::docker_swarm::{check_data_path_port, with_free_port};
use super::error::{Error, NodeError, StateError};
use super::reachability::{check_ip_version, check_managers, needs_advertised_address};
use super::reconnect::Reconnect;
use super::role_controller::ManagerStatus;
use super::state_dir::NodeRecord;
use super::{ActiveNode, Member, StartMode, data_path_port};

impl Member {
    /// Joins this host to a cluster, or reconnects a node that reports an error to its own.
    pub async fn join(&self, request: JoinRequest) -> Result<(), Error> {
        let mut active = self.active.lock().await;
        let has_error = !self.membership().error.is_empty();
        if !has_error {
            self.check_not_in_cluster(active.as_ref())?;
        }
        let availability = request.availability()?;
        if request.join_token.is_empty() {
            return Err(Error::NoToken);
        }
        let token: JoinToken = request.join_token.parse()?;
        let remotes: Vec<String> = request.remote_addrs.iter().map(|remote| with_port(remote)).collect();
        let Some(first) = remotes.first() else {
            return Err(Error::NoRemoteAddress);
        };
        let addresses = AddressOptions {
            listen: &request.listen_addr,
            advertise: &request.advertise_addr,
            data_path: &request.data_path_addr,
            remote: Some(first),
        };
        if has_error {
            let request = Reconnect { token: &token, managers: &remotes, addresses, availability };
            return self.reconnect(&mut active, request).await;
        }
        let swarm = self.host.swarm_ports();
        let addresses =
            with_free_port(Addresses::choose_for_new_node(addresses)?, addresses, swarm.as_ref())?;
        let (contacted, joined) = request_certificate(&remotes, &token, availability.as_str()).await?;
        let (tls, managers) = (Tls::new(joined.identity.clone()), [&remotes[..], &joined.managers].concat());
        let start = async {
            // The data path of a cluster may have another IP version than its managers advertise.
            if request.data_path_addr.is_empty() {
                check_ip_version(addresses.data_path, &joined.managers)?;
            }
            if needs_advertised_address(joined.identity.role(), addresses.advertise.ip(), &contacted) {
                check_managers(&contacted, &joined.managers).await?;
            }
            if swarm.is_some() {
                let port = data_path_port::request(&contacted, &tls).await?;
                check_data_path_port(port, swarm.as_ref())?;
            }
            self.save_and_start(joined, addresses, remotes).await
        };
        match start.await {
            Ok(node) => {
                let registered = node.worker.wait_until_registered();
                self.activate(&mut active, node);
                drop(active);
                // Scripts continue with commands that name the node.
                registered.await;
                Ok(())
            }
            Err(error) => {
                if let Err(error) = self.state_dir.remove() {
                    tracing::warn!(%error, "cannot remove the incomplete state of a cluster");
                }
                Err(cancel_join(&tls, &managers, error).await)
            }
        }
    }

    /// Starts the node, after saving its state: managers may add it at any moment from then on, and a restart must
    /// resume the join.
    async fn save_and_start(
        &self,
        Joined { identity, managers }: Joined,
        addresses: Addresses,
        remotes: Vec<String>,
    ) -> Result<ActiveNode, NodeError> {
        self.state_dir.begin().map_err(StateError::file("make", self.state_dir.path()))?;
        identity.save(self.state_dir.key_store())?;
        self.state_dir.save_known_managers(&managers).map_err(StateError::SaveManagers)?;
        let record = NodeRecord::new(addresses, remotes);
        self.state_dir.write(&record).map_err(StateError::WriteRecord)?;
        self.state_dir.mark_complete().map_err(StateError::MarkComplete)?;
        let mode = StartMode { is_joining: true, ..StartMode::new(Start::Resume) };
        let joined = self.start(identity, record, mode).await?;
        if let Err(error) = has_role(joined.role_controller.watch_status()).await {
            joined.leave().await;
            return Err(error);
        }
        Ok(joined)
    }
}

/// Asks each manager in turn to remove the node of a failed join, and returns the error for the user.
async fn cancel_join(tls: &Tls, managers: &[String], cause: NodeError) -> Error {
    let mut reason = None;
    for manager in managers {
        match identity::cancel_join(identity::channel(manager, tls)).await {
            Ok(()) => return cause.into(),
            Err(status) => reason = reason.or(Some(status.message().to_owned())),
        }
    }
    let (node, reason) = (tls.identity().node_id().to_owned(), reason.unwrap_or_default());
    Error::JoinNotCancelled { cause: Box::new(cause), node, reason }
}

/// Waits until the node has the role that its certificate grants, or cannot have it at once. It may be demoted
/// meanwhile.
async fn has_role(mut statuses: watch::Receiver<ManagerStatus>) -> Result<(), NodeError> {
    let has_role = |status: &ManagerStatus| status.role == Role::Worker || status.handle.is_some();
    let decided = statuses.wait_for(|status| has_role(status) || !status.error.is_empty()).await;
    let status = decided.map_err(NodeError::ShuttingDown)?;
    if !has_role(&status) {
        return Err(NodeError::RoleNotReached { status: status.error.clone() });
    }
    Ok(())
}

/// Requests a certificate from each manager in turn, until one issues it. Also returns the address of that manager.
async fn request_certificate(
    remotes: &[String],
    token: &JoinToken,
    availability: &str,
) -> Result<(String, Joined), Error> {
    let mut last = None;
    for remote in remotes {
        match identity::join(remote, token, availability).await {
            Ok(joined) => return Ok((remote.clone(), joined)),
            Err(error) => last = Some(error),
        }
    }
    Err(last.map_or(Error::NoRemoteAddress, Error::Join))
}

fn with_port(remote: &str) -> String {
    if remote.parse::<Ipv6Addr>().is_ok() {
        return format!("[{remote}]:{PORT_DEFAULT}");
    }
    if has_port(remote) { remote.to_owned() } else { format!("{remote}:{PORT_DEFAULT}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn joining_ends_when_the_node_is_demoted_before_it_is_a_manager() {
        let status = |role| ManagerStatus { role, handle: None, error: String::new(), has_failed: false };
        let (statuses, watched) = watch::channel(status(Role::Manager));
        let joining = tokio::spawn(has_role(watched));

        statuses.send_replace(status(Role::Worker));

        joining.await.unwrap().unwrap();
    }

    #[test]
    fn manager_port_is_optional() {
        assert_eq!(with_port("192.0.2.1"), "192.0.2.1:2377");
        assert_eq!(with_port("192.0.2.1:99"), "192.0.2.1:99");
        assert_eq!(with_port("2001:db8::1"), "[2001:db8::1]:2377");
        assert_eq!(with_port("m1"), "m1:2377");
        assert_eq!(with_port("[2001:db8::1]:99"), "[2001:db8::1]:99");
        assert_eq!(with_port("[2001:db8::1]"), "[2001:db8::1]:2377");
    }
}

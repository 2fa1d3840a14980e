//! Initialization of a cluster (`swarm init`), and recovery of one (`--force-new-cluster`).

use std::ops::RangeInclusive;
use std::time::SystemTime;

use consensus::Start;
use control::InitialCluster;
use docker_host::SwarmPorts;
use engine_json::InitRequest;
use identity::{JoinToken, NodeIdentity, RootCa, SigningRequest, Subject};
use model::{Cluster, ClusterId, ClusterSpec, FormatVersion, JoinTokens, NetworkId, NodeId, Subnet};

use super::addresses::{AddressOptions, Addresses};
use super::docker_swarm::{check_data_path_port, with_free_port};
use super::error::{Error, NodeError, StateError};
use super::state_dir::{NodeRecord, Stored};
use super::status::LocalState;
use super::{ActiveNode, Member, MemberStatus, StartMode, listen};

/// The ports that are neither privileged nor dynamic (RFC 6335), as in Docker.
const DATA_PATH_PORTS: RangeInclusive<u16> = 1024..=49151;
const SUBNET_PREFIX_DEFAULT: u32 = 24;

impl Member {
    /// Initializes a cluster with this host as its first manager.
    pub async fn init(&self, request: InitRequest) -> Result<NodeId, Error> {
        let mut active = self.active.lock().await;
        if request.force_new_cluster {
            return self.force_new_cluster(&mut active, &request).await;
        }
        self.check_not_in_cluster(active.as_ref())?;
        let host_networks = self.host.describe().await.map_err(NodeError::Describe)?.host_networks;
        let request = ValidatedInit::validate(request, self.host.swarm_ports().as_ref(), &host_networks)?;
        let node = NodeId::from_bits(rand::random());
        let started = self.create_cluster(node, request).await.map_err(Error::from);
        self.activate_or_discard(&mut active, started)
    }

    /// Activates the first manager of a cluster, or removes its state if it has not started.
    pub(super) fn activate_or_discard(
        &self,
        active: &mut Option<ActiveNode>,
        started: Result<ActiveNode, Error>,
    ) -> Result<NodeId, Error> {
        match started {
            Ok(started) => {
                let node = started.node;
                self.activate(active, started);
                Ok(node)
            }
            Err(error) => {
                if let Err(error) = self.state_dir.remove() {
                    tracing::warn!(%error, "cannot remove the incomplete state of a cluster");
                }
                Err(error)
            }
        }
    }

    async fn create_cluster(&self, node: NodeId, request: ValidatedInit) -> Result<ActiveNode, NodeError> {
        let listener = listen(&request.addresses).await?;
        self.state_dir.begin().map_err(StateError::file("make", self.state_dir.path()))?;
        let NewCluster { identity, record, mut initial_cluster } = NewCluster::generate(node, request)?;
        initial_cluster.description = Some(self.host.describe().await.map_err(NodeError::Describe)?);
        if initial_cluster.spec.labels.extensions().holds_format {
            // Nodes of the previous release can then join.
            initial_cluster.format = FormatVersion::PREVIOUS;
        }
        let mode = StartMode {
            start: Start::Bootstrap,
            listener: Some(listener),
            initial_cluster: Some(initial_cluster),
            is_joining: false,
        };
        self.start_first_manager(identity, record, mode).await
    }

    /// Saves and starts the only node of a cluster, and marks its state as complete.
    pub(super) async fn start_first_manager(
        &self,
        identity: NodeIdentity,
        record: NodeRecord,
        mode: StartMode,
    ) -> Result<ActiveNode, NodeError> {
        identity.save(self.state_dir.key_store())?;
        self.state_dir.write(&record).map_err(StateError::WriteRecord)?;
        let started = self.start(identity, record, mode).await?;
        if let Err(error) = self.state_dir.mark_complete() {
            started.leave().await;
            return Err(StateError::MarkComplete(error).into());
        }
        Ok(started)
    }

    /// Restarts this manager as the only one, from its own log: the other managers are lost, or its address has
    /// changed.
    async fn force_new_cluster(
        &self,
        active: &mut Option<ActiveNode>,
        request: &InitRequest,
    ) -> Result<NodeId, Error> {
        let (identity, record) = self.load_recovery_state(request)?;
        if let Some(running) = active.take() {
            running.stop().await;
        }
        let started = match self.state_dir.write(&record).map_err(StateError::WriteRecord) {
            Ok(()) => self.start(identity, record, StartMode::new(Start::ForceNewCluster)).await,
            Err(error) => Err(error.into()),
        };
        match started {
            Ok(started) => {
                let node = started.node;
                self.activate(active, started);
                Ok(node)
            }
            Err(error) => {
                self.set_status(MemberStatus::stopped(LocalState::Error, &format::error_chain(&error)));
                Err(error.into())
            }
        }
    }

    /// Returns the identity and the record of the manager to recover. Nothing is changed before both are loaded.
    fn load_recovery_state(&self, request: &InitRequest) -> Result<(NodeIdentity, NodeRecord), Error> {
        if self.state_dir.is_locked()? {
            return Err(Error::Locked);
        }
        let options = AddressOptions {
            listen: &request.listen_addr,
            advertise: &request.advertise_addr,
            data_path: &request.data_path_addr,
            remote: None,
        };
        let record = match self.state_dir.read() {
            Ok(Stored::Complete(record)) => {
                NodeRecord { addresses: record.addresses.with_changes(options)?, ..record }
            }
            Ok(Stored::Absent | Stored::Incomplete) => return Err(Error::NothingToRecover),
            Err(error) => {
                let record = self.state_dir.recover_record(Addresses::choose(options)?);
                record.ok_or(error)?
            }
        };
        let identity = NodeIdentity::load(self.state_dir.key_store()).map_err(NodeError::from)?;
        let log = self.state_dir.log_dir(&record);
        if !consensus::has_joined(self.state_dir.file_system(), &log).map_err(NodeError::from)? {
            return Err(Error::NotManager);
        }
        Ok((identity, record))
    }
}

/// The first manager and the first log entry of a new cluster.
pub struct NewCluster {
    pub identity: NodeIdentity,
    pub record: NodeRecord,
    /// The content of the first log entry.
    pub initial_cluster: InitialCluster,
}

impl NewCluster {
    /// Generates the root certificate, the join tokens and the keys of a new cluster.
    pub fn generate(node: NodeId, request: ValidatedInit) -> Result<Self, NodeError> {
        let id = ClusterId::from_bits(rand::random());
        let root = RootCa::generate(SystemTime::now())?;
        let identity = first_identity(&root, node, id, &request.spec)?;
        let record = NodeRecord::new(request.addresses, Vec::new());
        let unlock_key = match request.spec.autolock {
            true => model::UnlockKey(identity::UnlockKey::generate().to_string()),
            false => model::UnlockKey::default(),
        };
        let initial_cluster = InitialCluster {
            id,
            spec: request.spec,
            root_ca: model::RootCa {
                certificate_pem: root.certificate_pem().to_owned(),
                key_pem: root.key_pem().unwrap_or_default().to_owned(),
            },
            join_tokens: JoinTokens {
                worker: JoinToken::generate(&root).to_string(),
                manager: JoinToken::generate(&root).to_string(),
            },
            unlock_key,
            address_pools: request.address_pools,
            subnet_prefix: request.subnet_prefix,
            data_path_port: request.data_path_port,
            node,
            availability: request.availability,
            description: None,
            ingress: NetworkId::from_bits(rand::random()),
            format: FormatVersion::CURRENT,
        };
        Ok(Self { identity, record, initial_cluster })
    }
}

fn first_identity(
    root: &RootCa,
    node: NodeId,
    cluster: ClusterId,
    spec: &ClusterSpec,
) -> Result<NodeIdentity, NodeError> {
    let request = SigningRequest::generate()?;
    let (node_id, cluster_id) = (node.to_string(), cluster.to_string());
    let subject = Subject { node_id: &node_id, role: identity::Role::Manager, cluster_id: &cluster_id };
    let certificate =
        root.issue(&request.request_pem, subject, spec.certificate_validity, SystemTime::now())?;
    Ok(NodeIdentity::from_pem(&certificate, &request.key_pem, root.certificate_pem())?)
}

/// A validated request to initialize a cluster.
pub struct ValidatedInit {
    addresses: Addresses,
    spec: ClusterSpec,
    availability: model::Availability,
    address_pools: Vec<Subnet>,
    subnet_prefix: u8,
    data_path_port: u16,
}

impl ValidatedInit {
    /// Validates a request, and sets the defaults.
    pub fn validate(
        request: InitRequest,
        swarm: Option<&SwarmPorts>,
        host_networks: &[Subnet],
    ) -> Result<Self, Error> {
        let options = AddressOptions {
            listen: &request.listen_addr,
            advertise: &request.advertise_addr,
            data_path: &request.data_path_addr,
            remote: None,
        };
        let addresses = with_free_port(Addresses::choose_for_new_node(options)?, options, swarm)?;
        let availability = request.availability()?;
        let mut address_pools = request.address_pools()?;
        if address_pools.is_empty() {
            address_pools.push(model::default_address_pool(host_networks));
        }
        let subnet_prefix = match request.subnet_size {
            0 => SUBNET_PREFIX_DEFAULT,
            size => size,
        };
        let subnet_prefix = model::check_pools(&address_pools, subnet_prefix)?;
        let data_path_port = data_path_port(request.data_path_port, swarm)?;
        check_data_path_port(data_path_port, swarm)?;
        let mut spec = request.spec.apply_to(ClusterSpec::default())?;
        spec.autolock |= request.auto_lock_managers;
        spec.labels.add_network_defaults(host_networks, &address_pools)?;
        spec.validate()?;
        control::check_proxy_subnet(&spec, host_networks.iter().copied())?;
        spec.validate_tunnel_port(data_path_port)?;
        Ok(Self { addresses, spec, availability, address_pools, subnet_prefix, data_path_port })
    }
}

/// Validates the requested UDP port of VXLAN; 0 selects the default, or a free one beside a swarm.
fn data_path_port(requested: u32, swarm: Option<&SwarmPorts>) -> Result<u16, Error> {
    match u16::try_from(requested) {
        Ok(0) => Ok(swarm.map_or(Cluster::DATA_PATH_PORT_DEFAULT, SwarmPorts::free_data_path_port)),
        Ok(port) if DATA_PATH_PORTS.contains(&port) => Ok(port),
        Ok(_) | Err(_) => Err(Error::DataPathPort { requested, allowed: DATA_PATH_PORTS }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_without_settings_gets_encryption_and_subnets_beside_those_of_the_host() {
        let request = InitRequest { listen_addr: "127.0.0.1:2377".into(), ..InitRequest::default() };
        let host_networks = ["10.0.3.0/24", "10.254.0.0/20"].map(|subnet| subnet.parse().unwrap());

        let validated = ValidatedInit::validate(request, None, &host_networks).unwrap();

        assert!(validated.spec.requests_encryption());
        assert_eq!(validated.spec.labels.extensions().proxy_subnet, "10.253.0.0/16".parse().ok());
        assert_eq!(validated.address_pools, ["10.64.0.0/10".parse().unwrap()]);
    }
}

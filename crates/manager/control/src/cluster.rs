//! Initialization of a cluster, and changes of its settings.

use model::{
    Availability, Cluster, ClusterId, ClusterSpec, Encryption, EncryptionPhase, FormatVersion, JoinTokens,
    Meta, Network, NetworkId, NetworkSpec, Node, NodeId, NodeSpec, NodeState, NodeStatus, Role, RootCa,
    Subnet, UnlockKey, Version,
};
use store::{Change, Object};

use crate::{Control, Error, ca_rotation, data_path, error::ErrorKind, traefik};

/// The initial state of a cluster.
#[derive(Debug, Clone)]
pub struct InitialCluster {
    /// The cluster's id.
    pub id: ClusterId,
    pub spec: ClusterSpec,
    /// The certificate authority (CA) of the cluster.
    pub root_ca: RootCa,
    pub join_tokens: JoinTokens,
    /// The key that managers ask for after a restart; empty unless autolock is on.
    pub unlock_key: UnlockKey,
    /// The pools from which subnets are allocated.
    pub address_pools: Vec<Subnet>,
    /// The prefix length of allocated subnets.
    pub subnet_prefix: u8,
    /// The UDP port of VXLAN.
    pub data_path_port: u16,
    /// The first manager.
    pub node: NodeId,
    pub availability: Availability,
    /// The description of the first manager, so that the ingress network avoids the networks of its host.
    pub description: Option<model::NodeDescription>,
    /// The id of the ingress network.
    pub ingress: NetworkId,
    /// The active format.
    pub format: FormatVersion,
}

/// Returns the first entry of a cluster's log: the cluster object, its first manager and the ingress network.
pub fn initial_changes(initial: InitialCluster) -> Vec<Change> {
    let InitialCluster {
        id,
        mut spec,
        root_ca,
        join_tokens,
        unlock_key,
        address_pools,
        subnet_prefix,
        data_path_port,
        node,
        availability,
        description,
        ingress,
        format,
    } = initial;
    crate::proxy_subnet::adapt_to_format(format, &mut spec.labels);
    // There is no traffic to keep, so that the earlier phases are not needed.
    let encryption = spec
        .requests_encryption()
        .then(|| Encryption::new(EncryptionPhase::Enforced, spec.tunnel_port(data_path_port), 1));
    let meta = Meta::default();
    let cluster = Cluster {
        id,
        meta,
        spec,
        root_ca,
        root_rotation: None,
        join_tokens,
        unlock_key,
        address_pools,
        subnet_prefix,
        data_path_port,
        archive_key: Default::default(),
        backup_target: None,
        restored_at: None,
        last_subnet: None,
        last_vni: None,
        removed_nodes: Default::default(),
        registry_logins: Vec::new(),
        acme_account: None,
        dns_names: Default::default(),
        upgrade_lock: None,
        encryption,
        path_mtu: None,
        has_image_tags: true,
        format,
        users: Default::default(),
    };
    let ingress = Network {
        id: ingress,
        meta,
        spec: NetworkSpec {
            name: "ingress".into(),
            driver: "overlay".into(),
            ingress: true,
            ..Default::default()
        },
        subnet: None,
        vni: None,
        last_address: None,
        attachments: Vec::new(),
    };
    let node =
        Node { description: description.map(Box::new), ..admitted_node(node, Role::Manager, availability) };
    let objects: [Object; 3] = [cluster.into(), node.into(), ingress.into()];
    objects.map(Change::Put).into()
}

/// Returns a node that was admitted and has not reported anything yet.
pub(crate) fn admitted_node(id: NodeId, role: Role, availability: Availability) -> Node {
    Node {
        id,
        meta: Meta::default(),
        spec: NodeSpec { name: String::new(), labels: Default::default(), role, availability },
        spec_based_on: Version(0),
        drain_mode: model::DrainMode::Immediate,
        drain_delay_end: None,
        role,
        description: None,
        status: NodeStatus {
            state: NodeState::Unknown,
            message: String::new(),
            address: None,
            restart_deadline: None,
        },
        number: None,
    }
}

/// The secrets of the cluster to rotate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rotation {
    /// The new join token for workers.
    pub worker: Option<String>,
    /// The new join token for managers.
    pub manager: Option<String>,
    /// The new unlock key. Required when autolock is switched on.
    pub unlock_key: Option<String>,
    /// The new CA, if provided by the user. Without it, increasing the counter in the spec generates one.
    pub root_ca: Option<RootCa>,
    /// Lets nodes replace the keys of their tunnels, as a new CA does.
    pub data_path_keys: bool,
}

impl Control {
    /// Replaces the settings of the cluster and optionally rotates its secrets, based on the version that the user
    /// has read.
    pub async fn update_cluster(
        &self,
        version: Version,
        spec: ClusterSpec,
        rotate: Rotation,
    ) -> Result<(), Error> {
        spec.validate()?;
        let view = self.linearizable_view().await?;
        let cluster = view.cluster().ok_or_else(|| Error::not_found("cluster", "default"))?;
        if cluster.meta.version != version {
            return Err(Error::new(ErrorKind::OutOfSequence, "update out of sequence"));
        }
        let ticks = |spec: &ClusterSpec| (spec.raft.election_tick, spec.raft.heartbeat_tick);
        if ticks(&spec) != ticks(&cluster.spec) {
            let reason = "another election or heartbeat tick is not supported";
            return Err(Error::new(ErrorKind::Unimplemented, reason));
        }
        let mut next = (**cluster).clone();
        if rotate.root_ca.is_some() || spec.ca_force_rotate > cluster.spec.ca_force_rotate {
            next.root_rotation = Some(ca_rotation::start_rotation(cluster, rotate.root_ca)?);
            // Their certificates end with the old root.
            next.users.values_mut().for_each(|user| user.expires_at = user.expires_at.min((self.clock)()));
        }
        if rotate.data_path_keys || (next.encryption.is_some() && next.root_rotation != cluster.root_rotation)
        {
            data_path::request_keys(&view, &mut next)?;
        }
        crate::acme_secret::check_settings(&view, &spec.labels)?;
        next.spec = spec;
        data_path::check_settings(&view, cluster, &next)?;
        crate::reserved_ports::check_health_port(&view, &cluster.spec, &next.spec)?;
        crate::proxy_subnet::adapt_to_format(view.format(), &mut next.spec.labels);
        crate::proxy_subnet::check_update(&view, &cluster.spec, &next.spec)?;
        crate::route_references::check_sets(&view, &cluster.spec.labels, &next.spec.labels)?;
        safety::check_risks_of_sets(&view, &next, &self.accepted_risks)?;
        crate::format::update_settings(&view, &cluster.spec.labels, &mut next.spec.labels)?;
        traefik::update_settings(&view, &mut next.spec.labels);
        if let Some(token) = rotate.worker {
            next.join_tokens.worker = token;
        }
        if let Some(token) = rotate.manager {
            next.join_tokens.manager = token;
        }
        next.unlock_key = match (next.spec.autolock, rotate.unlock_key) {
            (false, _) => UnlockKey::default(),
            (true, Some(new_key)) => UnlockKey(new_key),
            (true, None) => next.unlock_key,
        };
        if next.spec.autolock && next.unlock_key == UnlockKey::default() {
            return Err(Error::new(
                ErrorKind::Invalid,
                "managers cannot lock themselves without an unlock key",
            ));
        }
        self.proposer.propose(vec![Change::Put(next.into())]).await?;
        Ok(())
    }
}

//! Dry runs of operations.

use model::{Availability, DrainMode, NetworkId, NetworkSpec, Node, NodeId, Secret, ServiceId, ServiceSpec};
use release_planner::written_services;
use safety::{RiskFacts, volume_release};
use store::{Change, Key, View};

use crate::{Control, Error, find, network, node, node_drain};

/// A copy of the cluster state to which operations are applied with all their checks, without proposing them.
#[derive(Clone)]
pub struct DryRun {
    control: Control,
    view: View,
}

impl Control {
    /// Starts a dry run on the present state.
    pub async fn dry_run(&self) -> Result<DryRun, Error> {
        Ok(DryRun {
            control: Self { is_dry_run: true, ..self.clone() },
            view: self.linearizable_view().await?,
        })
    }
}

impl DryRun {
    /// Creates a network.
    pub fn create_network(&mut self, spec: NetworkSpec) -> Result<(), Error> {
        let changes = network::create_changes(&self.view, NetworkId::from_bits(rand::random()), spec)?;
        self.apply(changes)
    }

    /// Creates a service, or updates the existing one with this name.
    pub fn put_service(&mut self, spec: ServiceSpec) -> Result<(), Error> {
        let mut changes = match self.view.service_by_name(&spec.name) {
            Some(service) => self.control.update_changes(&self.view, service, service.meta.version, spec)?,
            None => self.control.create_changes(&self.view, ServiceId::from_bits(rand::random()), spec)?,
        };
        // The leader would release the ports of the former spec, which another service may take.
        written_services(&mut changes).for_each(|service| service.endpoint.ports.clear());
        self.apply(changes)
    }

    /// Writes a new secret or config, or one whose labels have changed since its version.
    pub fn put_secret(&mut self, secret: Secret) -> Result<(), Error> {
        secret.spec.validate(secret.kind)?;
        self.apply([Change::Put(secret.into())])
    }

    /// Lets later writes pass whatever their risks, which the caller assesses itself.
    pub fn without_refusal_of_risks(self) -> Self {
        let facts = RiskFacts { is_automatic: true, ..RiskFacts::default() };
        Self { control: self.control.with_risk_facts(facts), ..self }
    }

    /// Removes a service.
    pub fn remove_service(&mut self, name: &str) -> Result<(), Error> {
        let service = find::service(&self.view, name)?;
        let change = Change::Delete(Key::Service(service.id), service.meta.version);
        self.apply([change])
    }

    /// Changes the availability of a node, and returns its id.
    pub fn set_availability(&mut self, name: &str, availability: Availability) -> Result<NodeId, Error> {
        let mut node = Node::clone(find::node(&self.view, name)?);
        let id = node.id;
        node.spec.availability = availability;
        if availability != Availability::Drain {
            node.drain_mode = DrainMode::Immediate;
        }
        self.apply([Change::Put(node.into())]).map(|()| id)
    }

    /// Drains a node, or changes the mode of its drain.
    pub fn drain_node(&mut self, name: &str, mode: DrainMode) -> Result<(), Error> {
        let changes = node_drain::drain_changes(&self.view, name, mode, None)?;
        self.apply(changes)
    }

    /// Removes a node by force. Returns the names of the services that leave data behind, each with a warning.
    pub fn remove_node(&mut self, name: &str) -> Result<Vec<(String, String)>, Error> {
        let (view, now) = (&self.view, (self.control.clock)());
        let node = find::node(view, name)?;
        node::check_not_member(view, &self.control.proposer.status().members, node)?;
        let mut warnings = Vec::new();
        for (volume, replicas) in volume_release::describe_with_replicas(view, node) {
            let warning = format!("data would be left behind on node {}: {volume}", node.name());
            warnings.extend(replicas.into_keys().map(|service| (service, warning.clone())));
        }
        let changes = node::removal(view, node, now);
        self.apply(changes).map(|()| warnings)
    }

    /// Returns the state so far.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// Returns the resulting state, before any planning.
    pub fn into_view(self) -> View {
        self.view
    }

    fn apply(&mut self, changes: impl IntoIterator<Item = Change>) -> Result<(), Error> {
        let mut changes = Vec::from_iter(changes);
        self.control.proposer.authorize_changes(&self.view, &changes)?;
        changes.extend(safety::record_paths(&self.view, &changes));
        Ok(self.view.apply(self.view.index() + 1, (self.control.clock)(), changes)?)
    }
}

//! Fake networks.

use std::collections::BTreeMap;

use async_trait::async_trait;
use docker_api::ApiError;
use docker_api::backend::{Networks, NodeNetworks};
use engine::{Error, ErrorKind};
use engine_json::container::{NetworkConnect, NetworkDisconnect, NetworkReport, NetworkReportItem};
use engine_json::{Filters, NetworkCreate, NetworkCreated, NetworkInspect, NetworkService};

use super::FakeEngine;

/// Returns a network of the host, whose id starts with its name.
pub fn network(name: &str, driver: &str) -> NetworkInspect {
    NetworkInspect {
        name: name.into(),
        id: format!("{name:0<64}"),
        scope: "local".into(),
        driver: driver.into(),
        enable_ipv4: true,
        ..NetworkInspect::default()
    }
}

#[async_trait]
impl Networks for FakeEngine {
    fn networks(&self) -> Vec<NetworkInspect> {
        let predefined = [("bridge", "bridge"), ("host", "host"), ("none", "null")];
        let predefined = predefined.map(|(name, driver)| network(name, driver));
        let created = self.inner.lock().unwrap().networks.clone();
        predefined.into_iter().chain(created).collect()
    }

    async fn cluster_network_name(&self, reference: &str) -> Result<String, Error> {
        Err(Error::new(ErrorKind::NotFound, format!("network {reference} not found")))
    }

    async fn create_network(&self, body: NetworkCreate) -> Result<NetworkCreated, Error> {
        let driver = if body.driver.is_empty() { "bridge" } else { &body.driver };
        if driver == "host" {
            let text = "only one instance of \"host\" network is allowed";
            return Err(Error::new(ErrorKind::Forbidden, text));
        }
        let new_network = network(&body.name, driver);
        let created = NetworkCreated { id: new_network.id.clone(), warning: String::new() };
        self.inner.lock().unwrap().networks.push(new_network);
        Ok(created)
    }

    async fn remove_network(&self, id: &str) -> Result<(), Error> {
        self.record(format!("remove network {}", called(id)));
        self.inner.lock().unwrap().networks.retain(|network| network.id != id);
        Ok(())
    }

    async fn connect_network(&self, id: &str, body: NetworkConnect) -> Result<(), Error> {
        let aliases = body.endpoint_config.map(|endpoint| endpoint.aliases).unwrap_or_default();
        self.record(format!("connect {} to {} as {aliases:?}", body.container, called(id)));
        Ok(())
    }

    async fn disconnect_network(&self, id: &str, body: NetworkDisconnect) -> Result<(), Error> {
        self.record(format!("disconnect {} from {} {}", body.container, called(id), body.force));
        Ok(())
    }

    async fn prune_networks(&self, filters: Filters) -> Result<Vec<String>, Error> {
        self.record(format!("prune networks {}", filters.to_json()));
        let removed = std::mem::take(&mut self.inner.lock().unwrap().networks);
        Ok(removed.into_iter().map(|network| network.name).collect())
    }
}

#[async_trait]
impl NodeNetworks for FakeEngine {
    fn networks_of_cluster(&self) -> Vec<model::Network> {
        self.inner.lock().unwrap().networks_of_cluster.clone()
    }

    fn services_on(&self, _network: model::NetworkId) -> BTreeMap<String, NetworkService> {
        [("web".to_owned(), NetworkService { vip: "10.9.0.2".into(), ..NetworkService::default() })].into()
    }

    async fn report_own_networks(&self) -> Result<NetworkReport, ApiError> {
        Ok(NetworkReport { node: "own".into(), ..NetworkReport::default() })
    }

    async fn report_networks(&self) -> Result<Vec<NetworkReport>, ApiError> {
        let host = NetworkReportItem { kind: "host".into(), repairs: 1, ..NetworkReportItem::default() };
        let error = String::new();
        Ok(vec![NetworkReport { node: "n1".into(), revision: 7, error, parts: vec![host] }])
    }
}

/// Returns the name of a network of the host, from which its id was made, or the id of one of the cluster.
fn called(id: &str) -> &str {
    if id.len() == 64 { id.trim_end_matches('0') } else { id }
}

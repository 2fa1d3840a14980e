//! The cluster's networks on its nodes, for the Engine API.

use std::collections::BTreeMap;

use async_trait::async_trait;
use docker_api::ApiError;
use docker_api::backend::NodeNetworks;
use engine_json::NetworkService;
use engine_json::container::{NetworkReport, NetworkReportItem};
use model::{Network, NetworkId, Node};
use node_client::NodeClient;

use super::Daemon;
use task_runtime::network_report;

#[async_trait]
impl NodeNetworks for Daemon {
    fn networks_of_cluster(&self) -> Vec<Network> {
        self.overlays.in_use()
    }

    fn services_on(&self, network: NetworkId) -> BTreeMap<String, NetworkService> {
        self.overlays.services_on(network)
    }

    async fn report_own_networks(&self) -> Result<NetworkReport, ApiError> {
        let own_report =
            network_report::report(&self.host.hostname, &self.engine, &self.overlays.port_failures()).await;
        own_report.map_err(|error| ApiError::internal(format::error_chain(&error)))
    }

    async fn report_networks(&self) -> Result<Vec<NetworkReport>, ApiError> {
        let (Some(dispatcher), Some(control)) = (self.member.dispatcher(), self.member.membership().control)
        else {
            return Ok(vec![self.report_own_networks().await?]);
        };
        let responses = NodeClient::new(dispatcher).network_reports().await?;
        let view = control.view();
        let report = |node: &Node| {
            let mut report = report_of(node, responses.get(&node.id));
            view.networks().for_each(|network| add_overlap(&mut report, node, network));
            report
        };
        let mut reports: Vec<NetworkReport> = view.nodes().map(|node| report(node)).collect();
        reports.sort_by(|one, other| one.node.cmp(&other.node));
        Ok(reports)
    }
}

/// Adds to the report of a node that an overlay overlaps with a network of its host. The node itself knows only the
/// overlays of its containers, but those on other nodes cannot reach that network either.
fn add_overlap(report: &mut NetworkReport, node: &Node, network: &Network) {
    let of_host = node.description.iter().flat_map(|description| &description.host_networks);
    let overlaps =
        of_host.filter_map(|other| Some((network.subnets().find(|it| other.overlaps(*it))?, other)));
    let Some((subnet, other)) = overlaps.min_by_key(|(_, other)| other.prefix) else {
        return;
    };
    let text = format!(
        "the subnet {subnet} overlaps with the host's network {other}, which its containers cannot reach at these \
         addresses: create the network again, with a --subnet that no host uses"
    );
    let id = network.id.to_string();
    match report.parts.iter_mut().find(|part| part.id == id) {
        Some(part) => part.differences.push(text),
        None => {
            let (kind, differences) = ("network".to_owned(), vec![text]);
            report.parts.push(NetworkReportItem { kind, id, differences, ..NetworkReportItem::default() });
        }
    }
}

/// Returns the report of a node, or one with the error.
fn report_of(node: &Node, response: Option<&Result<NetworkReport, node_client::Error>>) -> NetworkReport {
    let name = node
        .description
        .as_ref()
        .map_or_else(|| node.id.to_string(), |description| description.hostname.clone());
    let error_report =
        |error: String| NetworkReport { node: name.clone(), error, ..NetworkReport::default() };
    match response {
        Some(Ok(report)) => report.clone(),
        Some(Err(error)) => error_report(error.to_string()),
        None => error_report("the node is not connected to any manager".to_owned()),
    }
}

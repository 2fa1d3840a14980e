//! Reports on the reconciliation of this host's networks, for the Engine API here and on other nodes.

use engine::Engine;
use engine_json::Time;
use engine_json::container::{NetworkReport, NetworkReportItem};
use model::PortFailure;
use network::{RepairHistory, Report, Subject};

/// Checks everything that the kernel holds for this host's networks. An error says what cannot be checked.
pub async fn report(
    node: &str,
    engine: &Engine,
    port_failures: &[PortFailure],
) -> Result<NetworkReport, network::Error> {
    let network = engine.network();
    let parts = network.report().await?;
    Ok(NetworkReport {
        node: node.to_owned(),
        revision: network.log_index(),
        error: String::new(),
        parts: parts
            .into_iter()
            .map(|report| part(report, engine))
            .chain(port_failures.iter().map(port_part))
            .collect(),
    })
}

fn port_part(failure: &PortFailure) -> NetworkReportItem {
    NetworkReportItem {
        kind: "port".to_owned(),
        name: format!("{}/{}", failure.port, failure.protocol.as_str()),
        differences: vec![format!("cannot listen: {}; {}", failure.error, failure.remedy())],
        ..NetworkReportItem::default()
    }
}

fn part(Report { subject, differences, history }: Report, engine: &Engine) -> NetworkReportItem {
    let (kind, id) = match subject {
        Subject::Host => ("host", String::new()),
        Subject::Network(id) => ("network", id),
        Subject::Container(id) => ("container", id),
    };
    // Only this host knows the names of its local networks.
    let local_network = engine.local_networks().find(&id).filter(|_| kind == "network");
    let RepairHistory { repairs, failures, last_at, last } = history;
    NetworkReportItem {
        kind: kind.to_owned(),
        name: local_network.map(|network| network.inspect.name.clone()).unwrap_or_default(),
        id,
        differences: differences.iter().map(ToString::to_string).collect(),
        repairs,
        failures,
        last_at: last_at.map(Time::from).unwrap_or_default(),
        last,
    }
}

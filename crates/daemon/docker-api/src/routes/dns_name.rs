//! The DNS names whose address records follow the nodes, an extension to Docker's API.

use engine_json::DnsNameSummary;
use model::{DnsName, DnsStatus};
use store::View;

use super::route_table::Routes;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Inspect, "/drover/dns-names", list)
        .post(Permission::Administer, "/drover/dns-names/{name}", add)
        .delete(Permission::Administer, "/drover/dns-names/{name}", remove)
}

async fn list(app: App) -> RouteResult {
    let view = app.control()?.linearizable_view().await?;
    Ok(respond::ok(&Vec::from_iter(view.dns_names().map(|(name, entry)| summary(&view, name, entry)))))
}

async fn add(app: App, Name(name): Name, query: Query) -> RouteResult {
    Ok(respond::ok(&app.control()?.add_dns_name(&name, query.text("secret")).await?))
}

async fn remove(app: App, Name(name): Name) -> RouteResult {
    app.control()?.remove_dns_name(&name).await?;
    Ok(respond::no_content())
}

fn summary(view: &View, name: &str, entry: &DnsName) -> DnsNameSummary {
    let DnsName { secret, status, records, foreign } = entry;
    let (status, error) =
        match if dns_records::is_suspended(view, entry) { &DnsStatus::Suspended } else { status } {
            DnsStatus::Pending => ("pending", ""),
            DnsStatus::Current => ("current", ""),
            DnsStatus::Failing { message, .. } => ("failing", message.as_str()),
            DnsStatus::Suspended => ("suspended", ""),
        };
    let present = records.iter().filter(|(_, record)| record.ttl_seconds.is_some());
    DnsNameSummary {
        name: name.to_owned(),
        secret: secret.clone(),
        status: status.to_owned(),
        error: error.to_owned(),
        addresses: present.map(|(address, _)| address.to_string()).collect(),
        foreign_addresses: foreign.iter().map(ToString::to_string).collect(),
    }
}

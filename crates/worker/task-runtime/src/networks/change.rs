//! Applies changes of tasks, services and certificates, without visiting other services.

use std::time::Instant;

use agent::{NetworkChange, OverlayChange, ServiceChange};
use model::NetworkId;

use super::{Networks, named_services, peer, virtual_ips};
use crate::ingress_table::{self, port_delta, route_delta, service_ports};
use crate::{NetworkError, proxied_services};

impl Networks {
    /// Applies a change in the order of [`Networks::apply`], which has to follow after an error.
    pub async fn change(&self, change: NetworkChange) -> Result<(), NetworkError> {
        for (id, OverlayChange { peers, .. }) in &change.overlays {
            self.lost_endpoints.lock().change(*id, &peers.removed, &peers.added, Instant::now());
        }
        self.tunnel.change_peers(&change.tunnel_peers).await?;
        self.dns_server.apply_change(&change);
        let deltas: Vec<_> = change.networks().into_iter().map(|id| endpoint_delta(id, &change)).collect();
        if !deltas.is_empty() {
            self.network.apply_deltas(deltas).await?;
        }
        if let Some(services) = &change.services {
            self.change_redirects(services).await?;
            self.services.send_modify(|applied| {
                for service in named_services(&services.before) {
                    applied.remove(&service);
                }
                applied.extend(named_services(&services.after));
            });
        }
        let has_proxy_table = self.has_proxy_table.lock().await;
        if *has_proxy_table {
            self.change_proxy(&change).await?;
        }
        self.network.set_log_index(change.log_index);
        Ok(())
    }

    async fn change_redirects(&self, services: &ServiceChange) -> Result<(), NetworkError> {
        let before = proxied_services::virtual_ips(&services.before);
        let after = proxied_services::virtual_ips(&services.after);
        let is_changed = proxied_services::destinations(&before) != proxied_services::destinations(&after);
        self.proxied.send_modify(|proxied| {
            for key in before.keys() {
                proxied.remove(key);
            }
            proxied.extend(after);
        });
        if is_changed {
            let destinations = proxied_services::destinations(&self.proxied.borrow());
            self.network.set_proxied(destinations).await?;
        }
        Ok(())
    }

    /// Changes the table of the proxy. `has_proxy_table` must be locked.
    async fn change_proxy(&self, change: &NetworkChange) -> Result<(), NetworkError> {
        let NetworkChange { log_index: _, overlays, ports, services, routes, lost_tasks, tunnel_peers: _ } =
            change;
        let ports: Vec<_> = ports.iter().filter_map(|(port, backends)| port_delta(*port, backends)).collect();
        if !ports.is_empty() {
            self.change_table(move |dataplane| dataplane.apply_deltas(ports)).await?;
        }
        let tables = services.as_ref().map(table_change).filter(|tables| tables.before != tables.after);
        if let Some(mut tables) = tables {
            self.withhold_reserved_ports(&mut tables);
            self.network.change_service_ports(&service_ports(&tables.before), service_ports(&tables.after));
            self.change_table(move |dataplane| dataplane.change_services(&tables)).await?;
        }
        let routes: Vec<_> =
            routes.iter().map(|(service, backends)| route_delta(*service, backends)).collect();
        if !routes.is_empty() {
            self.change_table(move |dataplane| dataplane.apply_route_deltas(routes)).await?;
        }
        let virtual_ips = proxied_services::deltas(&self.proxied.borrow(), overlays);
        if !virtual_ips.is_empty() {
            self.change_table(move |dataplane| dataplane.apply_virtual_ip_deltas(virtual_ips)).await?;
        }
        self.mark_lost(lost_tasks).await
    }

    fn withhold_reserved_ports(&self, tables: &mut ingress::ServiceChange) {
        let reserved = self.reserved_ports();
        let (before, after) =
            (reserved.remove_from(&mut tables.before), reserved.remove_from(&mut tables.after));
        self.withheld_ports.send_modify(|withheld| {
            withheld.retain(|failure| !before.contains(failure));
            withheld.extend(after);
            withheld.sort_by_key(|failure| (failure.port, failure.transport));
        });
    }
}

fn table_change(ServiceChange { before, after }: &ServiceChange) -> ingress::ServiceChange {
    ingress::ServiceChange { before: ingress_table::part(before), after: ingress_table::part(after) }
}

fn endpoint_delta(id: NetworkId, change: &NetworkChange) -> network::EndpointDelta {
    let unchanged = OverlayChange::default();
    let OverlayChange { peers, endpoints: _, backends } = change.overlays.get(&id).unwrap_or(&unchanged);
    let [before, after] = change.replaced_on(id).map(|side| side.map(virtual_ips).unwrap_or_default());
    network::EndpointDelta {
        network_id: id.to_string(),
        removed: peers.removed.iter().map(peer).collect(),
        added: peers.added.iter().map(peer).collect(),
        backends: backends
            .iter()
            .map(|(address, delta)| (*address, delta.removed.clone(), delta.added.clone()))
            .collect(),
        removed_virtual_ips: before.iter().map(|virtual_ip| virtual_ip.address).collect(),
        put_virtual_ips: after,
    }
}

#[cfg(test)]
mod tests;

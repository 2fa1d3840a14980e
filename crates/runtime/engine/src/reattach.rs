//! Attaching running containers to overlays again after the managers have lost their attachments.

use std::net::Ipv4Addr;

use engine_json::container::EndpointSettings;

use crate::lifecycle::LifecycleState;
use crate::table::ContainerEntry;
use crate::{Engine, Error, ErrorKind};

/// The interface of a running standalone container on an overlay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverlayEndpoint {
    pub container: String,
    pub network_id: String,
    pub address: Ipv4Addr,
}

impl Engine {
    /// Returns the interfaces of all running standalone containers on overlays.
    pub fn overlay_endpoints(&self) -> Vec<OverlayEndpoint> {
        let entries = self.table().all();
        entries.iter().flat_map(|entry| self.overlay_endpoints_of(entry)).collect()
    }

    fn overlay_endpoints_of(&self, entry: &ContainerEntry) -> Vec<OverlayEndpoint> {
        let overlays = entry.record().overlays.clone();
        if overlays.is_empty() || entry.lifecycle().state != LifecycleState::Running {
            return Vec::new();
        }
        let interfaces = self.network().local_attachment(&entry.id).unwrap_or_default().interfaces;
        interfaces
            .into_iter()
            .filter(|interface| overlays.iter().any(|overlay| overlay.id == interface.network))
            .map(|interface| OverlayEndpoint {
                container: entry.id.to_string(),
                network_id: interface.network,
                address: interface.address,
            })
            .collect()
    }

    /// Requests the address of an endpoint again. If the managers refuse it, the container is disconnected, and then
    /// connected with a new address if possible.
    pub async fn reattach(&self, endpoint: OverlayEndpoint) -> Result<(), Error> {
        self.run_to_completion(|engine| async move { engine.reattach_inner(&endpoint).await }).await
    }

    async fn reattach_inner(&self, endpoint: &OverlayEndpoint) -> Result<(), Error> {
        let entry = self.entry(&endpoint.container)?;
        let guard = entry.operation_lock.lock().await;
        if !self.overlay_endpoints_of(&entry).contains(endpoint) {
            return Ok(());
        }
        let (record, service) = (entry.record().clone(), self.network_service());
        let network = service.find_known_network(
            &endpoint.network_id,
            &EndpointSettings::default(),
            &record.overlays,
        )?;
        let Err(error) = service.attach_to_overlay(&record, &network, Some(endpoint.address)).await else {
            return Ok(());
        };
        if !matches!(error.kind(), ErrorKind::Forbidden | ErrorKind::NotFound) {
            return Err(error);
        }
        drop(guard);
        let (container, name) = (record.name.as_str(), network.name.as_str());
        let settings = record.networking.endpoints_config.get(name).cloned().unwrap_or_default();
        self.disconnect_inner(&entry, network.clone()).await?;
        match self.connect_inner(&entry, network.clone(), settings).await {
            Ok(()) => {
                tracing::warn!(container, network = name, %error, "a container has a new address on an overlay")
            }
            Err(error) => {
                tracing::warn!(container, network = name, %error, "disconnected a container from an overlay")
            }
        }
        Ok(())
    }
}

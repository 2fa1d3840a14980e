//! The CDI devices of this host.

use cdi::{ContainerEdits, Registry};
use container_config::spec::{HostSettings, RequestedDevices};

use crate::engine::run_blocking;
use crate::{Engine, Error};

impl Engine {
    /// Reads the CDI specifications. They are not cached, since they change with the drivers of devices.
    pub async fn cdi_registry(&self) -> Registry {
        let dirs = self.containers().options().cdi_spec_dirs.clone();
        run_blocking(move || Registry::read(&dirs)).await
    }

    /// Returns the edits for the devices that a container requests.
    pub(crate) async fn device_edits(&self, settings: &HostSettings) -> Result<ContainerEdits, Error> {
        if settings.device_requests.is_empty() {
            return Ok(ContainerEdits::default());
        }
        Ok(RequestedDevices::resolve(&settings.device_requests, &self.cdi_registry().await)?)
    }
}

//! The access to DNS providers, as an interface, so that the controller also runs in the simulation.

use async_trait::async_trait;
use dns_provider::{Action, Address, Addresses, Config, Error, Provider};

/// The source of the clients of providers.
pub trait Connector: Send + Sync {
    /// Creates a client that also trusts the certificates in a PEM text.
    fn connect(&self, config: Config, ca_pem: &str) -> Result<Box<dyn Zone>, Error>;
}

/// The address records at a provider, as [`Provider`] reads and changes them.
#[async_trait]
pub trait Zone: Send + Sync {
    async fn addresses(&self, name: &str) -> Result<Addresses, Error>;

    async fn apply(&self, action: Action, name: &str, address: Address) -> Result<(), Error>;
}

impl Connector for acme::HttpsConnector {
    fn connect(&self, config: Config, ca_pem: &str) -> Result<Box<dyn Zone>, Error> {
        Ok(Box::new(acme::Connector::dns_provider(self, config, ca_pem)?))
    }
}

#[async_trait]
impl Zone for Provider {
    async fn addresses(&self, name: &str) -> Result<Addresses, Error> {
        Provider::addresses(self, name).await
    }

    async fn apply(&self, action: Action, name: &str, address: Address) -> Result<(), Error> {
        self.apply_address(action, name, address).await
    }
}

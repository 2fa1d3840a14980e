//! Publishes the TXT records of DNS-01 challenges (RFC 8555, section 8.4), and the A and AAAA records of nodes.
//!
//! * [`Config`]: the settings and credentials of a provider, from the text of a secret.
//! * [`Provider`]: adds and removes a record by RFC 2136, Cloudflare's API or an HTTP hook, and waits until the name
//!   servers have it.
//!
//! It knows nothing of orders and nodes, and repeats no failed request.

mod cloudflare;
mod config;
mod error;
mod hook;
mod name_server;
mod propagation;
mod rfc2136;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use http_client::{Proxies, Tls};
use serde_json::Value;

use crate::config::Api;
pub use crate::config::{Config, ConfigError};
pub use crate::error::Error;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// The TTL of new records: the lowest that Cloudflare allows for all customers.
pub const TTL_SECONDS: u32 = 60;

/// A TXT record.
#[derive(Debug, Clone, Copy)]
pub struct Record<'a> {
    /// Without a final dot.
    pub name: &'a str,
    pub value: &'a str,
}

/// An A or AAAA record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Address {
    pub ip: IpAddr,
    pub ttl_seconds: u32,
}

impl Address {
    /// Returns the type of the record.
    pub fn record_type(ip: IpAddr) -> &'static str {
        if ip.is_ipv4() { "A" } else { "AAAA" }
    }
}

/// The A and AAAA records of a name: the TTL in seconds, by address.
pub type Addresses = BTreeMap<IpAddr, u32>;

/// A change of one value. Other values of the name stay: a domain and its wildcard share the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Add,
    Remove,
}

/// The client of a provider.
pub struct Provider {
    config: Config,
    client: reqwest::Client,
}

impl Provider {
    pub fn new(config: Config, proxies: &Proxies, tls: Tls) -> Result<Self, Error> {
        // A redirect would turn POST into GET, whose success says nothing.
        let builder = http_client::builder(proxies, tls).redirect(reqwest::redirect::Policy::none());
        Ok(Self { config, client: builder.timeout(REQUEST_TIMEOUT).build()? })
    }

    /// Returns the name of the record that answers the challenge for a host or a wildcard.
    pub fn record_name(&self, host: &str) -> String {
        let standard = || format!("_acme-challenge.{}", host.trim_start_matches("*."));
        self.config.record_name.clone().unwrap_or_else(standard)
    }

    /// Adds or removes a record. Both can be repeated.
    pub async fn apply(&self, action: Action, record: Record<'_>) -> Result<(), Error> {
        match &self.config.api {
            Api::Rfc2136(server) => server.apply(action, record).await,
            Api::Cloudflare(api) => api.apply(&self.client, action, record).await,
            Api::Hook(hook) => hook.apply(&self.client, action, record).await,
        }
    }

    /// Returns the address records of a name itself, and not those of a wildcard that covers it. A CNAME is an error.
    pub async fn addresses(&self, name: &str) -> Result<Addresses, Error> {
        match &self.config.api {
            Api::Rfc2136(server) => server.addresses(name).await,
            Api::Cloudflare(api) => api.addresses(&self.client, name).await,
            Api::Hook(hook) => hook.addresses(&self.client, name).await,
        }
    }

    /// Adds or removes an address record. Both can be repeated, and adding an existing record sets its TTL.
    pub async fn apply_address(&self, action: Action, name: &str, address: Address) -> Result<(), Error> {
        match &self.config.api {
            Api::Rfc2136(server) => server.apply_address(action, name, address).await,
            Api::Cloudflare(api) => api.apply_address(&self.client, action, name, address).await,
            Api::Hook(hook) => hook.apply_address(&self.client, action, name, address).await,
        }
    }

    /// Waits until all name servers have a record. After the timeout, returns the reason why that is not known.
    pub async fn wait_for(&self, record: Record<'_>) -> Result<(), Error> {
        propagation::wait_for(&self.config, record).await
    }
}

/// Returns a name and the domains above it, the longest first.
fn domains(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1))
}

/// Returns the body of a response, which is `null` unless it is JSON.
async fn read_json(response: reqwest::Response) -> Result<Value, Error> {
    let body = Limited::new(http::Response::from(response).into_body(), RESPONSE_BYTES_MAX);
    Ok(serde_json::from_slice(&body.collect().await.map_err(Error::Request)?.to_bytes()).unwrap_or_default())
}

//! The current list of trusted proxies, shared by threads.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{PoisonError, RwLock};

use crate::Fields;
use http1::{ClientInfo, ProxyRole};
use route::TrustedProxies;

/// The trusted proxies of a node.
#[derive(Debug, Default)]
pub struct Trust {
    proxies: RwLock<TrustedProxies>,
    /// Saves the lock in clusters without any.
    has_proxies: AtomicBool,
}

impl Trust {
    pub fn replace(&self, proxies: TrustedProxies) {
        self.has_proxies.store(!proxies.is_empty(), Ordering::Relaxed);
        *self.proxies.write().unwrap_or_else(PoisonError::into_inner) = proxies;
    }

    pub fn includes(&self, peer: IpAddr) -> bool {
        self.has_proxies.load(Ordering::Relaxed)
            && self.proxies.read().unwrap_or_else(PoisonError::into_inner).contains(peer)
    }

    /// Returns the role in which the next request of a peer is read.
    pub fn role_for(&self, peer: ClientInfo) -> ProxyRole {
        if peer.role.is_edge() && self.includes(peer.client.ip()) {
            ProxyRole::BehindProxy
        } else {
            peer.role
        }
    }

    /// Returns the client of a request that was read in the role [`ProxyRole::BehindProxy`], and rewrites its fields.
    pub fn resolve(&self, fields: &mut impl Fields, peer: ClientInfo, host: &[u8]) -> ClientInfo {
        crate::forwarded::origin::resolve(
            fields,
            peer,
            host,
            &self.proxies.read().unwrap_or_else(PoisonError::into_inner),
        )
    }
}

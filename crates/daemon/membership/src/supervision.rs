//! Supervision of the node: retries a failed start, and follows changes of the host's address.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use timing::Backoff;

use super::addresses::{Addresses, Interface, interfaces};
use super::state_dir::{NodeRecord, Stored};
use super::status::LocalState;
use super::{ActiveNode, Member};

/// Interval between checks of the node's address. Two checks and a restart must take less time than the heartbeat
/// timeout, after which the node's tasks are replaced.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The pause after a failed start.
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(2), max: Duration::from_secs(60) };

/// The failed attempts to start the node, or to change its address.
#[derive(Default)]
struct Attempts {
    /// The number of consecutive failures.
    failures: u32,
    /// The time of the last attempt.
    last_at: Option<Instant>,
    /// The addresses of the host at the last attempt. A change ends the backoff.
    interfaces: Vec<Interface>,
    /// The new addresses of the node at the last check.
    new_addresses: Option<Addresses>,
}

impl Attempts {
    fn is_due(&self, interfaces: &[Interface]) -> bool {
        self.interfaces != interfaces
            || self.last_at.is_none_or(|at| at.elapsed() >= BACKOFF.after(self.failures))
    }
}

impl Member {
    /// Supervises the node while the daemon runs.
    pub async fn supervise(&self) {
        let mut attempts = Attempts::default();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let mut active = self.active.lock().await;
            let is_well = match &*active {
                Some(active) => active.addresses.are_on_host(),
                None => self.membership().state != LocalState::Error,
            };
            self.is_address_missing.store(active.is_some() && !is_well, Ordering::Relaxed);
            if is_well {
                attempts = Attempts::default();
            } else {
                self.recover(&mut active, &mut attempts).await;
            }
        }
    }

    /// Starts the node again if it does not run, and anew if it has another address.
    async fn recover(&self, active: &mut Option<ActiveNode>, attempts: &mut Attempts) {
        let interfaces = interfaces();
        let new_addresses = self.changed_addresses(active.as_ref(), &interfaces);
        // Required by two checks in a row, since an address may disappear for a moment.
        let is_settled = new_addresses == attempts.new_addresses;
        attempts.new_addresses.clone_from(&new_addresses);
        if !attempts.is_due(&interfaces) {
            return;
        }
        match new_addresses {
            Some(addresses) if is_settled => self.change_addresses(active, addresses).await,
            None if active.is_none() => self.restore(active).await,
            Some(_) | None => return,
        }
        attempts.failures = if active.is_some() { 0 } else { attempts.failures + 1 };
        attempts.last_at = Some(Instant::now());
        attempts.interfaces = interfaces;
    }

    /// Returns the new addresses of the node, if this host no longer has the current ones and others have replaced
    /// them.
    fn changed_addresses(&self, active: Option<&ActiveNode>, interfaces: &[Interface]) -> Option<Addresses> {
        let addresses = match active {
            Some(active) => active.addresses.clone(),
            None => match self.state_dir.read() {
                Ok(Stored::Complete(record)) => record.addresses,
                Ok(Stored::Absent | Stored::Incomplete) | Err(_) => return None,
            },
        };
        addresses.after_address_change(&self.state_dir.link()?, interfaces)
    }

    /// Restarts the node with other addresses, which it then reports to the cluster.
    async fn change_addresses(&self, active: &mut Option<ActiveNode>, addresses: Addresses) {
        if let Some(running) = active.take() {
            running.stop().await;
        }
        let (new_address, data_path) = (addresses.advertise, addresses.data_path);
        if let Ok(Stored::Complete(record)) = self.state_dir.read() {
            tracing::warn!(advertise = %new_address, %data_path, "this node's address has changed");
            if let Err(error) = self.state_dir.write(&NodeRecord { addresses, ..record }) {
                tracing::error!(%error, "cannot save this node's new address");
            }
        }
        self.restore(active).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_and_ends_when_an_address_appears() {
        let seconds = [1, 2, 3, 5, 6, 100].map(|failures| BACKOFF.after(failures).as_secs());
        assert_eq!(seconds, [2, 4, 8, 32, 60, 60]);
        let eth0: Vec<Interface> = vec![("eth0".into(), "192.0.2.7".parse().unwrap())];

        let tried = Attempts { failures: 9, last_at: Some(Instant::now()), ..Attempts::default() };

        assert!(Attempts::default().is_due(&[]) && !tried.is_due(&[]) && tried.is_due(&eth0));
    }
}

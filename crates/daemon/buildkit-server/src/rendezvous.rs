//! Objects that one request registers and others look up. Clients send these requests at the same time, so a look-up waits.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;

use crate::{Error, Owner};

/// The time between requests that belong together. Each may need its own connection over SSH.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(15);

type Table<T> = watch::Sender<HashMap<(Owner, String), T>>;

/// Objects by their owner and an id that the owner has chosen.
pub(crate) struct Rendezvous<T> {
    /// The name of the objects in errors.
    kind: &'static str,
    timeout: Duration,
    table: Table<T>,
}

/// Removes its object when it is dropped.
pub(crate) struct Registration<T> {
    key: (Owner, String),
    table: Table<T>,
}

/// An object that only the first request gets.
pub(crate) type Once<T> = Arc<Mutex<Option<T>>>;

impl<T: Clone> Rendezvous<T> {
    pub fn new(kind: &'static str) -> Self {
        Self::with_timeout(kind, ARRIVAL_TIMEOUT)
    }

    pub fn with_timeout(kind: &'static str, timeout: Duration) -> Self {
        Self { kind, timeout, table: Table::default() }
    }

    pub fn register(&self, owner: &Owner, id: &str, object: T) -> Result<Registration<T>, Error> {
        let key = (owner.clone(), id.to_owned());
        let is_new = self.table.send_if_modified(|table| {
            let Entry::Vacant(entry) = table.entry(key.clone()) else { return false };
            entry.insert(object);
            true
        });
        if !is_new {
            return Err(Error::Duplicate { kind: self.kind, id: key.1 });
        }
        Ok(Registration { key, table: self.table.clone() })
    }

    /// Returns an object that is registered now.
    pub fn get(&self, owner: &Owner, id: &str) -> Result<T, Error> {
        self.table.borrow().get(&(owner.clone(), id.to_owned())).cloned().ok_or_else(|| self.not_found(id))
    }

    /// Returns an object as soon as it is registered.
    pub async fn wait_for(&self, owner: &Owner, id: &str) -> Result<T, Error> {
        let (key, mut tables) = ((owner.clone(), id.to_owned()), self.table.subscribe());
        let table =
            tokio::time::timeout(self.timeout, tables.wait_for(|table| table.contains_key(&key))).await;
        table.ok().and_then(|table| table.ok()?.get(&key).cloned()).ok_or_else(|| self.not_found(id))
    }

    fn not_found(&self, id: &str) -> Error {
        Error::NotFound { kind: self.kind, id: id.to_owned() }
    }
}

impl<T: Send + 'static> Rendezvous<Once<T>> {
    /// Keeps an object for one request, and drops it if none arrives in time.
    pub fn offer(&self, owner: &Owner, id: &str, object: T) -> Result<(), Error> {
        let registration = self.register(owner, id, Arc::new(Mutex::new(Some(object))))?;
        let expiry = tokio::time::sleep(self.timeout);
        tokio::spawn(async move {
            expiry.await;
            drop(registration);
        });
        Ok(())
    }

    pub async fn take(&self, owner: &Owner, id: &str) -> Result<T, Error> {
        let offered = self.wait_for(owner, id).await?;
        offered.lock().unwrap_or_else(PoisonError::into_inner).take().ok_or_else(|| self.not_found(id))
    }
}

impl<T> Drop for Registration<T> {
    fn drop(&mut self) {
        // Dropped after the lock is released. Nobody waits for a removal.
        let mut removed = None;
        self.table.send_if_modified(|table| {
            removed = table.remove(&self.key);
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: Owner = Owner::Local(1);
    const BOB: Owner = Owner::Local(2);

    #[tokio::test]
    async fn object_is_visible_to_its_owner_while_it_is_registered() {
        let sessions = Rendezvous::with_timeout("session", Duration::from_millis(100));
        let register = async { sessions.register(&ALICE, "a", 7).unwrap() };

        let (own, foreign, registration) =
            tokio::join!(sessions.wait_for(&ALICE, "a"), sessions.wait_for(&BOB, "a"), register);

        assert_eq!((own.ok(), foreign.ok()), (Some(7), None));
        assert!(sessions.register(&ALICE, "a", 8).is_err());
        assert_eq!(sessions.get(&ALICE, "a").unwrap(), 7);
        drop(registration);
        assert!(sessions.get(&ALICE, "a").is_err());
    }

    #[tokio::test]
    async fn offer_is_taken_once() {
        let uploads = Rendezvous::new("upload");

        uploads.offer(&ALICE, "a", 7).unwrap();

        assert_eq!(uploads.take(&ALICE, "a").await.unwrap(), 7);
        assert!(uploads.take(&ALICE, "a").await.is_err());
    }
}

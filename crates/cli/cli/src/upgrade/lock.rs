//! The cluster's lock that keeps upgrades from running at the same time.

use std::time::{Duration, SystemTime};

use client::{EngineClient, Error, Route};
use tokio::sync::oneshot;

use super::requests::with_timeout;

/// A third of the time after which the lock expires.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The lock of this command.
pub(super) struct Lock {
    id: String,
}

impl Lock {
    /// Takes the lock, or fails if another upgrade has it.
    pub async fn take(engine: &EngineClient) -> Result<Self, Error> {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let id = format!("{}-{}", now.as_nanos(), std::process::id());
        post(engine, &id, "lock").await?;
        Ok(Self { id })
    }

    /// Marks a request as one of this upgrade.
    pub fn add_to(&self, route: Route) -> Route {
        route.with("upgrade", &self.id)
    }

    /// Renews the lock until `work` has ended, and then releases it.
    pub async fn hold<T>(&self, engine: &EngineClient, work: impl Future<Output = T>) -> T {
        let id = &self.id;
        let (end, mut ended) = oneshot::channel::<()>();
        let work = async move {
            let result = work.await;
            drop(end);
            result
        };
        // A renewal is not cancelled, because it could then arrive after the release.
        let renewal = async {
            while tokio::time::timeout(RENEWAL_INTERVAL, &mut ended).await.is_err() {
                // It fails while managers restart. If the lock is lost, the next installation is refused.
                let _repeated = post(engine, id, "lock").await;
            }
        };
        let (result, ()) = tokio::join!(work, renewal);
        let _expires_otherwise = post(engine, id, "unlock").await;
        result
    }
}

async fn post(engine: &EngineClient, id: &str, verb: &str) -> Result<(), Error> {
    let route = Route::new(format!("/drover/upgrades/{id}/{verb}"));
    with_timeout(REQUEST_TIMEOUT, engine.post_empty(route)).await.map(|_| ())
}

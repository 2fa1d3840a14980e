//! The lock that keeps upgrades from running at the same time.

use std::time::Duration;

use model::{Cluster, Timestamp, UpgradeHolder, UpgradeLock};
use store::{Change, View};

use crate::{Control, Error, ErrorKind};

/// The time after which a lock expires unless it is renewed.
const LOCK_DURATION: Duration = Duration::from_secs(30);
const ID_BYTES_MAX: usize = 64;

impl Control {
    /// Takes or renews the lock of upgrades. It fails with [`ErrorKind::AlreadyExists`] if another holder has it.
    pub async fn lock_upgrade(&self, holder: &UpgradeHolder) -> Result<(), Error> {
        if matches!(holder, UpgradeHolder::Client(id) if id.len() > ID_BYTES_MAX) {
            let message = format!("the id of an upgrade must have at most {ID_BYTES_MAX} bytes");
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        let locked = self.proposer.update(|view| {
            let now = self.proposer.now();
            if let Some(other) = valid_lock(view, now).filter(|lock| lock.holder != *holder) {
                return Err(conflict(view, other, now));
            }
            let lock = UpgradeLock { holder: holder.clone(), expires_at: now.plus(LOCK_DURATION) };
            Ok(replacement(view, Some(lock)))
        });
        locked.await.map(|_| ())
    }

    /// Releases the lock of upgrades if this holder has it.
    pub async fn unlock_upgrade(&self, holder: &UpgradeHolder) -> Result<(), Error> {
        let unlocked = self.proposer.update(|view| {
            let is_holder = stored_lock(view).is_some_and(|lock| lock.holder == *holder);
            Ok::<_, Error>(if is_holder { replacement(view, None) } else { Vec::new() })
        });
        unlocked.await.map(|_| ())
    }

    /// Returns the holder of the lock of upgrades, unless it has expired.
    pub async fn upgrade_holder(&self) -> Result<Option<UpgradeHolder>, Error> {
        let view = self.linearizable_view().await?;
        Ok(valid_lock(&view, self.proposer.now()).map(|lock| lock.holder.clone()))
    }

    /// Fails if this manager knows that a client other than this one has the lock of upgrades. It needs no quorum.
    pub fn check_upgrade_client(&self, client: Option<&UpgradeHolder>) -> Result<(), Error> {
        let (view, now) = (self.view(), self.proposer.now());
        let is_other = |lock: &&UpgradeLock| {
            matches!(lock.holder, UpgradeHolder::Client(_)) && Some(&lock.holder) != client
        };
        valid_lock(&view, now).filter(is_other).map_or(Ok(()), |other| Err(conflict(&view, other, now)))
    }
}

fn stored_lock(view: &View) -> Option<&UpgradeLock> {
    view.cluster()?.upgrade_lock.as_ref()
}

fn valid_lock(view: &View, now: Timestamp) -> Option<&UpgradeLock> {
    stored_lock(view).filter(|lock| lock.is_valid(now))
}

fn replacement(view: &View, upgrade_lock: Option<UpgradeLock>) -> Vec<Change> {
    let cluster = view.cluster().map(|cluster| Cluster { upgrade_lock, ..(**cluster).clone() });
    cluster.into_iter().map(|cluster| Change::Put(cluster.into())).collect()
}

fn conflict(view: &View, lock: &UpgradeLock, now: Timestamp) -> Error {
    let activity = match &lock.holder {
        UpgradeHolder::Client(_) => "is in progress".to_owned(),
        UpgradeHolder::Installation { node, digest: _ } => {
            let name = view.node(*node).map_or_else(|| node.to_string(), |node| node.name());
            format!("is restarting node {name}")
        }
    };
    let seconds = lock.expires_at.duration_since(now).as_secs() + 1;
    let message = format!(
        "another upgrade {activity}: wait until it has ended. If it was interrupted, its lock expires in {seconds} s"
    );
    Error::new(ErrorKind::AlreadyExists, message)
}

//! The container table: all containers by ID and by name.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use container_config::health::Health;
use container_config::names;
use container_config::restart::UserAction;
use tokio::sync::{Notify, watch};

use crate::lifecycle::{Lifecycle, LifecycleState};
use crate::nested_database::OpenDatabases;
use crate::record::{Origin, Record};
use crate::task_restart::PendingRestart;
use crate::{ContainerId, Error};

/// The shared state of one container.
pub(crate) struct ContainerEntry {
    pub id: ContainerId,
    record: Mutex<Record>,
    /// The error that makes the container unusable, if a record of it is unreadable.
    pub record_error: Option<String>,
    /// Whether the record on disk is older than this one; changed only with access to the record.
    pub is_unwritten: AtomicBool,
    /// The lifecycle state; written by `lifecycle` only.
    pub lifecycle: watch::Sender<Lifecycle>,
    /// Held while the container is started, stopped or removed, but never while waiting for a running container.
    pub operation_lock: tokio::sync::Mutex<()>,
    /// The last user action in the current run.
    user_action: Mutex<UserAction>,
    /// Whether `AutoRemove` is suspended, because the container is being restarted by a user.
    pub is_auto_remove_suspended: AtomicBool,
    /// Whether the container is that of a task which has to stop.
    pub is_stopping_task: AtomicBool,
    pub open_databases: OpenDatabases,
    /// The end of the grace period of a task that has got its stop signal.
    pub stop_deadline: OnceLock<Instant>,
    /// The latest request to restart a task, until its runner takes it.
    pub pending_restart: watch::Sender<Option<PendingRestart>>,
    /// Wakes the task that waits for an automatic restart, after a user started, stopped or removed the container.
    pub restart_interrupt: Notify,
    /// The health; written by the task that monitors the container.
    pub health: watch::Sender<Health>,
    /// The end of the last freeze, or the deadline of the current one.
    pub frozen_until: watch::Sender<Option<tokio::time::Instant>>,
}

impl ContainerEntry {
    pub(crate) fn new(record: Record, lifecycle: Lifecycle) -> ContainerEntry {
        ContainerEntry {
            id: record.id.clone(),
            record: Mutex::new(record),
            record_error: None,
            is_unwritten: AtomicBool::new(false),
            lifecycle: watch::Sender::new(lifecycle),
            operation_lock: tokio::sync::Mutex::default(),
            user_action: Mutex::default(),
            is_auto_remove_suspended: AtomicBool::new(false),
            is_stopping_task: AtomicBool::new(false),
            open_databases: OpenDatabases::default(),
            stop_deadline: OnceLock::new(),
            pending_restart: watch::Sender::new(None),
            restart_interrupt: Notify::new(),
            frozen_until: watch::Sender::new(None),
            health: watch::Sender::new(Health::without_check()),
        }
    }

    /// Returns the entry of a container with an unreadable record.
    pub(crate) fn dead(record: Record, record_error: String) -> ContainerEntry {
        let lifecycle = Lifecycle { state: LifecycleState::Dead, ..Lifecycle::default() };
        ContainerEntry { record_error: Some(record_error), ..ContainerEntry::new(record, lifecycle) }
    }

    /// Returns an error if the container is being removed, or if a record of it is unreadable.
    ///
    /// The caller must hold the operation lock: the container may have been removed while it waited for the lock.
    pub(crate) fn check_usable(&self) -> Result<(), Error> {
        let name = self.name();
        if matches!(self.lifecycle().state, LifecycleState::Removing | LifecycleState::Removed) {
            return Err(Error::conflict(format!(
                "container {name} is marked for removal and cannot be changed"
            )));
        }
        let Some(record_error) = &self.record_error else { return Ok(()) };
        Err(Error::conflict(format!(
            "container {name} cannot be used: {record_error}; its files are kept: repair the record and restart the \
             daemon, or remove the container"
        )))
    }

    /// Locks the record. The guard must not be held across an `.await`.
    pub(crate) fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn user_action(&self) -> UserAction {
        *self.user_action.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_user_action(&self, user_action: UserAction) {
        *self.user_action.lock().unwrap_or_else(PoisonError::into_inner) = user_action;
    }

    /// Returns the name without a leading slash.
    pub(crate) fn name(&self) -> String {
        self.record().name.clone()
    }

    /// Returns the lifecycle state.
    pub(crate) fn lifecycle(&self) -> Lifecycle {
        self.lifecycle.borrow().clone()
    }
}

const SHORT_ID_CHARS: usize = 12;

/// All containers by ID, and the owner of each name.
#[derive(Default)]
pub(crate) struct ContainerTable {
    by_id: BTreeMap<ContainerId, Arc<ContainerEntry>>,
    /// The container ID by name. A name is reserved before its container is created, and until it has been removed.
    owners: BTreeMap<String, ContainerId>,
}

impl ContainerTable {
    /// Reserves a name for a container, or a random one for `None`.
    pub(crate) fn reserve_name(&mut self, name: Option<&str>, id: &ContainerId) -> Result<String, Error> {
        let name = match name {
            None => names::random(&mut rand::rng(), |name| !self.owners.contains_key(name)),
            Some(name) => {
                let name = names::validate(name)?;
                if let Some(owner) = self.owners.get(name) {
                    return Err(Error::conflict(format!(
                        "Conflict. The container name \"/{name}\" is already in use by container \"{owner}\". \
                         You have to remove (or rename) that container to be able to reuse that name."
                    )));
                }
                name.to_owned()
            }
        };
        self.owners.insert(name.clone(), id.to_owned());
        Ok(name)
    }

    /// Releases a name.
    pub(crate) fn release_name(&mut self, name: &str) {
        self.owners.remove(name);
    }

    /// Inserts a container whose name is reserved already.
    pub(crate) fn insert(&mut self, entry: Arc<ContainerEntry>) {
        self.by_id.insert(entry.id.clone(), entry);
    }

    /// Removes a container and releases its name.
    pub(crate) fn remove(&mut self, id: &ContainerId) {
        self.by_id.remove(id);
        self.owners.retain(|_, owner| owner != id);
    }

    /// Returns a container by ID, by name with or without a leading slash, or by an unambiguous prefix of its ID.
    pub(crate) fn find(&self, name_or_id: &str) -> Result<Arc<ContainerEntry>, Error> {
        let name = name_or_id.strip_prefix('/').unwrap_or(name_or_id);
        let by_name = || self.owners.get(name).and_then(|id| self.by_id.get(id));
        if let Some(entry) = self.by_id.get(name_or_id).or_else(by_name) {
            return Ok(entry.clone());
        }
        let mut prefix_matches = self
            .by_id
            .range::<str, _>((Bound::Included(name_or_id), Bound::Unbounded))
            .take_while(|(id, _)| !name_or_id.is_empty() && id.starts_with(name_or_id))
            .map(|(_, entry)| entry);
        match (prefix_matches.next(), prefix_matches.next()) {
            (Some(entry), None) => Ok(entry.clone()),
            (Some(_), Some(_)) => {
                Err(Error::invalid(format!("Multiple IDs found with provided prefix: {name_or_id}")))
            }
            (None, _) => Err(Error::not_found(format!("No such container: {name_or_id}"))),
        }
    }

    /// Returns all containers, sorted by ID.
    pub(crate) fn all(&self) -> Vec<Arc<ContainerEntry>> {
        self.by_id.values().cloned().collect()
    }
}

/// The container table, as the parts of the engine share it.
#[derive(Clone, Default)]
pub(crate) struct SharedTable(Arc<Mutex<ContainerTable>>);

impl SharedTable {
    /// Locks the table. The guard must not be held across an `.await`.
    pub(crate) fn lock(&self) -> MutexGuard<'_, ContainerTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a container as [`ContainerTable::find`] does, or by the host name of a replica.
    pub(crate) fn find(&self, name_or_id: &str) -> Result<Arc<ContainerEntry>, Error> {
        let found = self.lock().find(name_or_id);
        found.or_else(|error| self.find_task_by_hostname(name_or_id).ok_or(error))
    }

    /// Programs take their host name for the short ID of their container, but a bound replica keeps it from task to task.
    fn find_task_by_hostname(&self, hostname: &str) -> Option<Arc<ContainerEntry>> {
        if hostname.len() != SHORT_ID_CHARS || !hostname.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }
        let mut entries = self.lock().all();
        entries.retain(|entry| {
            let record = entry.record();
            record.origin == Origin::Task && record.config.hostname == hostname
        });
        entries
            .into_iter()
            .max_by_key(|entry| (entry.lifecycle().state == LifecycleState::Running, entry.record().created))
    }

    /// Returns the IDs of the containers that use a volume.
    pub(crate) fn containers_using_volume(&self, volume: &str) -> Vec<ContainerId> {
        self.entries_using_volume(volume).iter().map(|entry| entry.id.clone()).collect()
    }

    pub(crate) fn entries_using_volume(&self, volume: &str) -> Vec<Arc<ContainerEntry>> {
        let uses = |entry: &ContainerEntry| {
            entry.lifecycle().state != LifecycleState::Removed
                && entry.record().mounts.iter().any(|mount| mount.volume_name() == Some(volume))
        };
        let entries = self.lock().all();
        entries.into_iter().filter(|entry| uses(entry)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorKind;

    fn table(containers: &[(&str, &str)]) -> ContainerTable {
        let mut table = ContainerTable::default();
        for (id, name) in containers {
            let name = table.reserve_name(Some(name), &ContainerId::new(*id)).unwrap();
            let record = Record::sample(id, &name);
            table.insert(Arc::new(ContainerEntry::new(record, Lifecycle::default())));
        }
        table
    }

    #[test]
    fn containers_are_found_as_in_docker() {
        let table = table(&[("aa11", "web"), ("aa22", "db"), ("bb33", "aa22x"), ("cc44", "bb")]);
        for (name_or_id, expected) in [
            ("aa11", Ok("aa11")),
            ("web", Ok("aa11")),
            ("/web", Ok("aa11")),
            ("aa1", Ok("aa11")),
            ("bb", Ok("cc44")),
            ("b", Ok("bb33")),
            ("aa", Err((ErrorKind::Invalid, "Multiple IDs found with provided prefix: aa"))),
            ("x", Err((ErrorKind::NotFound, "No such container: x"))),
            ("", Err((ErrorKind::NotFound, "No such container: "))),
        ] {
            let entry = table.find(name_or_id);

            match (&entry, expected) {
                (Ok(entry), Ok(id)) => assert_eq!(entry.id.as_str(), id, "{name_or_id}"),
                (Err(error), Err((kind, text))) => assert_eq!((error.kind(), error.message()), (kind, text)),
                (_, expected) => panic!("{name_or_id}: expected {expected:?}"),
            }
        }
    }

    #[test]
    fn container_that_is_being_removed_cannot_be_changed() {
        for (state, expected) in [
            (LifecycleState::Exited, None),
            (LifecycleState::Removing, Some("container web is marked for removal and cannot be changed")),
            (LifecycleState::Removed, Some("container web is marked for removal and cannot be changed")),
        ] {
            let lifecycle = Lifecycle { state, ..Lifecycle::default() };
            let entry = ContainerEntry::new(Record::sample("aa11", "web"), lifecycle);

            let error = entry.check_usable().err();

            assert_eq!(error.as_ref().map(Error::message), expected);
        }
    }

    #[test]
    fn container_name_is_reserved_until_removal() {
        let mut table = table(&[("aa11", "web")]);

        let error = table.reserve_name(Some("/web"), &ContainerId::new("bb22")).unwrap_err();
        table.remove(&ContainerId::new("aa11"));

        assert_eq!(error.kind(), ErrorKind::Conflict);
        assert_eq!(
            error.message(),
            "Conflict. The container name \"/web\" is already in use by container \"aa11\". You have to remove \
             (or rename) that container to be able to reuse that name."
        );
        assert_eq!(table.reserve_name(Some("web"), &ContainerId::new("bb22")).unwrap(), "web");
    }
}

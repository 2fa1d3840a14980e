//! The volumes of one host, and the containers that mount them. The volumes survive a power loss.

use std::collections::BTreeMap;

use agent::{TaskAssignment, VolumeUser};
use model::{
    CopyAction, MountReport, NodeId, NodeVolume, TaskId, VolumeContent, VolumeId, VolumeInventory,
    inactive_name,
};
use tokio::sync::watch;

use super::workload::{SHARED_FILE_SYSTEM, SPREAD_VOLUME, UPLOADS_VOLUME};

/// The number of a write, which is unique in a run.
pub type Write = u32;

#[derive(Debug, Clone)]
pub struct VolumeCopy {
    pub id: VolumeId,
    pub writes: Vec<Write>,
}

/// A container with a volume. Those of the workload have one each, and write to it.
#[derive(Debug, Clone)]
pub struct User {
    pub container: String,
    pub service: String,
    pub slot: u32,
    pub node: NodeId,
    pub volume: String,
    pub target: String,
    /// Set unless it belongs to a job or to a declared sidecar.
    pub is_server: bool,
    pub is_running: bool,
}

impl User {
    pub fn of(assignment: &TaskAssignment) -> Option<Self> {
        let TaskAssignment { task, spec, .. } = assignment;
        let mount = spec.task.container.mounts.first()?;
        Some(Self {
            container: assignment.container_name(),
            service: spec.service_name.clone(),
            slot: task.slot,
            node: task.node.expect("an assigned task has a node"),
            volume: mount.source.replace("{{.Task.Slot}}", &task.slot.to_string()),
            target: mount.target.clone(),
            is_server: !task.is_job && !spec.service_labels.extensions().accepts_two_writers,
            is_running: false,
        })
    }

    /// Returns `true` if its volume stands for a database.
    pub fn is_exclusive(&self) -> bool {
        self.volume != SPREAD_VOLUME && self.volume != UPLOADS_VOLUME
    }
}

#[derive(Default)]
pub struct Copies {
    copies: BTreeMap<String, VolumeCopy>,
    /// The copies whose disks are not mounted yet.
    unmounted: BTreeMap<String, VolumeCopy>,
    removed: Vec<VolumeId>,
    /// The content of the copies that faults have destroyed.
    lost_writes: Vec<Write>,
    pub(super) users: BTreeMap<TaskId, User>,
    inventory: watch::Sender<VolumeInventory>,
}

impl Copies {
    pub fn inventory(&self) -> watch::Receiver<VolumeInventory> {
        self.inventory.subscribe()
    }

    /// Returns the running containers that mount the volume of a task.
    pub fn running_users(&self, assignment: &TaskAssignment) -> Vec<VolumeUser> {
        let Some(User { volume, service, .. }) = User::of(assignment) else { return Vec::new() };
        let running = self.users_of(&volume).filter(|(_, user)| user.is_running);
        let to_user = |(task, user): (TaskId, &User)| VolumeUser {
            processes: agent::ObservedProcesses::default(),
            is_older: task != assignment.task.id,
            task,
            container: user.container.clone(),
            volume: volume.clone(),
            is_writer: true,
            database: if user.is_exclusive() {
                agent::DatabasePresence::Whole
            } else {
                agent::DatabasePresence::None
            },
            is_same_service: user.service == service,
            is_first_use: true,
            has_other_options: true,
        };
        running.map(to_user).collect()
    }

    /// Returns the report of a container that mounts a database.
    pub fn mount_report(&self, task: TaskId) -> Option<MountReport> {
        let user = self.users.get(&task).filter(|user| user.is_exclusive())?;
        Some(MountReport { exclusive: vec![user.target.clone()], ..MountReport::default() })
    }

    pub fn unmount(&mut self, task: TaskId) {
        self.users.remove(&task);
        self.publish();
    }

    pub fn power_off(&mut self) {
        self.users.clear();
        self.publish();
    }

    pub(super) fn get(&self, name: &str) -> Option<&VolumeCopy> {
        self.copies.get(name)
    }

    /// Returns `true` if the volume has a write. One that is not mounted counts, unless another has taken its name.
    pub(super) fn has_write(&self, name: &str, write: Write) -> bool {
        self.get(name).or(self.unmounted.get(name)).is_some_and(|copy| copy.writes.contains(&write))
    }

    /// Returns `true` if the volume has a write, or had it until a fault.
    pub(super) fn has_or_lost_write(&self, name: &str, write: Write) -> bool {
        self.has_write(name, write) || self.lost_writes.contains(&write)
    }

    /// Returns `true` if the volume has no files and no container that could write some, or does not exist.
    pub(super) fn is_empty(&self, name: &str) -> bool {
        self.get(name).is_none_or(|copy| copy.writes.is_empty()) && !self.is_in_use(name)
    }

    pub(super) fn is_in_use(&self, name: &str) -> bool {
        self.users_of(name).next().is_some()
    }

    pub(super) fn users_of(&self, name: &str) -> impl Iterator<Item = (TaskId, &User)> {
        self.users.iter().filter(move |(_, user)| user.volume == name).map(|(task, user)| (*task, user))
    }

    pub(super) fn mount(&mut self, task: TaskId, user: User) {
        self.create(&user.volume);
        self.users.entry(task).or_insert(user);
        self.publish();
    }

    /// Creates an empty volume, unless one of this name exists.
    pub(super) fn create(&mut self, name: &str) {
        if self.get(name).is_none() {
            self.insert(name, VolumeCopy { id: VolumeId::from_bits(rand::random()), writes: Vec::new() });
        }
    }

    pub(super) fn insert(&mut self, name: &str, copy: VolumeCopy) {
        self.copies.insert(name.to_owned(), copy);
        self.publish();
    }

    pub(super) fn append(&mut self, name: &str, writes: &[Write]) {
        self.copies.get_mut(name).expect("a volume in use is not removed").writes.extend(writes);
        self.publish();
    }

    /// Applies an action to the copy with this id. Returns `false` if it is missing, or a container runs on the volume.
    pub(super) fn change_copy(&mut self, name: &str, id: VolumeId, action: CopyAction) -> bool {
        let (inactive, is_active) =
            (inactive_name(name, id), self.get(name).is_some_and(|copy| copy.id == id));
        let exists = match action {
            CopyAction::Activate if is_active => return true,
            CopyAction::Check | CopyAction::Activate => self.get(&inactive).is_some(),
            CopyAction::Deactivate => is_active,
        };
        let is_possible = exists && self.users_of(name).all(|(_, user)| !user.is_running);
        if is_possible && action != CopyAction::Check {
            let (former, next) = (self.copies.remove(name), self.copies.remove(&inactive));
            self.copies.extend(former.map(|copy| (inactive_name(name, copy.id), copy)));
            self.copies.extend(next.map(|copy| (name.to_owned(), copy)));
            self.publish();
        }
        is_possible
    }

    /// Returns the copy with this id, under any name.
    pub(super) fn find(&self, id: VolumeId) -> Option<&VolumeCopy> {
        self.copies.values().find(|copy| copy.id == id)
    }

    /// Removes a volume as a command does, with a tombstone.
    pub(super) fn remove(&mut self, name: &str) {
        self.removed.extend(self.copies.remove(name).map(|copy| copy.id));
        self.publish();
    }

    /// Removes a volume as the replacement of its disk does.
    pub(super) fn lose(&mut self, name: &str) {
        self.lost_writes.extend(self.copies.remove(name).into_iter().flat_map(|copy| copy.writes));
        self.publish();
    }

    /// Hides a volume, as a start of the host without its disk does.
    pub(super) fn unmount_disk(&mut self, name: &str) {
        self.unmounted.extend(self.copies.remove_entry(name));
        self.publish();
    }

    /// Brings the hidden volumes back. They cover whatever has been created in their place.
    pub(super) fn mount_disks(&mut self) {
        self.copies.append(&mut self.unmounted);
        self.publish();
    }

    fn publish(&self) {
        let describe = |(name, copy): (&String, &VolumeCopy)| {
            let content = match name.as_str() {
                SHARED_FILE_SYSTEM => VolumeContent::Mounted,
                _ if self.is_empty(name) => VolumeContent::Empty,
                _ => VolumeContent::Files,
            };
            NodeVolume { name: name.clone(), id: Some(copy.id), content, stack_length: 0 }
        };
        let current = VolumeInventory {
            volumes: self.copies.iter().map(describe).collect(),
            removed: self.removed.clone(),
        };
        self.inventory.send_if_modified(|known| std::mem::replace(known, current) != *known);
    }
}

//! The policy of a bound copy, from the labels of the services that mount it.

use std::collections::BTreeSet;
use std::path::Path;

use model::{
    BackupMode, BackupOptions, BackupSettings, BackupSubject, BoundCopy, Mode, Mount, NodeId, Replicas,
    Service, ServiceSpec, TaskId, VolumeBinding,
};
use placeholder::VolumePattern;

use crate::View;

/// The services that mount a bound copy.
pub(super) struct Users<'a> {
    view: &'a View,
    name: &'a str,
    node: NodeId,
    mounts: Vec<(&'a ServiceSpec, &'a Mount)>,
}

impl<'a> Users<'a> {
    pub(super) fn of(view: &'a View, name: &'a str, node: NodeId, copy: &BoundCopy) -> Self {
        Self { view, name, node, mounts: view.mounts_of_copy(name, &copy.replicas) }
    }

    pub(super) fn contains(&self, service: &str) -> bool {
        self.mounts.iter().any(|(spec, _)| spec.name == service)
    }

    /// Returns the options for this volume, then those for all volumes of its services.
    pub(super) fn options(&self) -> BackupOptions {
        // A service that does not name the volume cannot turn off the backup, or the freeze, for another one.
        let safe = BackupOptions { is_enabled: Some(true), is_live: Some(false), ..BackupOptions::default() };
        let general = self
            .mounts
            .iter()
            .map(|(spec, _)| spec.labels.extensions().backup.all.options.clone().or(safe.clone()));
        let Some(general) = general.reduce(BackupOptions::merge) else { return self.recorded_options() };
        let specific =
            self.mounts.iter().filter_map(|(spec, mount)| Some(settings_of(spec, mount)?.options.clone()));
        specific.fold(BackupOptions::default(), BackupOptions::merge).or(general)
    }

    /// Returns the command of the first service that should have a task to run it.
    pub(super) fn command(&self) -> Option<BackupMode> {
        let mut active =
            self.mounts.iter().filter(|(spec, _)| !matches!(spec.mode, Mode::Replicated { replicas: 0 }));
        active.find_map(|(spec, mount)| {
            let general = (!mount.read_only).then_some(&spec.labels.extensions().backup.all);
            let settings = || settings_of(spec, mount).into_iter().chain(general);
            let chosen = settings().find(|it| it.command.is_some() || it.options.is_live.is_some())?;
            Some(BackupMode::Command {
                service: spec.name.clone(),
                command: chosen.command.clone()?,
                restore_command: settings().find_map(|it| it.restore_command.clone()),
            })
        })
    }

    fn recorded_options(&self) -> BackupOptions {
        let own =
            self.view.backup_record(&BackupSubject::Volume { name: self.name.to_owned(), node: self.node });
        let before_move = || {
            self.view
                .backup_records()
                .find(|it| matches!(&it.subject, BackupSubject::Volume { name, .. } if name == self.name))
        };
        own.or_else(before_move).map(|record| record.options.clone()).unwrap_or_default()
    }
}

impl View {
    /// Returns the stacks to which a copy belongs: those whose replicas mount it writable, or else those that read it.
    /// Its name and its labels do not count, since a copy can be made for another stack.
    pub fn stacks_of_copy(&self, name: &str, replicas: &Replicas) -> BTreeSet<&str> {
        let mut mounts = self.mounts_of_copy(name, replicas);
        if mounts.iter().any(|(_, mount)| !mount.read_only) {
            mounts.retain(|(_, mount)| !mount.read_only);
        }
        mounts.into_iter().filter_map(|(spec, _)| spec.stack()).collect()
    }

    /// Returns the [stacks](Self::stacks_of_copy) of all copies of a binding.
    pub fn stacks_of_binding(&self, binding: &VolumeBinding) -> BTreeSet<&str> {
        binding.copies.values().flat_map(|copy| self.stacks_of_copy(&binding.name, &copy.replicas)).collect()
    }

    pub(super) fn mounts_of_copy(&self, name: &str, replicas: &Replicas) -> Vec<(&ServiceSpec, &Mount)> {
        let mut mounts = Vec::new();
        for service in replicas.keys().filter_map(|service| self.service_by_name(service)) {
            let own = self.mounts_of(&service.spec).filter(|mount| is_mount_of(service, mount, name));
            mounts.extend(own.map(|mount| (&service.spec, mount)));
        }
        mounts
    }

    /// Returns the `max_pause` that the existing services of a bound copy set.
    pub fn max_pause(&self, name: &str, node: NodeId) -> Option<std::time::Duration> {
        let users = Users::of(self, name, node, self.volume_binding(name)?.copies.get(&node)?);
        if users.mounts.is_empty() { None } else { users.options().max_pause }
    }
}

fn settings_of<'a>(spec: &'a ServiceSpec, mount: &Mount) -> Option<&'a BackupSettings> {
    spec.labels.extensions().backup.by_volume.get(&mount.source)
}

/// Returns `true` if a mount has this volume in some slot, on whichever node, or a part of this host directory.
pub(super) fn is_mount_of(service: &Service, mount: &Mount, name: &str) -> bool {
    if model::is_host_directory(name) {
        return mount.host_path().is_some_and(|path| Path::new(path).starts_with(name));
    }
    mount.is_local_volume()
        && VolumePattern::new(service.id, &service.spec, mount, None, TaskId::from_bits(0))
            .is_some_and(|it| it.matches(name))
}

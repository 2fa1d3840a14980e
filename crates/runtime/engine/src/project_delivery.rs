//! Gives each project volume the files of the project archive that the managers have assigned to it.
//!
//! A task is prepared only once its volumes have their files, so that a delivery which fails also fails its update.

mod image_files;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use engine_json::{DeliveryPlan, ProjectFile};
use model::{EMPTY_PROJECT_SOURCE, Labels, ProjectArchive};
use tokio::sync::{Mutex, watch};
use volume::{Delivery, OnConflict};

use crate::engine::run_blocking;
use crate::project_archive::archive_error;
use crate::{Engine, Error};

const RETRY_DELAY: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Deliveries {
    assigned: watch::Sender<Assignments>,
    /// Held during a delivery, so that the tasks of a volume wait for it instead of repeating it.
    in_progress: Mutex<()>,
}

/// What the managers have decided, by the names of the volumes.
#[derive(Default, PartialEq, Eq)]
struct Assignments {
    sources: Labels,
    /// Has only the volumes to which an unproven update brings files.
    accepted_conflicts: BTreeMap<String, bool>,
}

impl Engine {
    /// Sets the project archives that the project volumes are to have, and whether updates accept conflicts.
    pub fn set_project_sources(&self, sources: Labels, accepted_conflicts: BTreeMap<String, bool>) {
        let (assigned, next) = (&self.inner.deliveries.assigned, Assignments { sources, accepted_conflicts });
        if *assigned.borrow() != next {
            assigned.send_replace(next);
        }
    }

    /// Delivers the assigned archives whenever they change. A failed update takes its files back without a new task.
    pub async fn deliver_project_files_forever(&self) -> Infallible {
        let mut assigned = self.inner.deliveries.assigned.subscribe();
        loop {
            let names: Vec<String> = assigned.borrow_and_update().sources.keys().cloned().collect();
            let mut has_failed = false;
            for name in names {
                if let Err(error) =
                    self.deliver_assigned(&name).await.and(self.record_first_delivery(&name).await)
                {
                    tracing::warn!(volume = name, %error, "cannot deliver project files");
                    has_failed = true;
                }
            }
            tokio::select! {
                _ = assigned.changed() => {}
                () = tokio::time::sleep(RETRY_DELAY), if has_failed => {}
            }
        }
    }

    /// Completes the delivery to a volume that a task mounts with this source. Fails only if the task lacks its own files.
    pub async fn deliver_for_task(&self, name: &str, source: &str) -> Result<(), Error> {
        let delivered = self.deliver_assigned(name).await;
        if self.assigned_source(name).as_deref() == Some(source) { delivered } else { Ok(()) }
    }

    /// Returns what the delivery of some files to a volume would change.
    pub async fn plan_delivery(&self, name: &str, files: Vec<ProjectFile>) -> Result<DeliveryPlan, Error> {
        let _guard = self.inner.deliveries.in_progress.lock().await;
        let last = if model::is_host_directory(name) { None } else { self.last_delivery(name).await? };
        let (last_source, last) = last.unwrap_or_default();
        let (volumes, name) = (self.volumes().clone(), name.to_owned());
        let plan = run_blocking(move || volumes.plan_delivery(&name, &last, &files)).await?;
        Ok(DeliveryPlan { last_source, ..plan })
    }

    /// Returns the archives that were last delivered to the volumes of this host. The next delivery is compared with them.
    pub async fn delivered_archives(&self) -> BTreeSet<ProjectArchive> {
        let volumes = self.volumes().clone();
        let all = run_blocking(move || volumes.list()).await;
        all.iter()
            .filter_map(|volume| ProjectArchive::parse(model::project_source_in(&volume.labels)?))
            .collect()
    }

    fn assigned_source(&self, name: &str) -> Option<String> {
        self.inner.deliveries.assigned.borrow().sources.get(name).cloned()
    }

    async fn deliver_assigned(&self, name: &str) -> Result<(), Error> {
        if self.due_sources(name, self.assigned_source(name)).await.is_empty() {
            return Ok(());
        }
        let _guard = self.inner.deliveries.in_progress.lock().await;
        let (assigned, is_accepted) = {
            let all = self.inner.deliveries.assigned.borrow();
            (all.sources.get(name).cloned(), all.accepted_conflicts.get(name).copied())
        };
        let mut result = Ok(());
        // If an interrupted delivery cannot be completed, the assigned one is still better than none.
        for source in self.due_sources(name, assigned.clone()).await {
            let is_assigned = Some(&source) == assigned.as_ref();
            result = self.deliver(name, source, if is_assigned { is_accepted } else { Some(true) }).await;
        }
        result
    }

    /// Returns the archives to deliver to a volume, in their order.
    async fn due_sources(&self, name: &str, assigned: Option<String>) -> Vec<String> {
        // A directory that is missing on the client delivers nothing.
        let Some(assigned) = assigned.filter(|source| source != EMPTY_PROJECT_SOURCE) else {
            return Vec::new();
        };
        let (volumes, name) = (self.volumes().clone(), name.to_owned());
        run_blocking(move || {
            let Some(volume) = volumes.get(&name).ok().filter(|volume| volume.options.is_empty()) else {
                return Vec::new();
            };
            let mut due = Vec::from_iter(volumes.interrupted_delivery(&name));
            let last = due.last().map(String::as_str).or(model::project_source_in(&volume.labels));
            if last != Some(assigned.as_str()) {
                due.push(assigned);
            }
            due
        })
        .await
    }

    /// `is_accepted` is absent unless an unproven update brings the archive.
    async fn deliver(&self, name: &str, source: String, is_accepted: Option<bool>) -> Result<(), Error> {
        let invalid = || Error::invalid(format!("{source} is not a project archive"));
        let archive = ProjectArchive::parse(&source).ok_or_else(invalid)?;
        self.images().fetch_archive_for_task(&archive).await.map_err(archive_error)?;
        let (files, last) = (self.project_files(&archive).await?, self.last_delivery(name).await?);
        // Without a record, each file of an earlier version is a conflict. Keeping them would mix two versions.
        let on_conflict =
            if is_accepted.unwrap_or(last.is_some()) { OnConflict::Keep } else { OnConflict::Fail };
        let (_, last) = last.unwrap_or_default();
        // Stored archives of format 5 have no status. Their users were told that an existing volume keeps its files.
        if files.iter().chain(&last).all(|file| file.git_status.is_none()) {
            return Ok(());
        }
        let (engine, volume) = (self.clone(), name.to_owned());
        run_blocking(move || {
            let content = engine.unpacked_archive(&source)?;
            let locate = |path: &str| content.path(path);
            let delivery =
                Delivery { source: &source, locate: &locate, files: &files, last: &last, on_conflict };
            match engine.volumes().deliver(&volume, delivery) {
                Ok(changes) => {
                    tracing::info!(volume, source, changes = changes.len(), "delivered project files");
                }
                // Tasks run on the version that was restored, and the next deployment names the conflicts.
                Err(volume::Error::FileConflicts { .. }) if is_accepted.is_none() => {
                    tracing::warn!(volume, "the volume keeps its files, since its last delivery is unknown");
                }
                Err(error) => return Err(error.into()),
            }
            Ok(())
        })
        .await
    }

    /// Gives a volume of an earlier format its manifest, while the cluster still has the archive that has filled it.
    async fn record_first_delivery(&self, name: &str) -> Result<(), Error> {
        let _guard = self.inner.deliveries.in_progress.lock().await;
        let (volumes, volume) = (self.volumes().clone(), name.to_owned());
        if !run_blocking(move || volumes.lacks_manifest(&volume)).await {
            return Ok(());
        }
        let Some((_, files)) = self.last_delivery(name).await? else { return Ok(()) };
        let (volumes, volume) = (self.volumes().clone(), name.to_owned());
        Ok(run_blocking(move || volumes.write_manifest(&volume, &files)).await?)
    }

    /// Returns the archive that was last delivered to a volume, and the files that it has got, unless those are unknown.
    async fn last_delivery(&self, name: &str) -> Result<Option<(String, Vec<ProjectFile>)>, Error> {
        let (volumes, name) = (self.volumes().clone(), name.to_owned());
        let (volume, manifest) =
            run_blocking(move || (volumes.get(&name), volumes.delivery_manifest(&name))).await;
        let labels = volume?.labels;
        let source = model::project_source_in(&labels).unwrap_or_default();
        if let Some(manifest) = manifest {
            return Ok(Some((source.to_owned(), manifest)));
        }
        let Some(archive) = ProjectArchive::parse(source) else {
            return Ok(Some((source.to_owned(), Vec::new())));
        };
        match self.project_files(&archive).await {
            Err(error) if error.kind() == crate::ErrorKind::NotFound => Ok(None),
            files => Ok(Some((source.to_owned(), files?))),
        }
    }
}

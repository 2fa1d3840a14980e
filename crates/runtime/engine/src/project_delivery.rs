//! Gives each project volume the files of the project archive that the managers have assigned to it.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use engine_json::{DeliveryPlan, FileAction, ProjectFile};
use model::{EMPTY_PROJECT_SOURCE, Labels, ProjectArchive};
use tokio::sync::{Mutex, watch};
use volume::Delivery;

use crate::engine::run_blocking;
use crate::project_archive::archive_error;
use crate::{Engine, Error};

const RETRY_DELAY: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Deliveries {
    /// The assigned archives, by the names of the volumes.
    sources: watch::Sender<Labels>,
    /// Held during a delivery, so that the tasks of a volume wait for it instead of repeating it.
    in_progress: Mutex<()>,
}

impl Engine {
    /// Sets the project archives that the project volumes are to have.
    pub fn set_project_sources(&self, sources: Labels) {
        let assigned = &self.inner.deliveries.sources;
        if *assigned.borrow() != sources {
            assigned.send_replace(sources);
        }
    }

    /// Delivers the assigned archives whenever they change. A failed update takes its files back without a new task.
    pub async fn deliver_project_files_forever(&self) -> Infallible {
        let mut sources = self.inner.deliveries.sources.subscribe();
        loop {
            let names: Vec<String> = sources.borrow_and_update().keys().cloned().collect();
            let mut has_failed = false;
            for name in names {
                if let Err(error) = self.deliver_assigned(&name).await {
                    tracing::warn!(volume = name, %error, "cannot deliver project files");
                    has_failed = true;
                }
            }
            tokio::select! {
                _ = sources.changed() => {}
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
        let (last_source, last) = self.last_delivery(name).await?;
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
        self.inner.deliveries.sources.borrow().get(name).cloned()
    }

    async fn deliver_assigned(&self, name: &str) -> Result<(), Error> {
        if self.due_sources(name).await.is_empty() {
            return Ok(());
        }
        let _guard = self.inner.deliveries.in_progress.lock().await;
        let mut result = Ok(());
        // If an interrupted delivery cannot be completed, the assigned one is still better than none.
        for source in self.due_sources(name).await {
            result = self.deliver(name, source).await;
        }
        result
    }

    /// Returns the archives to deliver to a volume, in their order.
    async fn due_sources(&self, name: &str) -> Vec<String> {
        // A directory that is missing on the client delivers nothing.
        let Some(assigned) = self.assigned_source(name).filter(|source| source != EMPTY_PROJECT_SOURCE)
        else {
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

    async fn deliver(&self, name: &str, source: String) -> Result<(), Error> {
        let invalid = || Error::invalid(format!("{source} is not a project archive"));
        let archive = ProjectArchive::parse(&source).ok_or_else(invalid)?;
        self.images().fetch_archive_for_task(&archive).await.map_err(archive_error)?;
        let (files, (_, last)) = (self.project_files(&archive).await?, self.last_delivery(name).await?);
        // Stored archives of format 5 have no status. Their users were told that an existing volume keeps its files.
        if files.iter().chain(&last).all(|file| file.git_status.is_none()) {
            return Ok(());
        }
        let (engine, volume) = (self.clone(), name.to_owned());
        let changes = run_blocking(move || {
            let content = engine.archive_content(&source)?;
            let delivery = Delivery { source: &source, content: &content, files: &files, last: &last };
            Ok::<_, Error>(engine.volumes().deliver(&volume, delivery)?)
        })
        .await?;
        let conflicts = changes.iter().filter(|change| change.action == FileAction::Conflict).count();
        tracing::info!(volume = name, %archive, changes = changes.len(), conflicts, "delivered project files");
        Ok(())
    }

    /// Returns the archive that was last delivered to a volume, and the files that it has got. Both are empty if those are unknown.
    async fn last_delivery(&self, name: &str) -> Result<(String, Vec<ProjectFile>), Error> {
        let (volumes, name) = (self.volumes().clone(), name.to_owned());
        let (volume, manifest) =
            run_blocking(move || (volumes.get(&name), volumes.delivery_manifest(&name))).await;
        let labels = volume?.labels;
        let source = model::project_source_in(&labels).unwrap_or_default();
        if let Some(manifest) = manifest {
            return Ok((source.to_owned(), manifest));
        }
        let Some(archive) = ProjectArchive::parse(source) else { return Ok((source.to_owned(), Vec::new())) };
        match self.project_files(&archive).await {
            Err(error) if error.kind() == crate::ErrorKind::NotFound => Ok(Default::default()),
            files => Ok((source.to_owned(), files?)),
        }
    }
}

//! Renaming containers, and updating their resource limits and restart policy.

use container_config::restart::Policy;
use container_config::{check, spec, update};
use engine_json::container::{Resources, RestartPolicy, UpdateBody, UpdateResponse};

use crate::events::Action;
use crate::record::{Origin, Record};
use crate::table::ContainerEntry;
use crate::{Engine, Error};

impl Engine {
    /// Renames a container.
    pub async fn rename(&self, name: &str, new: &str) -> Result<(), Error> {
        if name.is_empty() || new.is_empty() {
            return Err(Error::invalid("Neither old nor new names may be empty"));
        }
        let (entry, new) = (self.entry(name)?, new.to_owned());
        self.run_to_completion(|engine| async move { engine.rename_inner(&entry, &new).await }).await
    }

    async fn rename_inner(&self, entry: &ContainerEntry, new: &str) -> Result<(), Error> {
        let _guard = entry.operation_lock.lock().await;
        entry.check_usable()?;
        let old = entry.name();
        if old == new.trim_start_matches('/') {
            return Err(Error::invalid("Renaming a container with the same name as its current name"));
        }
        let new = self.table().reserve_name(Some(new), &entry.id)?;
        if let Err(error) = self.records().change(entry, |record| record.name.clone_from(&new)) {
            self.table().release_name(&new);
            return Err(error);
        }
        self.table().release_name(&old);
        let record = entry.record().clone();
        self.network_service().update_dns(&self.network_service().connected_networks(&record));
        self.network_service().update_cluster_names(&record).await;
        self.publish_event(entry, Action::Rename, [("oldName", format!("/{old}"))]);
        Ok(())
    }

    /// Updates the resource limits and the restart policy of a container, which take effect immediately.
    pub async fn update(&self, name: &str, body: UpdateBody) -> Result<UpdateResponse, Error> {
        let entry = self.entry(name)?;
        self.run_to_completion(|engine| async move {
            let _guard = entry.operation_lock.lock().await;
            let warnings = limit_warnings(&body.resources);
            let result = engine.update_inner(&entry, body).await;
            result.map_err(|error| error.context(format!("Cannot update container {}", entry.id)))?;
            engine.publish_event(&entry, Action::Update, []);
            Ok(UpdateResponse { warnings })
        })
        .await
    }

    async fn update_inner(&self, entry: &ContainerEntry, body: UpdateBody) -> Result<(), Error> {
        entry.check_usable()?;
        let record = entry.record().clone();
        let policy = updated_policy(&record, body.restart_policy)?;
        let limits = update::apply_limits(&record.host_config.resources, body.resources)?;
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        check::limits(&limits, processors)?;
        if limits != record.host_config.resources {
            self.containers().update(&entry.id, spec::resources(&limits)).await?;
        }
        self.records().change(entry, |record| {
            record.host_config.resources = limits;
            if let Some(policy) = policy {
                record.host_config.restart_policy = policy;
            }
        })
    }
}

/// Returns warnings for the limits that the cgroups of this host do not have.
pub(crate) fn limit_warnings(limits: &Resources) -> Vec<String> {
    let mut warnings = check::ignored_in_cgroup_v2(limits);
    warnings.retain(|_| container::has_only_cgroup_v2());
    warnings
}

fn updated_policy(record: &Record, requested: RestartPolicy) -> Result<Option<RestartPolicy>, Error> {
    if requested.name.is_empty() {
        return Ok(None);
    }
    let policy = Policy::parse(&requested.name, requested.maximum_retry_count);
    policy.map_err(|error| Error::invalid(error.to_string()))?;
    if record.host_config.auto_remove {
        return Err(Error::conflict(
            "Restart policy cannot be updated because AutoRemove is enabled for the container",
        ));
    }
    if record.origin == Origin::Task {
        return Err(Error::conflict("a task of a service is restarted by its service alone"));
    }
    Ok(Some(requested))
}

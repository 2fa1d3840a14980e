//! What differs for a host directory, or for a single file that is bound like one.

use std::collections::BTreeMap;
use std::io;

use backup_repository::Location;
use node_client::backup::{RestoreVolume, SaveVolume};
use volume::PendingHostPath;

use crate::volumes::{BlockingDrop, parse_id};
use crate::{Error, NodeBackups, Tracker};

/// The label in a manifest that marks the backup of a single file.
pub(crate) const FILE_LABEL: &str = "single-file";

/// Checks that a host path can be saved, and returns the labels for its manifest.
pub(crate) async fn labels(volume: &SaveVolume) -> Result<BTreeMap<String, String>, Error> {
    let open = |error: io::Error| Error::from(error).during(format!("open {}", volume.name));
    let path = tokio::fs::canonicalize(&volume.name).await.map_err(open)?;
    if matches!(&volume.repository.target.location, Location::Directory(target) if target.starts_with(&path))
    {
        return Err(open(io::Error::other("it contains the backup target")));
    }
    if let Some(id) = volume.directory_id.as_deref().map(parse_id).transpose()? {
        let path = path.clone();
        let has_data = tokio::task::spawn_blocking(move || volume::host_directory::has_data_of(&path, id));
        if !has_data.await.unwrap_or(false) {
            return Err(open(io::Error::other(
                "it lacks the data of its replica: its disk may not be mounted",
            )));
        }
    }
    let is_file = tokio::fs::metadata(&path).await.map_err(open)?.is_file();
    Ok(is_file.then(|| (FILE_LABEL.to_owned(), "true".to_owned())).into_iter().collect())
}

impl NodeBackups {
    /// Creates the inactive copy of a host path.
    pub(crate) async fn restore_host_path(
        &self,
        request: RestoreVolume,
        tracker: &Tracker,
    ) -> Result<(), Error> {
        let size_bytes = self.size_of(&request).await?;
        let RestoreVolume { name, id, labels, repository, snapshot } = request;
        let id = parse_id(&id)?;
        let pending = self.in_store(&name, move |_, path| PendingHostPath::new(path, id, size_bytes)).await?;
        let Some(pending) = pending else { return Ok(()) };
        let directory = pending.path().to_owned();
        let mut pending = BlockingDrop(Some(pending));
        if let Some(snapshot) = snapshot {
            self.client
                .restore_directory(&repository, &snapshot, &directory, &|it| tracker.update(it))
                .await?;
        }
        let pending = pending.0.take().expect("it is taken once");
        self.in_store(&name, move |_, _| pending.complete(labels.contains_key(FILE_LABEL))).await
    }
}

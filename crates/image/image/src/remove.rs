//! Removal of images and references (`docker rmi`, `docker image prune`).

use std::collections::{BTreeMap, BTreeSet};

use format::short_id;
use jiff::Timestamp;
use registry_client::{Digest, Reference};

use crate::error::Error;
use crate::image::Image;
use crate::index::Tables;
use crate::store::{ImageStore, State, no_such_image, resolve_image, run_blocking};

/// Whether to ignore conflicts, as `--force` does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Force {
    No,
    /// Ignores conflicts, except with running containers.
    Yes,
}

/// The use of an image by a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageUse {
    pub image: Digest,
    pub container: String,
    pub is_running: bool,
}

/// A removed reference or object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Removed {
    Untagged(String),
    /// The id of an image, or the digest of a layer.
    Deleted(String),
}

/// The filters of a prune, which must all match.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PruneFilter {
    pub scope: PruneScope,
    /// Matches images that were built before this time.
    pub created_before: Option<Timestamp>,
    pub labels: Vec<LabelFilter>,
    /// The images that never match, such as those of services.
    pub except: BTreeSet<Digest>,
}

/// Which unused images are pruned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PruneScope {
    /// Images without a tag (dangling).
    #[default]
    Dangling,
    /// All images without a container.
    Unused,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LabelFilter {
    /// The label exists, and has this value if one is given.
    With(String, Option<String>),
    /// The label does not exist, or has another value than the one given.
    Without(String, Option<String>),
}

/// The result of a prune or garbage collection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PruneResult {
    /// In the order of removal.
    pub removed: Vec<Removed>,
    /// The size of the removed layers.
    pub reclaimed_bytes: u64,
}

impl PruneFilter {
    fn matches(&self, image: &Image) -> bool {
        let is_in_scope = self.scope == PruneScope::Unused || image.repo_tags.is_empty();
        let is_old = self
            .created_before
            .is_none_or(|limit| image.created.parse::<Timestamp>().is_ok_and(|created| created < limit));
        is_in_scope
            && is_old
            && !self.except.contains(&image.id)
            && self.labels.iter().all(|filter| filter.matches(&image.config.labels))
    }
}

impl LabelFilter {
    fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let has = |key: &String, value: &Option<String>| {
            labels.get(key).is_some_and(|found| value.as_ref().is_none_or(|value| value == found))
        };
        match self {
            Self::With(key, value) => has(key, value),
            Self::Without(key, value) => !has(key, value),
        }
    }
}

impl ImageStore {
    /// Removes a reference, and the image if it was the last one. An image that is given by its id is removed with all
    /// its references.
    ///
    /// Docker's `noprune` option keeps untagged parent images. It has no effect here, as images have no parents.
    pub async fn remove(
        &self,
        name_or_id: &str,
        force: Force,
        mut in_use: Vec<ImageUse>,
    ) -> Result<Vec<Removed>, Error> {
        let (images, requested) = (self.clone(), name_or_id.to_owned());
        self.run_removal(move || {
            let mut state = images.inner.lock_state();
            let id = resolve_image(state.index.tables(), &requested)?;
            in_use.extend(state.pinned_uses());
            let users = in_use.iter().filter(|user| user.image == id).collect();
            let plan = plan_removal(
                state.index.tables(),
                &RemovalRequest { id, requested: &requested, force, users },
            )?;
            let mut removed = images.execute_removal(&mut state, id, &plan)?;
            drop(state);
            if plan.deletes {
                removed.extend(images.delete_layers()?);
            }
            Ok(removed)
        })
        .await
    }

    /// Removes a reference, and keeps the image even if it was the last one.
    pub async fn untag(&self, name: &str) -> Result<Vec<Removed>, Error> {
        let (images, requested) = (self.clone(), name.to_owned());
        self.run_removal(move || {
            let mut state = images.inner.lock_state();
            let id = resolve_image(state.index.tables(), &requested)?;
            let name = requested_reference(state.index.tables(), id, &requested)
                .ok_or_else(|| no_such_image(&requested))?;
            images.execute_removal(&mut state, id, &RemovalPlan { names: vec![name], deletes: false })
        })
        .await
    }

    /// Removes images that no container uses, except for the embedded one and project archives.
    pub async fn prune(&self, filter: &PruneFilter, mut in_use: Vec<ImageUse>) -> Result<PruneResult, Error> {
        let (images, filter) = (self.clone(), filter.clone());
        self.run_removal(move || {
            let mut state = images.inner.lock_state();
            in_use.extend(state.pinned_uses());
            // The copy of an image that has a tag on another node may be the only other one.
            let is_spared = |id| {
                (filter.scope == PruneScope::Dangling && state.tag_times.is_copy(id))
                    || state.index.tables().is_archive(id)
                    || state.index.tables().embedded.values().any(|embedded| embedded.id == id)
            };
            let is_free =
                |image: &Image| !in_use.iter().any(|user| user.image == image.id) && !is_spared(image.id);
            let all = state.index.tables().images.keys().filter_map(|id| images.build_image(&state, *id));
            let unused: Vec<Digest> =
                all.filter(|image| is_free(image) && filter.matches(image)).map(|image| image.id).collect();
            let removed = images.remove_with_references(&mut state, &unused)?;
            drop(state);
            let reclaimed_bytes = images.remove_unreferenced_blocking()?;
            Ok(PruneResult { removed, reclaimed_bytes })
        })
        .await
    }

    /// Runs a removal and waits until the leader knows of it, so that the user's next command finds no removed tag.
    pub(crate) async fn run_removal<T: Send + 'static>(
        &self,
        remove: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let before = self.tag_names();
        let result = run_blocking(remove).await?;
        let after = self.tag_names();
        let removed = before.difference(&after).map(|(name, _)| name.clone()).collect();
        self.withdraw(removed).await;
        Ok(result)
    }

    /// Returns the tags of this node, and those of its copies, which the conversion of tags counts too. The flag
    /// is `true` for the former.
    fn tag_names(&self) -> BTreeSet<(String, bool)> {
        self.inventory()
            .tagged
            .into_keys()
            .map(|name| {
                let is_own = self.inner.lock_state().index.tables().references.contains_key(&name);
                (name, is_own)
            })
            .collect()
    }

    fn execute_removal(
        &self,
        state: &mut State,
        id: Digest,
        plan: &RemovalPlan,
    ) -> Result<Vec<Removed>, Error> {
        if plan.deletes {
            return self.remove_with_references(state, &[id]);
        }
        state.index.update(|tables| {
            for name in &plan.names {
                tables.references.remove(&name.to_string());
            }
        })?;
        state.tag_times.remove_copies(id, &plan.names);
        Ok(plan.names.iter().map(|name| Removed::Untagged(name.familiar())).collect())
    }

    /// Removes images with all their references, but not their layers.
    pub(crate) fn remove_with_references(
        &self,
        state: &mut State,
        ids: &[Digest],
    ) -> Result<Vec<Removed>, Error> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let mut removed = Vec::new();
        for id in ids {
            let names = state.index.tables().references_of(*id);
            removed.extend(names.iter().map(|name| Removed::Untagged(name.familiar())));
            removed.push(Removed::Deleted(id.to_string()));
        }
        self.unregister(state, ids)?;
        Ok(removed)
    }

    fn delete_layers(&self) -> Result<Vec<Removed>, Error> {
        let layers = self.sweep()?;
        Ok(layers.iter().map(|layer| Removed::Deleted(layer.diff_id.to_string())).collect())
    }
}

/// The references to remove, and whether the image is removed, too.
#[derive(Debug, PartialEq, Eq)]
struct RemovalPlan {
    names: Vec<Reference>,
    deletes: bool,
}

/// A request to remove an image, with the containers that use it.
struct RemovalRequest<'a> {
    id: Digest,
    requested: &'a str,
    force: Force,
    users: Vec<&'a ImageUse>,
}

fn plan_removal(tables: &Tables, request: &RemovalRequest<'_>) -> Result<RemovalPlan, Error> {
    let names = tables.references_of(request.id);
    match requested_reference(tables, request.id, request.requested) {
        Some(name) => request.plan_by_name(&name, names),
        None => request.plan_by_id(names),
    }
}

/// Returns the reference that was requested, or `None` if the image was given by its id.
fn requested_reference(tables: &Tables, id: Digest, name_or_id: &str) -> Option<Reference> {
    let name = name_or_id.parse::<Reference>().ok()?;
    let name = name.digest().map_or_else(|| name.clone(), |digest| name.by_digest(digest));
    (tables.references.get(&name.to_string()) == Some(&id)).then_some(name)
}

impl RemovalRequest<'_> {
    fn plan_by_name(&self, name: &Reference, names: Vec<Reference>) -> Result<RemovalPlan, Error> {
        let Self { id, requested, force, users } = self;
        if *force == Force::No
            && has_single_name(&names)
            && let Some(user) = users.first()
        {
            return Err(Error::Conflict(format!(
                "conflict: unable to remove repository reference {requested:?} (must force) - container {} is using its referenced image {}",
                short_id(&user.container),
                id.short()
            )));
        }
        let (mut removed, mut remaining): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|other| other == name);
        // Removing the last tag in a repository also removes the digests in that repository.
        let has_tag =
            remaining.iter().any(|other| other.digest().is_none() && other.is_same_repository(name));
        if name.digest().is_none() && !has_tag {
            let (same_repository, others): (Vec<_>, Vec<_>) =
                remaining.into_iter().partition(|other| other.is_same_repository(name));
            removed.extend(same_repository);
            remaining = others;
        }
        // An image in use is kept without a reference.
        let deletes = remaining.is_empty() && users.is_empty();
        Ok(RemovalPlan { names: removed, deletes })
    }

    fn plan_by_id(&self, names: Vec<Reference>) -> Result<RemovalPlan, Error> {
        let Self { id, requested: _, force, users } = self;
        let conflict = |condition: &str, reason: String| {
            Err(Error::Conflict(format!(
                "conflict: unable to delete {} ({condition}) - {reason}",
                id.short()
            )))
        };
        if let Some(user) = users.iter().find(|user| user.is_running) {
            let reason = format!("image is being used by running container {}", short_id(&user.container));
            return conflict("cannot be forced", reason);
        }
        if *force == Force::No {
            if !has_single_name(&names) {
                return conflict("must be forced", "image is referenced in multiple repositories".to_owned());
            }
            if let Some(user) = users.first() {
                let reason =
                    format!("image is being used by stopped container {}", short_id(&user.container));
                return conflict("must be forced", reason);
            }
        }
        Ok(RemovalPlan { names, deletes: true })
    }
}

/// Returns `true` if there is at most one tag, and all references are in one repository.
fn has_single_name(names: &[Reference]) -> bool {
    let tags = names.iter().filter(|name| name.digest().is_none()).count();
    tags <= 1 && names.windows(2).all(|pair| pair[0].is_same_repository(&pair[1]))
}

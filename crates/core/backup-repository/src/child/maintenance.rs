//! Removes snapshots and unused packs; finds and isolates damage.

use std::collections::BTreeSet;

use rustic_core::{
    CheckOptions, CheckResults, FileType, Id, LimitOption, PruneOptions, RepairIndexOptions, TreeId,
};

use super::backend::{CONFIG, path};
use super::inspection::{Trees, is_repaired};
use super::lock::{self, Mode};
use super::repository::{OpenRepository, parse_id, summarize};
use super::{map_concurrently, prune_plan, reserve};
use crate::error::optional;
use crate::{Error, ErrorKind, Subset};

/// Takes no lock, so that it works on a full target.
pub fn forget(repository: &OpenRepository, snapshots: &[String]) -> Result<(), Error> {
    snapshots.iter().try_for_each(|id| repository.storage().remove(&path(FileType::Snapshot, &parse_id(id)?)))
}

pub fn prune(repository: &OpenRepository, required: &[String]) -> Result<(), Error> {
    prune_with(repository, required, &PruneOptions::default())
}

/// Works in rounds, each of which makes room for the next. A round deletes packs only after it has written their
/// replacements and the index, so it can be interrupted.
pub fn reclaim(repository: &OpenRepository, required: &[String]) -> Result<(), Error> {
    let stored_bytes = || -> Result<u64, Error> {
        Ok(repository.storage().files("data")?.iter().map(|(_, size)| *size).sum())
    };
    let initial_bytes = stored_bytes()?;
    let mut options = PruneOptions::default()
        .instant_delete(true)
        .no_resize(true)
        .max_unused(LimitOption::Percentage(1))
        .max_repack(LimitOption::Percentage(0));
    prune_with(repository, required, &options)?;
    loop {
        let before = stored_bytes()?;
        let free_bytes = reserve::SIZE_BYTES + initial_bytes.saturating_sub(before);
        // The other half is for the index. `rustic_core` does not export the type of a size.
        options.max_repack = (free_bytes / 2).to_string().parse::<LimitOption>()?;
        let plan = prune_plan::create(repository, &options)?;
        if plan.repack_packs().is_empty() {
            return Ok(());
        }
        repository.rustic.prune(&options, plan)?;
        if stored_bytes()? >= before {
            return Ok(());
        }
    }
}

fn prune_with(repository: &OpenRepository, required: &[String], options: &PruneOptions) -> Result<(), Error> {
    let required = required.iter().map(String::as_str).map(parse_id).collect::<Result<Vec<Id>, Error>>()?;
    repository.backend.required.get_or_init(|| required);
    lock::acquire(repository, Mode::Exclusive)?;
    let plan = prune_plan::create(repository, options)?;
    // Interrupted writes to a directory leave these.
    for (file, _) in repository.storage().files("data")? {
        if file.ends_with(".tmp") {
            repository.storage().remove(&format!("data/{file}"))?;
        }
    }
    Ok(repository.rustic.prune(options, plan)?)
}

pub fn check(repository: &OpenRepository, subset: Subset) -> Result<(), Error> {
    // The lock only avoids further attempts.
    match lock::acquire(repository, Mode::Shared) {
        Err(error) if matches!(error.kind, ErrorKind::ReadOnly | ErrorKind::Full) => {}
        result => result?,
    }
    repository.backend.retry_if_pruned(|| check_once(repository, subset))
}

fn check_once(repository: &OpenRepository, subset: Subset) -> Result<(), Error> {
    let (backend, name) = (&repository.backend, repository.storage().name());
    // With the master key, nothing else reads them.
    for (id, _) in backend.files(FileType::Key)? {
        backend.read_verified(FileType::Key, &id)?;
    }
    let mut roots = trees(repository)?;
    // Another repair would not bring back what these lack. An inspection names them.
    if is_repaired(repository)?
        && let Some(mut trees) = Trees::load(repository, BTreeSet::new())
    {
        roots.retain(|root| trees.is_complete(*root));
    }
    for finding in repository.rustic.check_with_trees(CheckOptions::default(), roots)?.0 {
        let detail = summarize(&finding.1.to_string());
        // The type that distinguishes warnings from errors is private.
        if CheckResults(vec![finding]).is_ok().is_err() {
            return Err(Error::damaged(format!("{name}: {detail}")));
        }
    }
    read_packs(repository, subset)
}

/// Compares the packs of a subset with their names, which are the hashes of their content.
///
/// `rustic_core` can read them as part of its check, but then panics unless its threads that load trees end within 100 ms.
fn read_packs(repository: &OpenRepository, subset: Subset) -> Result<(), Error> {
    let count = subset.count.max(1);
    for (id, _) in repository.backend.files(FileType::Pack)? {
        if id.as_u32() % count == subset.index % count {
            // The check has found all packs of the index. A prune or a failed backup may remove others.
            optional(repository.backend.read_verified(FileType::Pack, &id))?;
        }
    }
    Ok(())
}

/// Returns the trees of all snapshots. `rustic_core` would skip damaged ones.
fn trees(repository: &OpenRepository) -> Result<Vec<TreeId>, Error> {
    let files = repository.backend.files(FileType::Snapshot)?;
    let trees =
        map_concurrently(&files, |(id, _)| optional(repository.snapshot(*id).map(|snapshot| snapshot.tree)));
    trees.into_iter().filter_map(Result::transpose).collect()
}

pub fn repair(repository: &OpenRepository) -> Result<(), Error> {
    lock::acquire(repository, Mode::Exclusive)?;
    let (backend, storage, quarantine) =
        (&repository.backend, repository.storage(), repository.quarantine_storage()?);
    let copy = |path: &str| quarantine.write(path, storage.read(path)?);
    let find_damaged = |kind: FileType| -> Result<Vec<String>, Error> {
        let mut paths = Vec::new();
        for (id, _) in backend.files(kind)? {
            match optional(backend.read_verified(kind, &id)) {
                Ok(_) => {}
                Err(error) if error.kind == ErrorKind::Damaged => paths.push(path(kind, &id)),
                Err(error) => return Err(error),
            }
        }
        Ok(paths)
    };
    copy(CONFIG)?;
    // The headers of the packs have the same information.
    for path in find_damaged(FileType::Index)? {
        storage.remove(&path)?;
    }
    let damaged = [find_damaged(FileType::Snapshot)?, find_damaged(FileType::Pack)?].concat();
    if !damaged.is_empty() {
        for (id, _) in backend.files(FileType::Index)? {
            copy(&path(FileType::Index, &id))?;
        }
    }
    for path in damaged {
        copy(&path)?;
        storage.remove(&path)?;
    }
    Ok(repository.rustic.repair_index(&RepairIndexOptions::default(), false)?)
}

//! The child process, which executes one request.
//!
//! `rustic_core` logs many errors and continues: it omits files from a snapshot, and snapshots from a listing. So errors of
//! the source and of the target never reach it. They end the process, in [`process::fail`].

mod backend;
mod inspection;
mod lock;
mod maintenance;
mod mode;
mod process;
mod progress;
mod prune_plan;
mod reader;
mod repository;
mod reserve;
mod restore;
mod save;
mod tree_cache;
mod walk;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::optional;
use crate::protocol::{Message, Operation, Request, TargetOperation};
use crate::storage::{CLUSTER_CONFIG, MARKER, Storage, missing_marker};
use crate::{Access, Error};
use reader::Reader;
use repository::OpenRepository;

const LAYOUT_VERSION: u32 = 1;
/// The number of concurrent reads, which hide the latency of the target.
const READERS: usize = 8;

#[derive(Serialize, Deserialize)]
struct Marker {
    version: u32,
    owner: Option<String>,
}

/// Executes the request on the standard input, and exits. The process must have no threads yet.
pub fn main() -> ! {
    process::exit(process::start().and_then(execute))
}

fn execute(Request { target, proxy, operation }: Request) -> Result<Value, Error> {
    let storage = Storage::new(&target, proxy.as_ref())?;
    if matches!(operation, TargetOperation::Initialize) && target.access == Access::ReadWrite {
        initialize(&storage)?;
    }
    // Opening the repository has checked the marker, which protects only against writes to a wrong place.
    let operation = match operation {
        TargetOperation::InRepository { name, key, operation } if operation.only_reads() => {
            return execute_in(&OpenRepository::new(storage.folder(&name)?, &key)?, operation);
        }
        operation => operation,
    };
    let is_marker_optional = matches!(operation, TargetOperation::SetOwner(_))
        || (target.access == Access::ReadOnly && !matches!(operation, TargetOperation::Owner));
    let marker: Marker = match optional(storage.read(MARKER))? {
        Some(bytes) => {
            serde_json::from_slice(&bytes).map_err(|error| Error::damaged(format!("{MARKER}: {error}")))?
        }
        None if is_marker_optional && storage.has(CLUSTER_CONFIG)? => {
            Marker { version: LAYOUT_VERSION, owner: None }
        }
        None => return Err(missing_marker(&target.location)),
    };
    if marker.version > LAYOUT_VERSION {
        return Err(Error::other(format!(
            "the backup target {} needs a newer version of Drover",
            target.location
        )));
    }
    match operation {
        TargetOperation::Initialize => Ok(Value::Null),
        TargetOperation::Owner => encode(Ok(marker.owner)),
        TargetOperation::SetOwner(owner) => encode(write_marker(&storage, Some(owner))),
        TargetOperation::ReleaseReserve => encode(reserve::release(&storage)),
        TargetOperation::ListRepositories { folder } => encode(repository::list(&storage, &folder)),
        TargetOperation::Open { name, passphrase, cached_key, if_absent } => {
            encode(repository::master_key(&storage.folder(&name)?, passphrase, cached_key, if_absent))
        }
        TargetOperation::InRepository { name, key, operation } => {
            if matches!(operation, Operation::SaveDirectory { .. } | Operation::SaveStream { .. }) {
                reserve::fill(&storage)?;
            }
            execute_in(&OpenRepository::new(storage.folder(&name)?, &key)?, operation)
        }
    }
}

fn execute_in(repository: &OpenRepository, operation: Operation) -> Result<Value, Error> {
    match operation {
        Operation::SaveDirectory { directory, options } => {
            encode(save::directory(repository, directory, options))
        }
        Operation::SaveStream { file_name, options } | Operation::SaveInReserve { file_name, options } => {
            encode(save::stream(repository, &file_name, options))
        }
        Operation::Snapshots { cached } => encode(repository.snapshots(&cached)),
        Operation::Read { snapshot, path } => {
            let reader = Reader::new(repository)?;
            for ids in reader.content(&snapshot, &path)?.chunks(READERS) {
                for blob in map_concurrently(ids, |id| reader.blob(id)) {
                    let blob = blob?;
                    process::send(&Message::Content { size_bytes: blob.len() }, &blob)
                        .map_err(Error::other)?;
                }
            }
            Ok(Value::Null)
        }
        Operation::ReadEach { snapshots, path } => {
            let reader = Reader::new(repository)?;
            encode(Ok(map_concurrently(&snapshots, |snapshot| -> Result<String, Error> {
                reader.content(snapshot, &path)?.iter().map(|id| reader.blob(id).map(hex::encode)).collect()
            })))
        }
        Operation::Restore { snapshot, destination } => {
            encode(restore::run(repository, &snapshot, &destination))
        }
        Operation::Forget { snapshots } => encode(maintenance::forget(repository, &snapshots)),
        Operation::Prune { required } => encode(maintenance::prune(repository, &required)),
        Operation::Reclaim { required } => encode(maintenance::reclaim(repository, &required)),
        Operation::Check(subset) => encode(maintenance::check(repository, subset)),
        Operation::Inspect { snapshots } => encode(inspection::run(repository, &snapshots)),
        Operation::AddPassphrase(passphrase) => encode(repository.add_passphrase(&passphrase)),
        Operation::RemoveOtherPassphrases(kept) => encode(repository.remove_other_passphrases(&kept)),
        Operation::Repair => encode(maintenance::repair(repository)),
    }
}

fn encode<T: Serialize>(result: Result<T, Error>) -> Result<Value, Error> {
    serde_json::to_value(result?).map_err(Error::other)
}

fn initialize(storage: &Storage) -> Result<(), Error> {
    const PROBE: &str = "drover-write-test";
    if !storage.has(MARKER)? {
        write_marker(storage, None)?;
    }
    storage.write(PROBE, PROBE.into())?;
    storage.remove(PROBE)?;
    reserve::fill(storage)
}

fn write_marker(storage: &Storage, owner: Option<String>) -> Result<(), Error> {
    let marker = serde_json::to_vec(&Marker { version: LAYOUT_VERSION, owner }).map_err(Error::other)?;
    storage.write(MARKER, marker.into())
}

fn map_concurrently<T: Sync, U: Send>(items: &[T], map: impl Fn(&T) -> U + Sync) -> Vec<U> {
    let map = &map;
    std::thread::scope(|scope| {
        let parts = items.chunks(items.len().div_ceil(READERS).max(1));
        let threads: Vec<_> =
            parts.map(|part| scope.spawn(move || part.iter().map(map).collect::<Vec<U>>())).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a panic ends the process")).collect()
    })
}

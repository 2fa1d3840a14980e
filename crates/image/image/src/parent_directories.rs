//! The metadata of parent directories that have no entry in a layer.
//!
//! A layer may have `tmp/file` without `tmp/`, which then keeps the mode and owner that it has in the layers below. But
//! overlayfs shows those of the topmost directory, and an unpacked layer cannot have the right ones, because images with
//! different lower layers share it. Such images get one more lower directory, with only the corrected directories.
//!
//! It is `parents/CHAIN_ID` of the topmost layer with implicit directories, and is mounted right above that layer. It
//! thus serves all images that begin with the same layers, such as the stages of a build, and is removed with the layer.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, FileTimes, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use archive::{EntryKind, TarReader};
use registry_client::Digest;

use crate::disk::{self, disk_error};
use crate::layers::{FS_DIRECTORY, Layer, Layers, SKELETON_FILE};
use crate::tar_split::HeaderStream;
use crate::unpack::{OPAQUE_XATTR, WHITEOUT_PREFIX, sanitize_path};

const PARENTS_DIRECTORY: &str = "parents";

/// What is known about the parent directories of a layer.
#[derive(Debug, Default)]
pub(crate) struct ParentDirectories {
    /// The directories without an entry, once they have been determined.
    implicit: OnceLock<BTreeSet<PathBuf>>,
    /// The chain ids for which the layer has corrections.
    corrected_chains: Mutex<BTreeSet<Digest>>,
}

impl ParentDirectories {
    /// Lists the corrections in the directory of a layer. Most have none.
    pub(crate) fn open(layer_directory: &Path) -> Self {
        let entries = fs::read_dir(layer_directory.join(PARENTS_DIRECTORY)).into_iter().flatten().flatten();
        let chains = entries.filter_map(|entry| Digest::from_hex(entry.file_name().to_str()?));
        Self { implicit: OnceLock::new(), corrected_chains: Mutex::new(chains.collect()) }
    }

    /// A poisoned lock is safe to use: each change is a single call.
    fn corrected_chains(&self) -> MutexGuard<'_, BTreeSet<Digest>> {
        self.corrected_chains.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the directory with the corrections for an image, and the position of the layer below it.
pub(crate) fn find(lowest_first: &[Layer]) -> Option<(usize, PathBuf)> {
    lowest_first.iter().enumerate().rev().find_map(|(position, layer)| {
        let corrected = layer.parents.corrected_chains();
        let chain = (!corrected.is_empty()).then(|| chain_id(&lowest_first[..=position]))??;
        corrected.contains(&chain).then(|| (position, corrections_path(layer, chain)))
    })
}

/// Creates the corrections for an image, if it needs any. Its layers must be pinned.
pub(crate) fn prepare(store: &Layers, diff_ids: &[Digest]) -> Result<(), disk::Error> {
    let mut layers: Vec<Layer> = diff_ids.iter().filter_map(|diff_id| store.get(*diff_id)).collect();
    // The lowest layer has nothing to inherit.
    let last_position = layers.iter().skip(1).rposition(|layer| !implicit_directories(layer).is_empty());
    let Some(last_position) = last_position else { return Ok(()) };
    layers.truncate(last_position + 2);
    let (Some(top), Some(chain)) = (layers.last(), chain_id(&layers)) else { return Ok(()) };
    if top.parents.corrected_chains().contains(&chain) {
        return Ok(());
    }
    let sources = plan(&layers);
    if sources.is_empty() {
        return Ok(());
    }
    let staging = store.create_staging()?;
    let root = staging.path().join(FS_DIRECTORY);
    // Children come first: creating them changes the time of their parent, whose default ACL they would inherit.
    for (path, source) in sources.iter().rev() {
        let target = root.join(path);
        disk::create_directory(&target)?;
        copy_metadata(source, &target).map_err(disk_error("copy the metadata of", source))?;
    }
    disk::sync_file_system(&root)?;
    disk::create_directory(&top.directory.join(PARENTS_DIRECTORY))?;
    // Another image with these layers may have been faster.
    let mut corrected = top.parents.corrected_chains();
    if !corrected.contains(&chain) {
        let target = corrections_path(top, chain);
        fs::rename(&root, &target).map_err(disk_error("move into place", &target))?;
        corrected.insert(chain);
    }
    drop(corrected);
    disk::sync_file_system(&top.directory)
}

/// Returns the `ChainID` of the OCI image specification.
fn chain_id(lowest_first: &[Layer]) -> Option<Digest> {
    let diff_ids = lowest_first.iter().map(|layer| layer.diff_id);
    diff_ids.reduce(|chain, diff_id| Digest::of(format!("{chain} {diff_id}").as_bytes()))
}

fn corrections_path(layer: &Layer, chain: Digest) -> PathBuf {
    layer.directory.join(PARENTS_DIRECTORY).join(chain.hex())
}

/// Returns the directories of a layer that have no entry. They are read from its skeleton, which layers of all versions
/// have. A damaged one only prevents exports of the layer, so that it is no reason to refuse an image.
fn implicit_directories(layer: &Layer) -> &BTreeSet<PathBuf> {
    layer.parents.implicit.get_or_init(|| {
        read_implicit_directories(&layer.directory.join(SKELETON_FILE)).unwrap_or_else(|error| {
            tracing::warn!(layer = %layer.diff_id, %error, "cannot read the entries of a layer");
            BTreeSet::new()
        })
    })
}

fn read_implicit_directories(skeleton: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut entries = TarReader::new(HeaderStream::new(File::open(skeleton)?));
    let (mut parents, mut explicit) = (BTreeSet::new(), BTreeSet::new());
    while let Some(entry) = entries.next()? {
        let path = sanitize_path(&entry.path).map_err(io::Error::other)?;
        for parent in path.ancestors().skip(1) {
            if parent.as_os_str().is_empty() || !parents.insert(parent.to_owned()) {
                break;
            }
        }
        let name = path.file_name().unwrap_or_default().as_bytes();
        // A directory that is removed and created again inherits nothing.
        if let Some(removed) = name.strip_prefix(WHITEOUT_PREFIX.as_bytes()) {
            explicit.insert(path.with_file_name(OsStr::from_bytes(removed)));
        } else if entry.kind == EntryKind::Directory {
            explicit.insert(path);
        }
    }
    Ok(&parents - &explicit)
}

/// Returns the directories to create, each with the directory of a layer whose metadata it gets.
fn plan(lowest_first: &[Layer]) -> BTreeMap<PathBuf, PathBuf> {
    let implicit: BTreeSet<&PathBuf> = lowest_first.iter().skip(1).flat_map(implicit_directories).collect();
    let mut sources = BTreeMap::new();
    for path in implicit {
        let Some((shown, inherited)) = look_up(lowest_first, path) else { continue };
        if shown == inherited || Attributes::read(&shown).ok() == Attributes::read(&inherited).ok() {
            continue;
        }
        // Its ancestors become the topmost ones, too.
        for path in path.ancestors().filter(|path| !path.as_os_str().is_empty()) {
            sources.extend(look_up(lowest_first, path).map(|(_, inherited)| (path.to_owned(), inherited)));
        }
    }
    sources
}

/// Looks a directory up as overlayfs does, without following symbolic links. Returns the directory whose metadata it
/// would show, and the one whose metadata is right: the topmost that has an entry.
fn look_up(lowest_first: &[Layer], path: &Path) -> Option<(PathBuf, PathBuf)> {
    let mut merged: Vec<&Layer> = lowest_first.iter().rev().collect();
    let mut current = PathBuf::new();
    for name in path {
        // An opaque directory hides the content of lower ones, but still inherits their metadata. Overlayfs ignores the
        // attribute of root directories.
        let is_opaque = |layer: &&Layer| {
            !current.as_os_str().is_empty()
                && matches!(xattr::get(layer.files().join(&current), OPAQUE_XATTR), Ok(Some(_)))
        };
        if let Some(opaque) = merged.iter().position(is_opaque) {
            merged.truncate(opaque + 1);
        }
        current.push(name);
        let found = merged
            .into_iter()
            .filter_map(|layer| Some((layer, layer.files().join(&current).symlink_metadata().ok()?)));
        // Whiteouts and other files hide what is below them.
        merged = found.take_while(|(_, metadata)| metadata.is_dir()).map(|(layer, _)| layer).collect();
    }
    // The bottom one has the default metadata if it has no entry either, so that the lowest layer need not be read.
    let (bottom, upper) = merged.split_last()?;
    let explicit = upper.iter().find(|layer| !implicit_directories(layer).contains(path)).unwrap_or(bottom);
    Some((merged[0].files().join(path), explicit.files().join(path)))
}

/// The metadata of a directory, without its times.
#[derive(PartialEq, Eq)]
struct Attributes {
    mode: u32,
    owner: (u32, u32),
    xattrs: BTreeMap<OsString, Vec<u8>>,
}

impl Attributes {
    fn read(directory: &Path) -> io::Result<Self> {
        let metadata = directory.symlink_metadata()?;
        let mut xattrs = BTreeMap::new();
        // The opaque attribute would hide the layers below the corrections.
        for name in xattr::list(directory)?.filter(|name| !name.as_bytes().starts_with(b"trusted.overlay.")) {
            xattrs.extend(xattr::get(directory, &name)?.map(|value| (name, value)));
        }
        Ok(Self { mode: metadata.mode(), owner: (metadata.uid(), metadata.gid()), xattrs })
    }
}

fn copy_metadata(source: &Path, target: &Path) -> io::Result<()> {
    let Attributes { mode, owner, xattrs } = Attributes::read(source)?;
    let directory = File::open(target)?;
    fchown(&directory, Some(owner.0), Some(owner.1))?;
    directory.set_permissions(Permissions::from_mode(mode))?;
    for (name, value) in xattrs {
        xattr::set(target, name, &value)?;
    }
    directory.set_times(FileTimes::new().set_modified(source.symlink_metadata()?.modified()?))
}

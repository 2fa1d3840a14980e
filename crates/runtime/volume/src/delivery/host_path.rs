//! The comparison of the files of a project with a host path, to which nothing is delivered.

use std::collections::BTreeSet;
use std::fs::DirEntry;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use engine_json::{DeliveryPlan, GitStatus, ProjectFile, ProjectFileKind};
use project_archive::{FILE_NAME, VolumeEntry, VolumeFiles, compare};

use super::failed;
use super::listing::Listing;

/// The number of entries of a folder that are examined if the project lacks them. A folder of uploads has far more.
const EXTRA_ENTRIES_MAX: usize = 100;

/// Returns what the first delivery to a volume with the content of a host path would change.
pub(super) fn plan(path: &str, files: &[ProjectFile]) -> Result<DeliveryPlan, archive::Error> {
    let mut plan = DeliveryPlan::default();
    // A bind mount follows links too.
    let root = match Path::new(path).canonicalize() {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Ok(DeliveryPlan { changes: compare(&[], files, &VolumeFiles::new()), ..plan });
        }
        result => result.map_err(failed("resolve", path))?,
    };
    if let Some((dir, name)) = root.parent().zip(root.file_name()).filter(|_| !root.is_dir()) {
        let name = name.to_string_lossy().into_owned();
        let single = files.iter().filter(|file| file.path == FILE_NAME);
        let renamed: Vec<_> = single.map(|file| ProjectFile { path: name.clone(), ..file.clone() }).collect();
        let entry = Listing::read(dir, &[], &renamed)?.entries.remove(&name);
        let entries: VolumeFiles = entry.into_iter().map(|entry| (FILE_NAME.to_owned(), entry)).collect();
        plan.changed_at.extend(changed_at(&root).map(|time| (FILE_NAME.to_owned(), time)));
        return Ok(DeliveryPlan { changes: compare(&[], files, &entries), ..plan });
    }
    let mut entries = Listing::read(&root, &[], files)?.entries;
    plan.changes = compare(&[], files, &entries);
    entries.entry(String::new()).or_insert(VolumeEntry::Directory);
    let known: BTreeSet<PathBuf> = files.iter().map(|file| root.join(&file.path)).collect();
    let own = files
        .iter()
        .filter(|it| it.kind != ProjectFileKind::Directory && it.git_status != Some(GitStatus::Ignored));
    let folders: BTreeSet<&Path> = own.flat_map(|file| Path::new(&file.path).ancestors().skip(1)).collect();
    for (file, entry) in files.iter().filter_map(|file| Some((file, entries.get(&file.path)?))) {
        let path = root.join(&file.path);
        plan.changed_at.extend(changed_at(&path).map(|time| (file.path.clone(), time)));
        if *entry == VolumeEntry::Directory && folders.contains(Path::new(&file.path)) {
            let extra =
                children(&path).filter(|child| !known.contains(&child.path())).take(EXTRA_ENTRIES_MAX);
            let found = extra.filter_map(|child| first_file(&child));
            plan.extra_files
                .extend(found.filter_map(|it| Some(it.strip_prefix(&root).ok()?.to_str()?.to_owned())));
        }
    }
    Ok(plan)
}

fn children(dir: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    dir.read_dir().into_iter().flatten().flatten().filter(|entry| entry.file_name() != ".git")
}

/// Returns an entry that is no directory, or else one file in it.
fn first_file(entry: &DirEntry) -> Option<PathBuf> {
    if !entry.file_type().ok()?.is_dir() {
        return Some(entry.path());
    }
    children(&entry.path()).take(EXTRA_ENTRIES_MAX).find_map(|child| first_file(&child))
}

/// Returns the time at which an entry was written or replaced. Another owner is no change, since many entry points set one.
fn changed_at(path: &Path) -> Option<i64> {
    let metadata = path.symlink_metadata().ok()?;
    let written = metadata.modified().ok().max(metadata.created().ok())?.duration_since(UNIX_EPOCH).ok()?;
    // A program can set the time of modification to the future, but not that of the inode.
    let latest = Duration::new(metadata.ctime().try_into().ok()?, metadata.ctime_nsec().try_into().ok()?);
    written.min(latest).as_nanos().try_into().ok()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use engine_json::FileAction;
    use project_archive::tree;

    use super::*;

    #[test]
    fn directory_or_file_is_compared_with_the_project() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for name in ["project", "same", "other"] {
            fs::create_dir(root.join(name)).unwrap();
            fs::write(root.join(name).join("page"), if name == "other" { "old" } else { "new" }).unwrap();
        }
        let read = |path: &str| tree::read(&root.join(path), std::slice::from_ref(&root)).unwrap();
        let sources = [("", read("project")), ("/page", tree::single_file(FILE_NAME, read("project/page")))];

        for (suffix, content) in sources {
            let files = project_archive::pack("shop", "", &content).unwrap().files;
            for (name, expected) in
                [("same", FileAction::Present), ("other", FileAction::Conflict), ("missing", FileAction::Add)]
            {
                let found = plan(&format!("{}/{name}{suffix}", root.display()), &files).unwrap();

                assert_eq!(
                    Vec::from_iter(found.changes.iter().map(|it| it.action)),
                    [expected],
                    "{name}{suffix}"
                );
                assert_eq!(found.changed_at.is_empty(), name == "missing");
            }
        }
    }

    #[test]
    fn files_that_the_project_lacks_are_listed() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        fs::write(root.join("page"), "").unwrap();
        let content = tree::read(&root, std::slice::from_ref(&root)).unwrap();
        let files = project_archive::pack("shop", "", &content).unwrap().files;
        for name in ["empty", "old", ".git"] {
            fs::create_dir(root.join(name)).unwrap();
        }
        for name in ["extra", "old/page", ".git/HEAD"] {
            fs::write(root.join(name), "").unwrap();
        }

        let mut found = plan(root.to_str().unwrap(), &files).unwrap().extra_files;

        found.sort();
        assert_eq!(found, ["extra", "old/page"]);
    }
}

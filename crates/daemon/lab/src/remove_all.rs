//! Parallel removal of directories. Images create tens of thousands of files on each host.
//!
//! A file system that is mounted with `discard` may wait for the disk with each removed file: 4,000 files took 15 s
//! sequentially, and one second in parallel.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;

/// The number of threads. They mostly wait for the disk and need little CPU time.
const THREADS: usize = 16;

/// Removes a directory and its contents. Symbolic links are not followed.
pub fn remove_all(dir: &Path) -> io::Result<()> {
    let (dirs, files) = list_recursively(dir)?;
    remove_in_parallel(&files, |file| fs::remove_file(file));
    for level in dirs.chunk_by(|first, second| depth(first) == depth(second)).rev() {
        remove_in_parallel(level, |dir| fs::remove_dir(dir));
    }
    // This retries what could not be removed, and returns the error.
    file_system::ignore_not_found(fs::remove_dir_all(dir))
}

/// Returns all directories, parents before their children, and all other files.
fn list_recursively(dir: &Path) -> io::Result<(Vec<PathBuf>, Vec<PathBuf>)> {
    let (mut dirs, mut files) = (vec![dir.to_owned()], Vec::new());
    let mut read = 0;
    while let Some(next) = dirs.get(read) {
        for entry in fs::read_dir(next.clone())? {
            let entry = entry?;
            if entry.file_type()?.is_dir() { dirs.push(entry.path()) } else { files.push(entry.path()) }
        }
        read += 1;
    }
    Ok((dirs, files))
}

fn depth(path: &Path) -> usize {
    path.components().count()
}

fn remove_in_parallel(paths: &[PathBuf], remove: impl Fn(&Path) -> io::Result<()> + Sync) {
    thread::scope(|threads| {
        for chunk in paths.chunks(paths.len().div_ceil(THREADS).max(1)) {
            let remove = &remove;
            threads.spawn(move || chunk.iter().for_each(|path| drop(remove(path))));
        }
    });
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn directory_is_removed_without_following_links() {
        let temp_dir = tempfile::tempdir().unwrap();
        let [dir, other] = ["hosts", "other"].map(|name| temp_dir.path().join(name));
        for number in 0..100 {
            let deep = dir.join(format!("m{}/data/{number}/{number}", number % 3));
            fs::create_dir_all(&deep).unwrap();
            fs::write(deep.join("file"), "x").unwrap();
        }
        fs::create_dir(&other).unwrap();
        fs::write(other.join("kept"), "x").unwrap();
        symlink(&other, dir.join("link")).unwrap();

        remove_all(&dir).unwrap();

        assert!(!dir.exists());
        assert!(other.join("kept").exists());
        assert_eq!(remove_all(&dir).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}

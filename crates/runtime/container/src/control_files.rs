//! Reads control files of cgroups, and keeps them open, since opening one takes ten times as long as reading it.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use nix::sys::resource::{Resource, getrlimit};

/// The part of the files that this process may open.
const SHARE: u64 = 4;
/// More than the usual size of a file.
const BUFFER_BYTES: usize = 16 * 1024;
/// The kernel returns whole lines, so that a file may go on if less than this is left in the buffer.
const LINE_BYTES_MAX: usize = 4096;

/// Reads files, and keeps some of them open.
#[derive(Debug)]
pub(crate) struct ControlFiles {
    open: HashMap<PathBuf, OpenFile>,
    open_max: usize,
    /// The number of the current round.
    round: u64,
    buffer: Vec<u8>,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    /// The round in which it was last read.
    round: u64,
}

impl ControlFiles {
    /// Creates a reader that keeps no files open.
    pub fn new() -> Self {
        Self { open: HashMap::new(), open_max: 0, round: 0, buffer: vec![0; BUFFER_BYTES] }
    }

    /// Begins a round, in which all running containers are read. Files that the last one has not read are closed.
    pub fn begin_round(&mut self) {
        let limit = getrlimit(Resource::RLIMIT_NOFILE).map_or(0, |(limit, _)| limit);
        self.open_max = usize::try_from(limit / SHARE).unwrap_or(usize::MAX);
        let last = self.round;
        self.open.retain(|_, file| file.round == last);
        self.round += 1;
    }

    /// Reads a control file; returns an empty string on errors, since the file disappears when the container exits.
    pub fn read(&mut self, path: &Path) -> String {
        if let Some(open) = self.open.get_mut(path) {
            open.round = self.round;
            if let Ok(text) = read_from_start(&open.file, &mut self.buffer) {
                return text;
            }
            // The container was restarted, and has a new cgroup with the same path.
            self.open.remove(path);
        }
        let Ok(file) = File::open(path) else { return String::new() };
        let text = read_from_start(&file, &mut self.buffer).unwrap_or_default();
        if self.open.len() < self.open_max {
            self.open.insert(path.to_owned(), OpenFile { file, round: self.round });
        }
        text
    }

    /// Reads a file that must not stay open, such as one that would keep a network namespace alive.
    pub fn read_once(&mut self, path: &Path) -> String {
        File::open(path).and_then(|file| read_from_start(&file, &mut self.buffer)).unwrap_or_default()
    }
}

fn read_from_start(file: &File, buffer: &mut Vec<u8>) -> io::Result<String> {
    loop {
        let length = file.read_at(buffer, 0)?;
        if length + LINE_BYTES_MAX < buffer.len() {
            return Ok(String::from_utf8_lossy(&buffer[..length]).into_owned());
        }
        buffer.resize(buffer.len() * 2, 0);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn files() -> ControlFiles {
        let mut files = ControlFiles::new();
        files.begin_round();
        files
    }

    #[test]
    fn open_file_is_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("memory.stat");
        let mut files = files();
        let long = "x".repeat(3 * BUFFER_BYTES);

        for text in ["1", &long, "22"] {
            fs::write(&path, text).unwrap();
            assert_eq!(files.read(&path), text);
        }

        assert_eq!(files.open.len(), 1);
    }

    #[test]
    fn files_that_a_round_does_not_read_are_closed() {
        let dir = tempfile::tempdir().unwrap();
        let paths = ["a", "b"].map(|name| dir.path().join(name));
        paths.iter().for_each(|path| fs::write(path, "1").unwrap());
        let mut files = files();
        paths.iter().for_each(|path| drop(files.read(path)));

        files.begin_round();
        files.read(&paths[1]);
        files.begin_round();

        assert_eq!(files.open.keys().collect::<Vec<_>>(), [&paths[1]]);
    }

    #[test]
    fn missing_file_is_empty() {
        assert_eq!(files().read(Path::new("/sys/fs/cgroup/missing")), "");
    }
}

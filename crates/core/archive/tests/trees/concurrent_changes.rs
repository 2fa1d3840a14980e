//! Trees that are modified during an operation.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use archive::TopEntry;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};

use crate::support::{PACK_ALL, PRESERVE_ALL, create_tree, describe, names, pack, root};

/// A writer that calls a function once, when the archive is longer than `after` bytes.
struct CallbackWriter<F: FnMut()> {
    written: Vec<u8>,
    after: usize,
    act: Option<F>,
}

impl<F: FnMut()> Write for CallbackWriter<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.written.extend_from_slice(bytes);
        if self.written.len() > self.after
            && let Some(mut act) = self.act.take()
        {
            act();
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn pack_while(dir: &Path, act: impl FnMut()) -> Vec<u8> {
    let mut out = CallbackWriter { written: Vec::new(), after: 64 << 10, act: Some(act) };
    root(dir).pack(Path::new("/"), PACK_ALL, &mut out).unwrap();
    out.written
}

#[test]
fn file_resized_during_packing_keeps_its_original_size() {
    const SIZE: u64 = 1 << 20;
    for (new_size, tail) in [(2 * SIZE, 7), (SIZE / 2, 0)] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        fs::write(&path, vec![7; SIZE as usize]).unwrap();
        create_tree(dir.path(), "b=after");

        let archive = pack_while(dir.path(), || {
            OpenOptions::new().write(true).open(&path).unwrap().set_len(new_size).unwrap()
        });

        let target = tempfile::tempdir().unwrap();
        root(target.path()).unpack(Path::new("/"), &*archive, PRESERVE_ALL).unwrap();
        let content = fs::read(target.path().join("a")).unwrap();
        assert_eq!((content.len() as u64, content[0], content[content.len() - 1]), (SIZE, 7, tail));
        assert_eq!(fs::read_to_string(target.path().join("b")).unwrap(), "after");
    }
}

#[test]
fn file_deleted_during_packing_is_skipped() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a"), vec![1; 1 << 20]).unwrap();
    create_tree(dir.path(), "b/c/d=1 e=2 f->e");

    let archive = pack_while(dir.path(), || {
        fs::remove_dir_all(dir.path().join("b")).unwrap();
        fs::remove_file(dir.path().join("e")).unwrap();
    });

    assert_eq!(names(&archive).join(" "), "./ ./a ./f");
}

#[test]
fn file_replaced_by_a_fifo_does_not_block() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a"), vec![1; 1 << 20]).unwrap();
    create_tree(dir.path(), "b=1");

    let archive = pack_while(dir.path(), || {
        fs::remove_file(dir.path().join("b")).unwrap();
        nix::unistd::mkfifo(&dir.path().join("b"), nix::sys::stat::Mode::S_IRWXU).unwrap();
    });

    assert_eq!(names(&archive).join(" "), "./ ./a ./b");
}

/// Exchanges two directory entries in a loop until stopped.
fn exchange(one: &Path, other: &Path, stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        match renameat2(AT_FDCWD, one, AT_FDCWD, other, RenameFlags::RENAME_EXCHANGE) {
            // The extraction has just removed one of them.
            Ok(()) | Err(Errno::ENOENT) => {}
            Err(errno) => panic!("{errno}"),
        }
    }
}

#[test]
fn symlink_race_cannot_escape_the_root() {
    let dir = tempfile::tempdir().unwrap();
    create_tree(
        dir.path(),
        "outside/secret=x outside/dir/secret=x inside/dir/dir/file=1 source/dir/dir/file=2",
    );
    let (inside, outside) = (dir.path().join("inside"), dir.path().join("outside"));
    symlink(&outside, inside.join("swap")).unwrap();
    File::open(&outside).unwrap().sync_all().unwrap();
    let before = describe(&outside);
    let archive = pack(&dir.path().join("source"), "/", TopEntry::Omitted).unwrap();
    let stop = AtomicBool::new(false);

    std::thread::scope(|scope| {
        scope.spawn(|| exchange(&inside.join("dir"), &inside.join("swap"), &stop));
        let (mut packed, mut unpacked) = (0, 0);
        for _ in 0..400 {
            unpacked += usize::from(root(&inside).unpack(Path::new("/"), &*archive, PRESERVE_ALL).is_ok());
            if let Ok(archive) = pack(&inside, "/dir/dir/", TopEntry::Dot) {
                assert!(!names(&archive).iter().any(|name| name.contains("secret")));
                packed += 1;
            }
            if let Ok(archive) = pack(&inside, "/", TopEntry::Dot) {
                assert!(!names(&archive).iter().any(|name| name.contains("secret")));
            }
        }
        stop.store(true, Ordering::Relaxed);
        eprintln!("{unpacked} unpacked, {packed} packed of 400");
    });

    assert_eq!(describe(&outside), before);
}

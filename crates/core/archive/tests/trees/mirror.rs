//! Copies in passes, compared with their source.

use std::cell::Cell;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::Duration;

use archive::mirror::{LocalCopy, Pass, Receiver, Sender, Tracker, Writers, settled_fingerprint, survey};
use archive::{Entry, Error, Root};

fn proceed(_bytes: u64) -> io::Result<()> {
    Ok(())
}

const SETTLE_TIME: Duration = Duration::from_millis(25);

fn pass(writers: Writers) -> Pass<'static> {
    Pass { writers, settle_time: SETTLE_TIME, progress: &proceed }
}

fn open(directory: &tempfile::TempDir) -> Root {
    Root::open_volume(directory.path()).expect("the directory exists")
}

fn listing(root: &Root) -> (Vec<Entry>, Vec<u8>) {
    let (mut entries, mut content) = (Vec::new(), Vec::new());
    let visited = root.visit(Path::new("/"), &mut |entry, file| {
        entries.push(entry);
        file.map_or(Ok(0), |mut file| io::copy(&mut file, &mut content)).map(drop).map_err(Error::Read)
    });
    visited.expect("the tree is readable");
    (entries, content)
}

struct Writer(Cell<u64>);

impl Writer {
    fn below(&self, limit: u64) -> u64 {
        self.0.set(self.0.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        (self.0.get() >> 33) % limit
    }

    fn change(&self, top: &Path) -> io::Result<()> {
        let name = || ["a", "b", "c", "a.x", "a/a", "a/b", "b/a", "a/a/c"][self.below(8) as usize];
        let path = top.join(name());
        let file = || File::options().read(true).write(true).create(true).truncate(false).open(&path);
        match self.below(14) {
            0 | 1 => fs::create_dir_all(&path),
            2 => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)),
            3 => fs::rename(&path, top.join(name())),
            4 | 5 => fs::hard_link(&path, top.join(name())),
            6 => fs::remove_dir_all(&path).and_then(|()| symlink(name(), &path)),
            7 => fs::set_permissions(&path, Permissions::from_mode(0o700 + self.below(64) as u32)),
            8 => xattr::remove(&path, "user.a").or_else(|_| xattr::set(&path, "user.a", b"1")),
            9 => file()?.set_len(self.below(300_000)),
            10 => Ok(nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU)?),
            _ => file()?.write_all_at(&[self.below(3) as u8; 5000], self.below(300_000)),
        }
    }
}

/// The writer runs between the files and blocks of the passes, so that a seed repeats its interleaving.
#[test]
fn copies_equal_the_source_after_a_pass_without_writers() {
    for seed in 0..12 {
        let [source, local, remote] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let (root, writer) = (open(&source), Writer(Cell::new(seed)));
        let (mut tracker, mut copy) = (Tracker::default(), LocalCopy(open(&local)));
        let (mut sender, mut receiver) = (Sender::default(), Receiver::new(open(&remote)));
        let write = |bytes: u64| {
            let _may_be_impossible = writer.change(source.path());
            proceed(bytes)
        };
        let interrupt =
            |bytes: u64| if writer.below(9) == 0 { Err(io::Error::other("late")) } else { write(bytes) };
        for _ in 0..4 {
            (0..15).try_for_each(write).unwrap();
            std::thread::sleep(SETTLE_TIME);
            let running = pass(Writers::Running);
            let interrupted = tracker.update(&root, &mut copy, Pass { progress: &interrupt, ..running });
            assert!(matches!(interrupted, Ok(_) | Err(Error::Write(_))), "{seed}: {interrupted:?}");

            for pass in [Pass { progress: &write, ..running }, pass(Writers::Suspended)] {
                let mut stream = Vec::new();
                tracker.update(&root, &mut copy, pass).unwrap();
                sender = sender.send(&root, pass, &mut stream).unwrap();
                receiver = receiver.receive(&mut &stream[..], &proceed).unwrap();
            }

            let expected = listing(&root);
            for found in [listing(&open(&local)), listing(&open(&remote))] {
                assert_eq!(found.0, expected.0, "{seed}");
                assert!(found.1 == expected.1, "{seed}: the content differs");
            }
        }
    }
}

#[test]
fn only_changed_blocks_are_sent_and_incomplete_streams_are_refused() {
    let [source, remote, other] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (root, file) = (open(&source), File::create(source.path().join("file")).unwrap());
    let (mut first, mut second) = (Vec::new(), Vec::new());
    file.write_all_at(&vec![1; 1 << 20], 1 << 36).unwrap();

    let sender = Sender::default().send(&root, pass(Writers::Running), &mut first).unwrap();
    file.write_all_at(&[2], 1 << 36).unwrap();
    sender.send(&root, pass(Writers::Suspended), &mut second).unwrap();
    Receiver::new(open(&remote)).receive(&mut &first[..], &proceed).unwrap();

    assert!(second.len() < first.len() / 4);
    assert!(remote.path().join("file").metadata().unwrap().blocks() < 10_000);
    for mut stream in [&first[..first.len() - 8], &second[..]] {
        assert!(Receiver::new(open(&other)).receive(&mut stream, &proceed).is_err());
    }
}

#[test]
fn fingerprint_needs_settled_files_and_changes_with_them() {
    let [source, local] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (root, mut tracker, mut copy) = (open(&source), Tracker::default(), LocalCopy(open(&local)));
    fs::create_dir(source.path().join("a")).unwrap();
    std::thread::sleep(SETTLE_TIME * 2);
    let running = pass(Writers::Running);

    let young = tracker.update(&root, &mut copy, Pass { settle_time: Duration::MAX, ..running }).unwrap();
    let settled = tracker.update(&root, &mut copy, running).unwrap();

    assert_eq!(young.fingerprint, None);
    assert_eq!(survey(&root, &proceed).unwrap(), settled);
    fs::set_permissions(source.path().join("a"), Permissions::from_mode(0o701)).unwrap();
    assert_ne!(survey(&root, &proceed).unwrap().fingerprint, settled.fingerprint);
}

#[test]
fn only_a_settled_tree_on_a_disk_can_be_read_in_place() {
    for (parent, is_on_disk) in [(env!("CARGO_TARGET_TMPDIR"), true), ("/dev/shm", false)] {
        let source = tempfile::tempdir_in(parent).unwrap();
        fs::write(source.path().join("a"), "first").unwrap();
        std::thread::sleep(SETTLE_TIME * 2);
        let root = open(&source);

        let young = settled_fingerprint(&root, Duration::MAX).unwrap();
        let settled = settled_fingerprint(&root, SETTLE_TIME).unwrap();

        assert_eq!(young, None);
        assert_eq!(settled, survey(&root, &proceed).unwrap().fingerprint.filter(|_| is_on_disk), "{parent}");
    }
}

/// A standby replays a stream after a crash, and a restarted sender knows only the index of the copy.
#[test]
fn interrupted_streams_can_be_replayed_and_a_sender_resumes_from_an_index() {
    for seed in 0..12 {
        let [source, remote] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let writer = Writer(Cell::new(seed));
        for round in 0..20 {
            for _ in 0..8 {
                let _may_be_impossible = writer.change(source.path());
            }
            let (mut index, mut stream) = (Vec::new(), Vec::new());
            let of_copy = Sender::default().send(&open(&remote), pass(Writers::Suspended), &mut io::sink());
            of_copy.unwrap().write_index(&mut index).unwrap();
            let sender = Sender::default().read_index(&mut &index[..]).unwrap();
            sender.send(&open(&source), pass(Writers::Suspended), &mut stream).unwrap();

            let mut interrupted = &stream[..writer.below(stream.len() as u64) as usize];
            assert!(Receiver::replay(open(&remote), &mut interrupted, &proceed).is_err());
            for _ in 0..2 {
                Receiver::replay(open(&remote), &mut &stream[..], &proceed).unwrap();
            }

            assert!(listing(&open(&source)) == listing(&open(&remote)), "seed {seed}, round {round}");
        }
    }
}

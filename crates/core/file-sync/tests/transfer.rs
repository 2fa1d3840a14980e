//! Transfers between both ends, on the real file system.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use archive::Root;
use buildkit_wire::{Packet, PacketKind, Stat};
use file_sync::{Connection, Error, Limits, Mirrored, SendOptions};
use futures_util::StreamExt as _;
use nix::unistd::{Uid, setfsuid};
use proptest::prelude::*;
use tempfile::{TempDir, tempdir};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Returns two ends with the smallest possible buffers.
fn connections() -> [Connection; 2] {
    let ((to_a, a), (to_b, b)) = (mpsc::channel(1), mpsc::channel(1));
    [(a, to_b), (b, to_a)]
        .map(|(from, to)| Connection::new(ReceiverStream::new(from).map(Ok::<_, Infallible>), to))
}

fn transfer<T>(source: &TempDir, options: SendOptions, receive: impl AsyncFnOnce(Connection) -> T) -> T {
    let ([a, b], root) = (connections(), Root::open(source.path()).unwrap());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::join!(file_sync::send(&root, options, a), receive(b)).1 })
}

fn mirror(source: &TempDir, copy: &TempDir, options: SendOptions) -> Mirrored {
    transfer(source, options, async |end| file_sync::mirror(copy.path(), Limits::default(), end).await)
        .unwrap()
}

fn versioned() -> SendOptions {
    SendOptions { has_versions: true, ..SendOptions::default() }
}

/// Creates files that contain their paths, and symbolic links for `PATH>TARGET`.
fn tree(entries: &str) -> TempDir {
    let directory = tempdir().unwrap();
    for entry in entries.split_whitespace() {
        let (name, target) = entry.split_once('>').unwrap_or((entry, ""));
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        if target.is_empty() { fs::write(path, name) } else { symlink(target, path) }.unwrap();
    }
    directory
}

/// Describes each entry by all that a transfer keeps.
fn snapshot(root: &Path) -> BTreeMap<PathBuf, String> {
    let (mut entries, mut pending) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
            let (path, stat) = (entry.path(), entry.metadata().unwrap());
            let content = stat.is_file().then(|| (fs::read(&path).unwrap(), stat.nlink()));
            let text =
                format!("{:o} {:?} {content:?} {:?}", stat.mode(), stat.modified(), path.read_link().ok());
            entries.insert(path.strip_prefix(root).unwrap().to_owned(), text);
            pending.extend(stat.is_dir().then_some(path));
        }
    }
    entries
}

fn names(root: &Path) -> String {
    snapshot(root).keys().map(|path| path.display().to_string()).collect::<Vec<_>>().join(" ")
}

const PATHS: [&[u8]; 7] = [b"a", b"a/x", b"a/x/y", b"a.b", b"b", b"b/x", b"caf\xe9"];

/// Applies an edit, if it is possible. All contents have the same size and time.
fn edit(root: &Path, (action, first, second): (u8, usize, usize)) -> std::io::Result<()> {
    let [path, other] = [first, second].map(|index| root.join(OsStr::from_bytes(PATHS[index])));
    if action >= 4 {
        fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path)).ok();
    }
    fs::create_dir_all(path.parent().unwrap())?;
    match action {
        0 | 1 | 4 => {
            fs::write(&path, second.to_string())?;
            File::open(path)?.set_modified(SystemTime::UNIX_EPOCH + Duration::from_millis(1500))
        }
        2 => fs::set_permissions(path, Permissions::from_mode(0o700 + 0o1011 * second as u32)),
        3 => fs::rename(other, path),
        5 | 6 => fs::hard_link(other, path),
        7 => symlink(["b", "b/", "missing"][second % 3], path),
        8 => fs::create_dir(path),
        _ => Ok(()),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn mirror_equals_its_source_after_any_edits(
        rounds in prop::collection::vec(prop::collection::vec((0..10_u8, 0..PATHS.len(), 0..PATHS.len()), 1..8), 5),
    ) {
        let (source, copy) = (tree("a/x a.b b"), tree(""));
        for edits in rounds {
            for change in edits {
                edit(source.path(), change).ok();
            }

            let mirrored = mirror(&source, &copy, versioned());

            prop_assert_eq!(snapshot(&mirrored.path), snapshot(source.path()));
        }
        prop_assert_eq!(mirror(&source, &copy, versioned()).transferred_files, 0);
    }
}

#[test]
fn only_changed_files_are_transferred() {
    let files: Vec<String> = (0..1000).map(|number| format!("{}/{number}", number % 10)).collect();
    let (source, copy) = (tree(&files.join(" ")), tree(""));
    nix::unistd::mkfifo(&source.path().join("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();

    let counts = [(); 2].map(|()| mirror(&source, &copy, SendOptions::default()).transferred_files);
    fs::write(source.path().join("3/3"), vec![7; 300_000]).unwrap();
    let last = mirror(&source, &copy, SendOptions::default());

    assert_eq!(counts, [1000, 0]);
    assert_eq!((last.transferred_files, last.transferred_bytes), (1, 300_000));
    assert_eq!(snapshot(&last.path), snapshot(source.path()));
}

#[test]
fn fixed_times_do_not_hide_changes() {
    let (source, copy) = (tree("a"), tree(""));
    fs::hard_link(source.path().join("a"), source.path().join("b")).unwrap();
    let options = SendOptions { fixed_time_seconds: Some(7), ..SendOptions::default() };
    mirror(&source, &copy, options.clone());

    fs::write(source.path().join("a"), "2").unwrap();
    let link = mirror(&source, &copy, options).path.join("b");

    assert_eq!((fs::read(&link).unwrap(), link.metadata().unwrap().mtime()), (b"2".to_vec(), 7));
}

#[test]
fn filters_select_files_and_the_targets_of_links() {
    let (source, copy) = (tree("a/x.c a/y b/z l>a/../b m>/l/z loop>loop up>../../a/y"), tree(""));
    for (excluded, followed, expected) in [
        ("* !a/y", "", "a a/y"),
        ("**/y", "a missing", "a a/x.c"),
        ("", "a/*.c", "a a/x.c"),
        ("", "m", "a b b/z l m"),
        ("", "loop ./up", "a a/y loop up"),
        ("", "/b/**/z", "b b/z"),
        ("a b l*", ".", "m up"),
    ] {
        let [exclude_patterns, follow_paths] =
            [excluded, followed].map(|text| text.split_whitespace().map(str::to_owned).collect());

        let mirrored = mirror(&source, &copy, SendOptions { exclude_patterns, follow_paths, ..versioned() });

        assert_eq!(names(&mirrored.path), expected, "{excluded} | {followed}");
    }
}

#[test]
fn small_files_are_read_through_links() {
    let source = tree("a/x l>a m>/l/x loop>loop larger");
    let read = |paths: &[&str]| {
        transfer(&source, versioned(), async |end| file_sync::read_files(paths, 3, end).await)
    };

    assert_eq!(read(&["m", "missing", "a/x"]).unwrap(), [Some(b"a/x".to_vec()), None, Some(b"a/x".to_vec())]);
    assert!(matches!(read(&["larger"]), Err(Error::TooLarge { .. })));
    assert!(matches!(read(&["loop"]), Err(Error::File { .. })));
    assert!(matches!(read(&["a"]), Err(Error::InvalidEntry { .. })));
}

#[test]
fn merging_keeps_other_files_and_follows_no_link() {
    let outside = tree("x");
    let before = snapshot(outside.path());
    let target = tree(&format!("a>{0} b>{0}/x c/own", outside.path().display()));
    let merge = |source| {
        transfer(&tree(source), versioned(), async |end| {
            file_sync::merge(target.path(), Limits::default(), end).await
        })
    };

    merge("a/x b c/new").unwrap();

    assert!(matches!(merge("c"), Err(Error::Overwrite { .. })));
    assert_eq!(names(target.path()), "a a/x b c c/new c/own");
    assert_eq!(snapshot(outside.path()), before);
}

#[test]
#[ignore = "needs root"]
fn users_merge_read_only_directories_repeatedly() {
    let (source, target) = (tree("a/x"), tree(""));
    for (path, mode) in
        [(source.path().join("a/x"), 0o444), (source.path().join("a"), 0o555), (target.path().into(), 0o777)]
    {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let user = builder.enable_all().on_thread_start(|| _ = setfsuid(Uid::from_raw(1234))).build().unwrap();

    for _ in 0..2 {
        let path = target.path().to_owned();
        let merge = |end| user.spawn(async move { file_sync::merge(&path, Limits::default(), end).await });
        transfer(&source, versioned(), merge).unwrap().unwrap();
    }

    assert_eq!(snapshot(target.path()), snapshot(source.path()));
    assert_eq!(target.path().join("a/x").metadata().unwrap().uid(), 1234);
}

#[test]
fn listings_above_the_limits_are_refused() {
    let (source, copy) = (tree("a b c"), tree(""));
    for (entries_max, metadata_bytes_max, is_refused) in [(3, 3, false), (2, 3, true), (3, 2, true)] {
        let limits = Limits { entries_max, metadata_bytes_max };

        let result = transfer(&source, SendOptions::default(), async |end| {
            file_sync::mirror(copy.path(), limits, end).await
        });

        assert_eq!(matches!(result, Err(Error::Limit { .. })), is_refused, "{result:?}");
    }
}

/// Mirrors from a sender that lists entries of one byte by path, mode and link, and sends the first one empty.
fn mirror_faulty(copy: &TempDir, entries: &[(&str, u32, &str)]) -> Error {
    let stat = |(path, mode, link): &(&str, u32, &str)| {
        Some(Stat {
            path: path.to_string().into(),
            mode: *mode,
            link_name: link.to_string().into(),
            size: 1,
            ..Stat::default()
        })
    };
    let mut packets: Vec<_> =
        entries.iter().map(stat).chain([None]).map(|stat| Packet { stat, ..Packet::default() }).collect();
    packets.push(Packet { kind: PacketKind::Data.into(), ..Packet::default() });
    let (outgoing, _sent) = mpsc::channel(16);
    let end = Connection::new(futures_util::stream::iter(packets).map(Ok::<_, Infallible>), outgoing);
    tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(file_sync::mirror(copy.path(), Limits::default(), end))
        .unwrap_err()
}

#[test]
fn compressed_contents_take_fewer_bytes_and_arrive_unchanged() {
    let (source, copy) = (tree("short"), tempdir().unwrap());
    fs::write(source.path().join("long"), "text".repeat(100_000)).unwrap();
    let ((to_sender, requests), (to_receiver, packets)) = (mpsc::channel(1), mpsc::channel(1));
    let sent_bytes = Arc::new(AtomicUsize::new(0));
    let counter = sent_bytes.clone();
    let packets = ReceiverStream::new(packets).inspect(move |packet: &Packet| {
        counter.fetch_add(packet.data.len(), Ordering::Relaxed);
    });
    let sender = Connection::new(ReceiverStream::new(requests).map(Ok::<_, Infallible>), to_receiver);
    let receiver = Connection::new(packets.map(Ok::<_, Infallible>), to_sender);
    let (root, options) =
        (Root::open(source.path()).unwrap(), SendOptions { compresses: true, ..versioned() });

    let (_, mirrored) = tokio::runtime::Runtime::new().unwrap().block_on(async {
        tokio::join!(
            file_sync::send(&root, options, sender),
            file_sync::mirror(copy.path(), Limits::default(), receiver)
        )
    });

    assert_eq!(snapshot(&mirrored.unwrap().path), snapshot(source.path()));
    assert!(sent_bytes.load(Ordering::Relaxed) < 1000);
}

#[test]
fn entries_cannot_leave_the_directory() {
    let copy = tree("own");
    let (link, absolute) = (("l", 1 << 27, ".."), format!("{}/x", copy.path().display()));
    let listings: [&[_]; 7] = [
        &[("../x", 0, "")],
        &[(&absolute, 0, "")],
        &[("", 0, "")],
        &[link, ("l/x", 0, "")],
        &[link, ("l", 1 << 31, "")],
        &[link, ("x", 0, "l/own")],
        &[("x", 0, "../own")],
    ];
    for listing in listings {
        assert!(matches!(mirror_faulty(&copy, listing), Error::InvalidEntry { .. }), "{listing:?}");
        assert_eq!(names(copy.path()), "own");
    }
}

#[test]
fn failed_transfer_leaves_nothing_for_the_next_one() {
    let (source, copy) = (tree("a b"), tree(""));
    mirror(&source, &copy, versioned());

    let error = mirror_faulty(&copy, &[("a", 0, ""), ("other", 1 << 31, "")]);

    assert!(matches!(error, Error::Incomplete { .. }), "{error}");
    assert_eq!(snapshot(&mirror(&source, &copy, versioned()).path), snapshot(source.path()));
}

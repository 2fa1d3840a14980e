//! Tests of the atomicity of imports.

use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, chown};

use nix::mount::{MsFlags, mount};
use volume::{Error, ImportMode, ImportOptions, InPlaceReason, VolumeId};

use crate::support::{Host, Observed, archive, create, files};

fn labelled(value: &str) -> ImportOptions {
    ImportOptions { labels: [("tier".to_owned(), value.to_owned())].into(), ..ImportMode::Merge.into() }
}

#[test]
fn archive_that_is_cut_off_anywhere_changes_nothing() {
    let host = Host::new();
    let volumes = host.open();
    create(&volumes, "empty", "");
    create(&volumes, "full", "a=old dir/kept=1");
    let archive = archive("a=new dir/b=2");
    let end_marker = archive.len() - 1024;

    for length in (0..=end_marker).step_by(256) {
        for name in ["new", "empty", "full"] {
            let error = volumes.import(name, ImportMode::Merge.into(), &archive[..length]).unwrap_err();
            assert!(matches!(error, Error::Content { .. }), "{name} at {length}: {error}");
        }
    }

    let found = ["new", "empty", "full"].map(|name| files(&volumes, name));
    assert_eq!(found, [None, Some(String::new()), Some("a=old dir/kept=1".to_owned())]);
    assert_eq!(host.temporary_directories(), [""; 0]);
}

#[test]
fn stream_that_fails_after_the_end_marker_is_refused() {
    struct Truncated;
    impl Read for Truncated {
        fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }
    let host = Host::new();
    let volumes = host.open();

    volumes.import("new", ImportOptions::default(), archive("a=1").chain(Truncated)).unwrap_err();

    assert_eq!(files(&volumes, "new"), None);
}

#[test]
fn content_appears_at_once_and_the_id_stays() {
    let host = Host::new();
    let volumes = host.open();
    let full = create(&volumes, "full", "a=old dir/kept=1");
    chown(full.mount_point.join("dir"), Some(7), Some(8)).unwrap();
    let archive = archive("a=new z/b=2");

    for (name, after) in [("new", "a=new z/b=2"), ("full", "a=new dir/kept=1 z/b=2")] {
        let before = files(&volumes, name);
        let input = Observed(&archive, || assert_eq!(files(&volumes, name), before));
        let imported = volumes.import(name, ImportMode::Merge.into(), input).unwrap();

        assert_eq!((files(&volumes, name).unwrap().as_str(), imported.in_place), (after, None));
    }
    assert_eq!(fs::metadata(full.mount_point.join("dir")).unwrap().uid(), 7);
    assert_eq!(fs::metadata(full.mount_point.join("dir/kept")).unwrap().nlink(), 1);
    assert_eq!(host.open().get("full").unwrap().id, full.id);
}

#[test]
fn empty_volume_keeps_its_id_with_an_empty_archive() {
    let host = Host::new();
    let volumes = host.open();
    let id = create(&volumes, "empty", "").id;

    volumes.import("empty", ImportOptions::default(), &*archive("")).unwrap();

    assert_eq!(host.open().get("empty").unwrap().id, id);
}

#[test]
fn new_volume_gets_its_labels_and_id_and_an_existing_one_neither() {
    let host = Host::new();
    let volumes = host.open();
    let id = create(&volumes, "data", "").id;
    volumes.remove("data").unwrap();
    let archive = archive("a=1");

    volumes.import("data", ImportOptions { id, ..labelled("db") }, &*archive).unwrap();

    let volumes = host.open();
    let volume = volumes.get("data").unwrap();
    assert_eq!((volume.id, volume.labels), (id, labelled("db").labels));
    assert_eq!(volumes.inventory().borrow().removed, []);
    volumes.import("data", labelled("db"), &*archive).unwrap();
    for refused in [labelled("web"), ImportOptions { id: Some(VolumeId::from_bits(1)), ..labelled("db") }] {
        assert!(matches!(volumes.import("data", refused, &*archive), Err(Error::ImportConflict { .. })));
    }
}

#[test]
fn files_that_appear_during_an_import_are_kept_and_the_import_fails() {
    let host = Host::new();
    let volumes = host.open();
    create(&volumes, "existing", "");
    let archive = archive("a=1");

    for (name, cause) in [("new", "has created the volume meanwhile"), ("existing", "has changed the volume")]
    {
        let input = Observed(&archive, || drop(create(&volumes, name, "own=1")));
        let error = volumes.import(name, ImportOptions::default(), input).unwrap_err();

        assert!(error.to_string().contains(cause), "{error}");
        assert_eq!(files(&volumes, name).unwrap(), "own=1");
    }
}

#[test]
fn volume_gets_no_new_user_during_an_import() {
    let host = Host::new();
    let volumes = host.open();
    create(&volumes, "unused", "");
    create(&volumes, "used", "");
    volumes.acquire("used", "running").unwrap();
    let archive = archive("a=1");

    for name in ["unused", "used"] {
        let input = Observed(&archive, || {
            assert!(matches!(volumes.acquire(name, "new"), Err(Error::Importing { .. })));
            assert!(matches!(volumes.export(name, Vec::new()), Err(Error::Importing { .. })));
            assert!(matches!(volumes.remove(name), Err(Error::InUse { .. })));
        });
        volumes.import(name, ImportOptions::default(), input).unwrap();

        volumes.acquire(name, "new").unwrap();
    }
}

#[test]
fn directory_that_cannot_be_replaced_is_imported_into_in_place() {
    let host = Host::new();
    let volumes = host.open();
    let [used, mounted, nested] = ["used", "mounted", "nested"].map(|name| create(&volumes, name, "dir/a=0"));
    volumes.acquire("used", "running").unwrap();
    for path in [mounted.mount_point.clone(), nested.mount_point.join("dir")] {
        mount(Some("tmpfs"), &path, Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
    }
    let archive = archive("dir/a=1");

    let reasons = [InPlaceReason::InUse, InPlaceReason::FileSystem, InPlaceReason::FileSystem];
    for (volume, reason) in [used, mounted, nested].into_iter().zip(reasons) {
        let inode = || fs::metadata(&volume.mount_point).unwrap().ino();
        let before = inode();
        let error = volumes.import(&volume.name, ImportMode::Merge.into(), &archive[..512]).unwrap_err();
        let imported = volumes.import(&volume.name, ImportMode::Merge.into(), &*archive).unwrap();

        assert!(matches!(error, Error::PartialImport { .. }), "{error}");
        assert_eq!((imported.in_place, inode()), (Some(reason), before));
        assert_eq!(files(&volumes, &volume.name).unwrap(), "dir/a=1");
    }
}

#[test]
fn pending_volume_appears_only_when_complete_and_replaces_none() {
    let host = Host::new();
    let (volumes, id) = (host.open(), VolumeId::from_bits(7));
    let (first, second) = (volumes.prepare("data", 0).unwrap(), volumes.prepare("data", 0).unwrap());
    fs::write(first.path().join("a"), "1").unwrap();

    assert_eq!(files(&volumes, "data"), None);
    assert_eq!(volumes.complete(first, id, [].into()).unwrap().id, Some(id));
    assert!(matches!(volumes.complete(second, id, [].into()), Err(Error::ImportConflict { .. })));
    assert!(matches!(volumes.prepare("large", u64::MAX), Err(Error::NoSpaceForCopy { .. })));

    assert_eq!(files(&volumes, "data").as_deref(), Some("a=1"));
    assert_eq!(host.temporary_directories(), [""; 0]);
}

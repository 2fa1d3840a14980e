//! Tests of populating, exporting and importing volumes.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

use archive::Root;
use volume::{CreateOptions, Error, ImportMode, Volumes};

/// Returns an image's root directory with data in it, and an empty set of volumes.
fn with_image() -> (tempfile::TempDir, Volumes, Root) {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("image/var/data");
    fs::create_dir_all(data.join("base")).unwrap();
    fs::write(data.join("base/1"), "table").unwrap();
    chown(&data, Some(999), Some(998)).unwrap();
    let volumes = Volumes::open(&dir.path().join("volumes")).unwrap();
    let image = Root::open(&dir.path().join("image")).unwrap();
    (dir, volumes, image)
}

#[test]
fn empty_volume_is_populated_once_and_gets_the_owner() {
    let (_dir, volumes, image) = with_image();
    volumes.create(CreateOptions::named("mydata")).unwrap();
    let path = volumes.acquire("mydata", "a").unwrap();

    assert!(!volumes.populate("mydata", &image, Path::new("/var/missing"), None).unwrap());
    assert!(volumes.populate("mydata", &image, Path::new("/var/data"), None).unwrap());
    fs::write(path.join("base/1"), "changed").unwrap();
    assert!(!volumes.populate("mydata", &image, Path::new("/var/data"), None).unwrap());

    let top = fs::metadata(&path).unwrap();
    assert_eq!((top.uid(), top.gid()), (999, 998));
    assert_eq!(fs::read_to_string(path.join("base/1")).unwrap(), "changed");
    assert_eq!(volumes.usage_bytes("mydata").unwrap(), 7);
}

#[test]
fn empty_volume_belongs_to_its_first_writer() {
    // The directories `/0` and `/999` of the image are empty, and have these owners.
    for (tasks, expected) in [
        (&[("/missing", 7)][..], 7),
        (&[("/missing", 7), ("/missing", 8)], 7),
        (&[("/missing", 7), ("/0", 0), ("/0", 8)], 7),
        (&[("/missing", 7), ("/999", 0)], 999),
        (&[("/999", 7), ("/999", 7)], 7),
        (&[("/missing", 0)], 0),
        (&[("/var/data", 7)], 999),
    ] {
        let (dir, volumes, image) = with_image();
        for uid in [0, 999] {
            let path = dir.path().join(format!("image/{uid}"));
            fs::create_dir(&path).unwrap();
            chown(&path, Some(uid), None).unwrap();
        }
        let volume = volumes.create(CreateOptions::named("data")).unwrap();

        for &(target, uid) in tasks {
            let image_owner = image.directory_entry(Path::new(target)).ok().map(|entry| entry.uid);
            volumes.populate("data", &image, Path::new(target), Some(uid)).unwrap();
            volumes.give_empty_directory("data", Path::new(""), uid, image_owner).unwrap();
        }

        assert_eq!(fs::metadata(&volume.mount_point).unwrap().uid(), expected, "{tasks:?}");
    }
}

#[test]
fn interrupted_population_is_restarted() {
    let (dir, volumes, image) = with_image();
    volumes.create(CreateOptions::named("mydata")).unwrap();
    let volume = dir.path().join("volumes/mydata");
    fs::write(volume.join("filling"), "").unwrap();
    fs::create_dir(volume.join("_data/base")).unwrap();

    assert!(volumes.populate("mydata", &image, Path::new("/var/data"), None).unwrap());

    assert_eq!(fs::read_to_string(volume.join("_data/base/1")).unwrap(), "table");
    assert!(!volumes.populate("mydata", &image, Path::new("/var/data"), None).unwrap());
}

#[test]
fn volume_round_trips_through_export_and_import() {
    let (dir, volumes, image) = with_image();
    volumes.create(CreateOptions::named("mydata")).unwrap();
    volumes.populate("mydata", &image, Path::new("/var/data"), None).unwrap();
    let mut archive = Vec::new();
    volumes.export("mydata", &mut archive).unwrap();

    let other_volumes = Volumes::open(&dir.path().join("elsewhere")).unwrap();
    let imported = other_volumes.import("other", ImportMode::EmptyOnly.into(), &*archive).unwrap().volume;
    fs::write(imported.mount_point.join("base/1"), "changed").unwrap();
    other_volumes.import("other", ImportMode::Merge.into(), &*archive).unwrap();

    assert_eq!(fs::read_to_string(imported.mount_point.join("base/1")).unwrap(), "table");
    assert_eq!(fs::metadata(&imported.mount_point).unwrap().uid(), 999);
    let mut second_archive = Vec::new();
    other_volumes.export("other", &mut second_archive).unwrap();
    assert_eq!(second_archive, archive);
    assert!(matches!(other_volumes.export("gone", Vec::new()), Err(Error::NotFound { .. })));
    other_volumes.remove("other").unwrap();
}

#[test]
fn import_into_a_non_empty_volume_requires_merge() {
    let (_dir, volumes, _image) = with_image();
    let mut archive = Vec::new();
    volumes.export("full", &mut archive).unwrap_err();
    let full = volumes.create(CreateOptions::named("full")).unwrap();
    fs::write(full.mount_point.join("new"), "packed").unwrap();
    volumes.export("full", &mut archive).unwrap();
    let target = volumes.create(CreateOptions::named("own")).unwrap();
    fs::write(target.mount_point.join("kept"), "own").unwrap();
    let file_names = || {
        let entries = fs::read_dir(&target.mount_point).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        names
    };

    let error = volumes.import("own", ImportMode::EmptyOnly.into(), &*archive).unwrap_err();
    assert_eq!(file_names(), ["kept"]);
    volumes.import("own", ImportMode::Merge.into(), &*archive).unwrap();

    assert!(matches!(error, Error::NotEmpty { .. }), "{error}");
    assert_eq!(file_names(), ["kept", "new"]);
}

#[test]
fn import_that_fails_leaves_no_new_volume() {
    let (_dir, volumes, _image) = with_image();
    volumes.create(CreateOptions::named("old")).unwrap();
    let broken = [7; 1024];

    assert!(matches!(
        volumes.import("new", ImportMode::EmptyOnly.into(), &broken[..]),
        Err(Error::Content { .. })
    ));
    assert!(matches!(
        volumes.import("old", ImportMode::Merge.into(), &broken[..]),
        Err(Error::Content { .. })
    ));

    assert_eq!(volumes.list().len(), 1);
}

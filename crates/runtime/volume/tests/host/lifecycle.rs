//! Tests of creating, listing and removing volumes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use volume::{ANONYMOUS_LABEL, CreateOptions, Error, Volumes};

fn pairs(text: &str) -> BTreeMap<String, String> {
    let pair = |word: &str| word.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
    text.split_whitespace().filter_map(pair).collect()
}

fn names(volumes: &Volumes) -> String {
    volumes.list().iter().map(|volume| volume.name.clone()).collect::<Vec<_>>().join(" ")
}

fn count_files(root: &Path) -> usize {
    fs::read_dir(root).unwrap().filter(|entry| entry.as_ref().unwrap().file_name() != ".removed").count()
}

#[test]
fn volume_survives_a_restart_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let volumes = Volumes::open(dir.path()).unwrap();
    let options = CreateOptions {
        labels: pairs("a=b"),
        options: pairs("type=tmpfs device=tmpfs"),
        ..CreateOptions::named("mydata")
    };
    let volume = volumes.create(options).unwrap();
    assert_eq!(volume.mount_point, dir.path().join("mydata/_data"));
    assert!(SystemTime::now().duration_since(volume.created).unwrap() < Duration::from_secs(60));

    let volumes = Volumes::open(dir.path()).unwrap();

    assert_eq!(volumes.get("mydata").unwrap(), volume);
    assert_eq!(volumes.list(), [volume]);
}

#[test]
fn create_with_an_existing_name_returns_that_volume() {
    let dir = tempfile::tempdir().unwrap();
    let volumes = Volumes::open(dir.path()).unwrap();
    let first =
        volumes.create(CreateOptions { labels: pairs("a=b"), ..CreateOptions::named("mydata") }).unwrap();

    let second =
        volumes.create(CreateOptions { driver: "local".into(), ..CreateOptions::named("mydata") }).unwrap();

    assert_eq!(second, first);
    let error = volumes
        .create(CreateOptions { driver: "nfsvol".into(), ..CreateOptions::named("mydata") })
        .unwrap_err();
    let expected = "create mydata: error looking up volume plugin nfsvol: plugin \"nfsvol\" not found";
    assert_eq!(error.to_string(), expected);
    assert!(matches!(volumes.create(CreateOptions::named("../x")), Err(Error::InvalidName { .. })));
    assert_eq!(count_files(dir.path()), 1);
}

#[test]
fn anonymous_volumes_get_a_name_and_a_label() {
    let dir = tempfile::tempdir().unwrap();
    let volumes = Volumes::open(dir.path()).unwrap();

    let one = volumes.create(CreateOptions::default()).unwrap();
    let other =
        volumes.create(CreateOptions { name: Some(String::new()), ..CreateOptions::default() }).unwrap();

    assert!(one.name.len() == 64 && one.name != other.name);
    assert!(one.is_anonymous() && one.labels[ANONYMOUS_LABEL].is_empty());
    assert!(!volumes.create(CreateOptions::named("mydata")).unwrap().is_anonymous());
}

#[test]
fn volume_is_removed_with_its_data() {
    let dir = tempfile::tempdir().unwrap();
    let volumes = Volumes::open(dir.path()).unwrap();
    volumes.create(CreateOptions::named("mydata")).unwrap();
    let path = volumes.acquire("mydata", "web").unwrap();
    fs::create_dir_all(path.join("a/b")).unwrap();
    fs::write(path.join("a/b/c"), "x").unwrap();

    let error = volumes.remove("mydata").unwrap_err();
    assert_eq!(error.to_string(), "remove mydata: volume is in use - [web]");
    volumes.release("mydata", "web").unwrap();
    volumes.remove("mydata").unwrap();

    assert_eq!(count_files(dir.path()), 0);
    for error in [volumes.get("mydata").unwrap_err(), volumes.remove("mydata").unwrap_err()] {
        assert_eq!(error.to_string(), "get mydata: no such volume");
    }
    let volume = volumes.create(CreateOptions::named("mydata")).unwrap();
    assert_eq!(count_files(&volume.mount_point), 0);
}

#[test]
fn crash_leftovers_are_removed_at_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let volumes = Volumes::open(dir.path()).unwrap();
    volumes.create(CreateOptions::named("whole")).unwrap();
    fs::create_dir_all(dir.path().join(".draft-half/_data")).unwrap();
    fs::create_dir_all(dir.path().join(".trash-half/_data/a")).unwrap();
    fs::write(dir.path().join("whole/volume.draft"), "{\"created").unwrap();

    let volumes = Volumes::open(dir.path()).unwrap();

    assert_eq!((names(&volumes), count_files(dir.path())), ("whole".to_owned(), 1));
}

#[test]
fn manually_created_directory_is_a_volume() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("before/_data")).unwrap();
    fs::write(dir.path().join("before/_data/file"), "x").unwrap();
    fs::create_dir_all(dir.path().join("nothing")).unwrap();
    fs::create_dir_all(dir.path().join("bad name/_data")).unwrap();
    fs::write(dir.path().join("metadata.db"), "x").unwrap();

    let volumes = Volumes::open(dir.path()).unwrap();
    assert_eq!(names(&volumes), "before");
    fs::create_dir_all(dir.path().join("after/_data")).unwrap();

    assert!(volumes.get("after").is_ok());
    assert!(volumes.create(CreateOptions::named("nothing")).unwrap().mount_point.is_dir());
    let first = volumes.get("before").unwrap();
    assert_eq!(fs::read_to_string(first.mount_point.join("file")).unwrap(), "x");
    assert_eq!(Volumes::open(dir.path()).unwrap().get("before").unwrap(), first);
}

#[test]
fn concurrent_create_and_remove_leave_a_complete_volume_or_none() {
    let dir = tempfile::tempdir().unwrap();
    let volumes = Volumes::open(dir.path()).unwrap();

    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for _ in 0..50 {
                    let volume = volumes.create(CreateOptions::named("mydata")).unwrap();
                    assert_eq!(volume.name, "mydata");
                    let _ = volumes.remove("mydata");
                }
            });
        }
    });

    assert_eq!((names(&volumes), count_files(dir.path())), (String::new(), 0));
}

#[test]
fn volume_with_unreadable_metadata_is_kept_until_it_is_repaired_or_removed() {
    let dir = tempfile::tempdir().unwrap();
    let volumes = Volumes::open(dir.path()).unwrap();
    for name in ["later", "usual"] {
        let volume = volumes.create(CreateOptions::named(name)).unwrap();
        fs::write(volume.mount_point.join("file"), "words").unwrap();
    }
    let path = dir.path().join("later/volume.json");
    let metadata = fs::read(&path).unwrap();
    fs::write(&path, r#"{"unheard":1}"#).unwrap();

    let volumes = Volumes::open(dir.path()).unwrap();

    assert_eq!(names(&volumes), "usual");
    let unreadable = volumes.unreadable().unwrap();
    assert_eq!(unreadable.len(), 1);
    assert_eq!(
        (unreadable[0].name.as_str(), &unreadable[0].mount_point),
        ("later", &dir.path().join("later/_data"))
    );
    assert!(unreadable[0].reason.contains("volume.json: unknown field"), "{}", unreadable[0].reason);
    for result in
        [volumes.acquire("later", "c").map(drop), volumes.create(CreateOptions::named("later")).map(drop)]
    {
        let error = result.unwrap_err();
        assert!(matches!(&error, Error::Unreadable { path: named, .. } if *named == path), "{error}");
    }
    assert_eq!(fs::read_to_string(dir.path().join("later/_data/file")).unwrap(), "words");

    fs::write(&path, metadata).unwrap();
    assert_eq!(volumes.unreadable().unwrap(), []);
    assert_eq!(names(&volumes), "later usual");

    fs::write(dir.path().join("usual/volume.json"), "").unwrap();
    let volumes = Volumes::open(dir.path()).unwrap();
    volumes.remove("usual").unwrap();
    assert_eq!((volumes.unreadable().unwrap(), count_files(dir.path())), (Vec::new(), 1));
}

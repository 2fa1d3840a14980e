//! Deliveries to project volumes.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use archive::mirror::{Pass, Writers};
use engine_json::{FileAction, GitStatus, ProjectFile};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use volume::{CreateOptions, Delivery, Error, ImageDelivery, OnConflict, TransferPass, VolumeId, Volumes};

use crate::support::Host;

/// One version of a project, whose files Git tracks.
struct Version {
    name: &'static str,
    content: PathBuf,
    files: Vec<ProjectFile>,
}

/// Files are given as `PATH=CONTENT`.
fn version(host: &Host, name: &'static str, files: &str) -> Version {
    let content = host.path(name);
    fs::create_dir_all(&content).unwrap();
    for (path, text) in files.split_whitespace().filter_map(|file| file.split_once('=')) {
        write(&content.join(path), text);
    }
    let tree = project_archive::tree::read(&content, &["/".into()]).unwrap();
    let statuses = tree.keys().map(|path| (path.clone(), GitStatus::Tracked)).collect();
    let packed = project_archive::Source { tree, statuses, ..Default::default() }.pack();
    Version { name, content, files: packed.unwrap().files }
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn create(volumes: &Volumes, first: &Version) -> PathBuf {
    volumes
        .create_project_volume("data", BTreeMap::new(), &first.files, &|path| first.content.join(path))
        .unwrap()
        .mount_point
}

/// Returns the conflicts.
fn deliver(volumes: &Volumes, last: &Version, next: &Version) -> Result<Vec<String>, Error> {
    deliver_with(OnConflict::Keep, volumes, last, next)
}

fn deliver_with(
    on_conflict: OnConflict,
    volumes: &Volumes,
    last: &Version,
    next: &Version,
) -> Result<Vec<String>, Error> {
    let last = volumes.delivery_manifest("data").unwrap_or_else(|| last.files.clone());
    let locate = |path: &str| next.content.join(path);
    let delivery =
        Delivery { source: next.name, locate: &locate, files: &next.files, last: &last, on_conflict };
    let changes = volumes.deliver("data", delivery)?.into_iter();
    Ok(changes.filter(|change| change.action == FileAction::Conflict).map(|change| change.path).collect())
}

fn contents(dir: &Path) -> Vec<String> {
    let mut all = Vec::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        if entry.file_type().unwrap().is_dir() {
            all.extend(contents(&entry.path()).iter().map(|inner| format!("{name}/{inner}")));
        } else {
            all.push(format!("{name}={}", fs::read_to_string(entry.path()).unwrap_or_default()));
        }
    }
    all.sort();
    all
}

#[test]
fn edits_arrive_and_are_taken_back_beside_written_files() {
    let host = Host::new();
    let first = version(&host, "first", "both=1 conf/a=1 conf/old=1 db/conf=1 to-dir=1 to-file/a=1");
    let second = version(&host, "second", "both=2 conf/a=2 conf/new/b=2 db/conf=2 to-dir/a=2 to-file=2");
    let volumes = host.open();
    let data = create(&volumes, &first);
    ["both", "conf/upload", "db/PG_VERSION"].iter().for_each(|path| write(&data.join(path), "9"));
    let before = contents(&data);

    let conflicts = deliver(&volumes, &first, &second).unwrap();

    let expected =
        "both=9 conf/a=2 conf/new/b=2 conf/upload=9 db/PG_VERSION=9 db/conf=1 to-dir/a=2 to-file=2";
    assert_eq!((conflicts, contents(&data).join(" ")), (vec!["both".to_owned()], expected.to_owned()));
    assert_eq!(host.open().get("data").unwrap().labels[label::PROJECT_SOURCE.name], "second");
    deliver(&volumes, &second, &first).unwrap();
    assert_eq!(contents(&data), before);
}

#[test]
fn only_a_plan_without_files_finds_a_volume_as_delivered() {
    let host = Host::new();
    let (first, volumes) = (version(&host, "first", "a=1 d/b=1"), host.open());
    let data = create(&volumes, &first);
    let is_as_delivered =
        |files: &[ProjectFile]| volumes.plan_delivery("data", &first.files, files).unwrap().is_as_delivered;
    assert!(is_as_delivered(&[]));

    write(&data.join("d/b"), "9");

    assert!(!is_as_delivered(&[]) && !is_as_delivered(&first.files));
}

#[test]
fn sqlite_database_with_a_journal_counts_as_written() {
    let host = Host::new();
    let (first, second) = (version(&host, "first", "app.db=1"), version(&host, "second", "app.db=2"));
    let volumes = host.open();
    let data = create(&volumes, &first);
    write(&data.join("app.db-wal"), "9");

    let conflicts = deliver(&volumes, &first, &second).unwrap();

    assert_eq!(
        (conflicts.join(" "), contents(&data).join(" ")),
        ("app.db".into(), "app.db-wal=9 app.db=1".into())
    );
}

#[test]
fn delivered_file_has_the_owner_of_its_predecessor_or_of_its_folder() {
    let host = Host::new();
    let (first, second) = (version(&host, "first", "d/key=1"), version(&host, "second", "d/key=2 d/e/new=2"));
    let volumes = host.open();
    let data = create(&volumes, &first);
    chown(data.join("d"), Some(7), None).unwrap();
    chown(data.join("d/key"), Some(8), None).unwrap();
    fs::set_permissions(data.join("d/key"), fs::Permissions::from_mode(0o600)).unwrap();

    deliver(&volumes, &first, &second).unwrap();

    let found = ["d/key", "d/e/new"].map(|path| data.join(path).metadata().unwrap());
    assert_eq!(found.map(|file| (file.uid(), file.mode() & 0o777)), [(8, 0o600), (7, 0o644)]);
}

#[test]
fn links_of_the_application_lead_no_delivery_out_of_the_volume() {
    let host = Host::new();
    let (first, second) = (version(&host, "first", "a=1 d/a=1"), version(&host, "second", "a=2 d/a=2"));
    let (volumes, outside) = (host.open(), version(&host, "outside", "a=1").content);
    let data = create(&volumes, &first);
    fs::remove_dir_all(data.join("d")).unwrap();
    ["d", ".drover-delivery"].iter().for_each(|name| symlink(&outside, data.join(name)).unwrap());

    let conflicts = deliver(&volumes, &first, &second).unwrap();

    assert_eq!((conflicts, contents(&outside)), (vec!["d/a".to_owned()], vec!["a=1".to_owned()]));
    assert_eq!(fs::read_to_string(data.join("a")).unwrap(), "2");
}

#[test]
fn full_disk_changes_no_file() {
    let host = Host::new();
    let (first, second) = (version(&host, "first", "a=1 b=1"), version(&host, "second", "a=2"));
    let volumes = host.open();
    let data = create(&volumes, &first);
    let filler = host.fill();

    assert!(deliver(&volumes, &first, &second).is_err());

    assert_eq!((contents(&data).join(" ").as_str(), volumes.interrupted_delivery("data")), ("a=1 b=1", None));
    fs::write(filler, "").unwrap();
    deliver(&volumes, &first, &second).unwrap();
    assert_eq!(contents(&data), ["a=2"]);
}

#[test]
fn interrupted_delivery_is_completed_after_a_restart() {
    let host = Host::new();
    let (first, second) = (version(&host, "first", "a=1 b=1 old=1"), version(&host, "second", "a=2 b=2 c=2"));
    let volumes = host.open();
    let data = create(&volumes, &first);
    let busy = data.join("b");
    // A mount point cannot be replaced, so the writer stops between two files.
    let locate = |path: &str| {
        if path == "b" {
            mount(Some(busy.as_path()), busy.as_path(), None::<&str>, MsFlags::MS_BIND, None::<&str>)
                .unwrap();
        }
        second.content.join(path)
    };
    let (files, last) = (&second.files, &first.files);
    let delivery =
        Delivery { source: second.name, locate: &locate, files, last, on_conflict: OnConflict::Fail };
    volumes.deliver("data", delivery).unwrap_err();
    umount2(busy.as_path(), MntFlags::MNT_DETACH).unwrap();
    assert_eq!(contents(&data), ["a=2", "b=1"]);
    // A daemon that is killed leaves its staged files too.
    write(&data.join(".drover-delivery/1"), "2");
    drop(volumes);

    let volumes = host.open();
    assert_eq!(volumes.interrupted_delivery("data").as_deref(), Some("second"));
    deliver_with(OnConflict::Fail, &volumes, &first, &second).unwrap();

    assert_eq!(contents(&data), ["a=2", "b=2", "c=2"]);
    assert_eq!(volumes.interrupted_delivery("data"), None);
    deliver_with(OnConflict::Fail, &volumes, &second, &first).unwrap();
    assert_eq!(contents(&data), ["a=1", "b=1", "old=1"]);
}

#[test]
fn conflict_that_is_not_accepted_changes_no_file() {
    let host = Host::new();
    let (first, second) = (version(&host, "first", "a=1 b=1"), version(&host, "second", "a=2 b=2 c=2"));
    let volumes = host.open();
    let data = create(&volumes, &first);
    write(&data.join("b"), "9");

    let error = deliver_with(OnConflict::Fail, &volumes, &first, &second).unwrap_err();

    assert!(matches!(&error, Error::FileConflicts { paths, .. } if *paths == ["b"]), "{error}");
    assert_eq!(contents(&data), ["a=1", "b=9"]);
}

#[test]
fn manifest_moves_with_its_volume_and_stays_out_of_its_content() {
    let host = Host::new();
    let (first, second) = (version(&host, "first", "a=1"), version(&host, "second", "a=2"));
    let (volumes, id, writers) = (host.open(), VolumeId::from_bits(7), Writers::Suspended);
    let data = create(&volumes, &first);
    deliver(&volumes, &first, &second).unwrap();
    let (reading, mut stream) = (volumes.read("data", None).unwrap(), Vec::new());

    let attached = reading.attach_manifest().unwrap();
    reading
        .send(id, Pass { writers, settle_time: Duration::ZERO, progress: &|_| Ok(()) }, &mut stream)
        .unwrap();
    drop(attached);
    let pass = TransferPass { name: "moved".to_owned(), id, writers };
    volumes.receive(&pass, BTreeMap::new(), &mut stream.as_slice()).unwrap();

    assert_eq!(volumes.delivery_manifest("moved"), Some(second.files));
    assert_eq!([contents(&data), contents(&volumes.get("moved").unwrap().mount_point)], [["a=2"], ["a=2"]]);
}

#[test]
fn files_of_an_image_follow_it_into_a_volume_without_a_manifest() {
    let host = Host::new();
    let layers = |name, files| vec![version(&host, name, files).content];
    let first = layers("first", "s/css=1 s/gone=1 s/install=1 s/own=1");
    let second = layers("second", "s/css=2 s/db=2 s/install=1 s/js/new=2 s/own=2");
    let third = layers("third", "s/css=3 s/install=1 s/own=3");
    write(&second[0].join("s/db"), "SQLite format 3\0");
    chown(second[0].join("s/js/new"), Some(7), None).unwrap();
    fs::set_permissions(second[0].join("s/js"), fs::Permissions::from_mode(0o750)).unwrap();
    let volumes = host.open();
    let options = CreateOptions { name: Some("data".to_owned()), ..CreateOptions::default() };
    let data = volumes.create(options).unwrap().mount_point;
    [("css", "1"), ("gone", "1"), ("own", "9")].iter().for_each(|(name, text)| write(&data.join(name), text));
    let deliver = |layers: &[PathBuf]| {
        let former_images = std::slice::from_ref(&first);
        volumes.deliver_image(
            "data",
            ImageDelivery { source: "app", repository: "app", layers, former_images, target: "/s" },
        )
    };

    deliver(&second).unwrap();

    assert_eq!(contents(&data), ["css=2", "gone=1", "js/new=2", "own=9"]);
    let [folder, file] = ["js", "js/new"].map(|path| data.join(path).metadata().unwrap());
    assert_eq!((folder.mode() & 0o777, file.uid()), (0o750, 7));
    deliver(&third).unwrap();
    deliver(&first).unwrap();
    assert_eq!(contents(&data), ["css=1", "gone=1", "js/new=2", "own=9"]);
    write(&data.join("up/photo"), "9");
    let proxy = layers("proxy", "s/css=4 s/up/test=4");
    let other = ImageDelivery {
        source: "proxy",
        repository: "proxy",
        layers: &proxy,
        former_images: &[],
        target: "/s",
    };
    volumes.deliver_image("data", other).unwrap();
    assert_eq!(contents(&data), ["css=1", "gone=1", "js/new=2", "own=9", "up/photo=9"]);
    write(&data.join("css"), "9");
    deliver(&second).unwrap();
    assert_eq!(contents(&data), ["css=9", "gone=1", "js/new=2", "own=9", "up/photo=9"]);
}

/// Like [`version`] for an adopted checkout, whose files Git ignores. Those with the content `1` are originals.
fn adopted_version(host: &Host, name: &'static str, files: &str) -> Version {
    let mut adopted = version(host, name, files);
    for file in &mut adopted.files {
        let is_original = fs::read(adopted.content.join(&file.path)).is_ok_and(|content| content == b"1");
        file.git_status = (!is_original).then_some(GitStatus::Ignored);
        file.origin = Some(engine_json::ADOPTED_ORIGIN.to_owned());
    }
    adopted
}

#[test]
fn only_its_checkout_replaces_an_adopted_file_that_a_rollback_can_restore() {
    let host = Host::new();
    let checkout = version(&host, "checkout", "a=1 b=1 js/old=1 large=1 up/old=1");
    let first = adopted_version(&host, "first", "a=1 b=1 js/old=1 up/old=1");
    let mut next = adopted_version(&host, "next", "a=2 b=2 js/new=2 large=2 main=2 up/local=2");
    // With only ignored files at its top, the source would be a build, of which no file may be skipped.
    next.files.iter_mut().find(|file| file.path == "main").unwrap().git_status = Some(GitStatus::Tracked);
    let of_clone = version(&host, "clone", "a=2 js/old=1 large=2");
    let (volumes, path) = (host.open(), checkout.content.display().to_string());
    volumes.adopt("data", VolumeId::from_bits(7), "shop", &path, &|_| Ok(())).unwrap();
    let (data, none) = (volumes.get("data").unwrap().mount_point, Version { files: Vec::new(), ..checkout });
    deliver_with(OnConflict::Fail, &volumes, &none, &first).unwrap();
    ["b", "up/photo"].iter().for_each(|name| write(&data.join(name), "9"));

    let refused = deliver_with(OnConflict::Fail, &volumes, &first, &of_clone);
    deliver_with(OnConflict::Fail, &volumes, &first, &next).unwrap();

    assert!(matches!(refused, Err(Error::FileConflicts { paths, .. }) if paths == ["a", "large"]));
    assert_eq!(contents(&data).join(" "), "a=2 b=9 js/new=2 js/old=1 large=1 main=2 up/old=1 up/photo=9");

    // A rollback takes the replacement back, and brings no deleted file.
    fs::remove_file(data.join("up/old")).unwrap();
    deliver_with(OnConflict::Fail, &volumes, &next, &first).unwrap();
    assert_eq!(contents(&data).join(" "), "a=1 b=9 js/new=2 js/old=1 large=1 up/photo=9");
}

#[test]
fn new_volume_neither_gets_nor_lists_originals() {
    let host = Host::new();
    let (first, next) = (adopted_version(&host, "first", "a=1 b=2"), version(&host, "next", "a=1 b=2"));
    let volumes = host.open();

    let data = create(&volumes, &first);

    assert_eq!(contents(&data), ["b=2"]);
    deliver(&volumes, &first, &next).unwrap();
    assert_eq!(contents(&data), ["a=1", "b=2"]);
}

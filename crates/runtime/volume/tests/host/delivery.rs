//! Deliveries to project volumes.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use engine_json::{FileAction, GitStatus, ProjectFile};
use volume::{Delivery, Error, Volumes};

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
    let packed = project_archive::pack_with_git_status("shop", "", &tree, |_| GitStatus::Tracked);
    Version { name, content, files: packed.unwrap().files }
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn create(volumes: &Volumes, first: &Version) -> PathBuf {
    volumes.create_project_volume("data", BTreeMap::new(), Some(&first.content)).unwrap().mount_point
}

/// Returns the conflicts.
fn deliver(volumes: &Volumes, last: &Version, next: &Version) -> Result<Vec<String>, Error> {
    let last = volumes.delivery_manifest("data").unwrap_or_else(|| last.files.clone());
    let delivery = Delivery { source: next.name, content: &next.content, files: &next.files, last: &last };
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

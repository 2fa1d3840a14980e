//! Project volumes.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use volume::{Error, Volume, Volumes};

use crate::support::Host;

fn create_from(volumes: &Volumes, name: &str, content: &Path) -> Result<Volume, Error> {
    let tree = project_archive::tree::read(content, &["/".into()]).unwrap();
    let files = project_archive::pack("shop", "", &tree).unwrap().files;
    volumes.create_project_volume(name, BTreeMap::new(), &files, &|path| content.join(path))
}

fn project(host: &Host) -> PathBuf {
    let content = host.path("content");
    fs::create_dir_all(content.join("conf")).unwrap();
    fs::write(content.join("conf/a"), "initial").unwrap();
    fs::set_permissions(content.join("conf/a"), fs::Permissions::from_mode(0o644)).unwrap();
    content
}

#[test]
fn project_volume_is_created_once() {
    let host = Host::new();
    let (volumes, content) = (host.open(), project(&host));
    let create = || create_from(&volumes, "data", &content).unwrap();

    let [first, second] =
        std::thread::scope(|scope| [scope.spawn(create), scope.spawn(create)].map(|it| it.join().unwrap()));

    assert_eq!(first.id, second.id);
    assert_eq!(fs::read_to_string(first.mount_point.join("conf/a")).unwrap(), "initial");
    fs::remove_dir_all(first.mount_point.join("conf")).unwrap();
    assert!(!create().mount_point.join("conf").exists());
}

#[test]
fn failed_copy_leaves_no_project_volume() {
    let host = Host::new();
    let (volumes, content) = (host.open(), project(&host));
    fs::write(content.join("large"), vec![1; 5 << 20]).unwrap();

    assert!(create_from(&volumes, "data", &content).is_err());

    assert!(volumes.get("data").is_err());
}

#[test]
fn first_writer_owns_its_path_and_others_can_write() {
    let host = Host::new();
    let volumes = host.open();
    let volume = create_from(&volumes, "data", &project(&host)).unwrap();

    for (path, uid) in [("", 0), ("", 472), ("", 33), ("db/16", 999), ("conf/a", 33)] {
        volumes.prepare_project_path("data", Path::new(path), Some(uid)).unwrap();
    }

    for (path, uid, mode) in [
        ("", 472, 0o777),
        ("conf/a", 472, 0o644),
        ("conf", 472, 0o777),
        ("db", 472, 0o777),
        ("db/16", 999, 0o777),
    ] {
        let metadata = fs::metadata(volume.mount_point.join(path)).unwrap();
        assert_eq!((metadata.uid(), metadata.mode() & 0o7777), (uid, mode), "{path}");
    }
}

#[test]
fn private_file_passes_to_the_first_user_that_could_not_read_it() {
    let host = Host::new();
    let volumes = host.open();
    let data =
        volumes.create_project_volume("data", BTreeMap::new(), &[], &|_| PathBuf::new()).unwrap().mount_point;
    for (name, uid, mode) in [("delivered", 1000, 0o600), ("published", 1000, 0o644), ("written", 7, 0o600)] {
        fs::write(data.join(name), "").unwrap();
        fs::set_permissions(data.join(name), fs::Permissions::from_mode(mode)).unwrap();
        std::os::unix::fs::chown(data.join(name), Some(uid), None).unwrap();
    }
    let files = ["delivered", "published", "written", "removed"].map(|name| (name.to_owned(), 1000));

    for user in [33, 472] {
        volumes.assign_private_files("data", &files, user).unwrap();
    }

    let owners = ["delivered", "published", "written"].map(|name| data.join(name).metadata().unwrap().uid());
    assert_eq!(owners, [33, 1000, 7]);
}

#[test]
fn new_volume_is_removed_only_if_all_its_users_were_tasks_that_failed() {
    let host = Host::new();
    let volumes = host.open();
    let is_reported = |name: &str| volumes.inventory().borrow().get(name).is_some();
    for (name, user, is_kept) in [("unused", "a", false), ("used", "other", true), ("started", "a", true)] {
        assert!(volumes.begin_provisional(name, "a"));
        volumes.create_project_volume(name, BTreeMap::new(), &[], &|_| PathBuf::new()).unwrap();
        assert!(volumes.begin_provisional(name, "b") && !is_reported(name));
        volumes.acquire(name, user).unwrap();
        volumes.release(name, user).unwrap();
        if name == "started" {
            volumes.confirm(name);
        }

        assert_eq!(["a", "b"].map(|task| volumes.abandon(name, task).unwrap()), [false, !is_kept], "{name}");
        assert_eq!((volumes.get(name).is_ok(), is_reported(name)), (is_kept, is_kept), "{name}");
        assert_eq!(volumes.begin_provisional(name, "c"), !is_kept, "{name}");
    }
}

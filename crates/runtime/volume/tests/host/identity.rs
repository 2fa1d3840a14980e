//! Tests of ids, generations, tombstones and the inventory.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use rustix::fs::{XattrFlags, getxattr, setxattr};
use volume::{CreateOptions, Error, ImportMode, RemovalCondition, VolumeId, Volumes};

use crate::support::{Host, archive, create, files, reported};

fn reported_id(volumes: &Volumes, name: &str) -> Option<VolumeId> {
    volumes.inventory().borrow().get(name)?.id
}

#[test]
fn id_is_kept_over_a_restart_and_is_new_for_a_namesake() {
    let host = Host::new();
    let id = create(&host.open(), "data", "").id.unwrap();

    let volumes = host.open();
    assert_eq!(reported_id(&volumes, "data"), Some(id));
    volumes.remove("data").unwrap();

    assert_ne!(create(&volumes, "data", "").id.unwrap(), id);
    assert_eq!(volumes.inventory().borrow().removed, [id]);
    assert_eq!(host.open().inventory().borrow().removed, [id]);
}

#[test]
fn volume_of_an_earlier_release_gets_its_id_once_the_disk_has_room() {
    let host = Host::new();
    fs::create_dir_all(host.path("volumes/old/_data")).unwrap();
    let metadata = r#"{"created_unix_s":1,"labels":{},"options":{}}"#;
    fs::write(host.path("volumes/old/volume.json"), metadata).unwrap();
    let filler = host.fill();

    let volumes = host.open();
    volumes.acquire("old", "a").unwrap();
    assert_eq!((reported(&volumes).as_str(), reported_id(&volumes, "old")), ("old:Files", None));
    fs::write(filler, "").unwrap();
    volumes.refresh();

    assert_eq!(reported_id(&volumes, "old").unwrap(), host.open().get("old").unwrap().id.unwrap());
    assert_eq!(fs::read_to_string(host.path("volumes/old/volume.json")).unwrap(), metadata);
}

#[test]
fn directory_that_vanished_and_is_created_again_is_another_copy() {
    let host = Host::new();
    let volumes = host.open();
    let [acquired, restarted, by_hand] =
        ["acquired", "restarted", "by-hand"].map(|name| create(&volumes, name, "a=1"));
    for volume in [&acquired, &restarted, &by_hand] {
        fs::remove_dir_all(&volume.mount_point).unwrap();
    }
    let created = |path: &str| fs::metadata(host.path(path)).unwrap().created().unwrap();
    let deadline = Instant::now() + Duration::from_secs(10);
    fs::create_dir(&by_hand.mount_point).unwrap();
    // The times of files advance in steps of milliseconds.
    while created("volumes/by-hand/_data") <= created("volumes/by-hand/id") {
        assert!(Instant::now() < deadline);
        fs::remove_dir(&by_hand.mount_point).and_then(|()| fs::create_dir(&by_hand.mount_point)).unwrap();
    }

    assert!(matches!(volumes.export("acquired", Vec::new()), Err(Error::NotFound { .. })));
    assert_eq!(reported_id(&volumes, "acquired"), None);
    volumes.acquire("acquired", "a").unwrap();
    let volumes = host.open();
    create(&volumes, "restarted", "");

    for volume in [acquired, restarted, by_hand] {
        assert_ne!(reported_id(&volumes, &volume.name).unwrap(), volume.id.unwrap(), "{}", volume.name);
    }
    assert_eq!(volumes.inventory().borrow().removed, []);
}

/// The times of files advance in steps of milliseconds. Waits for the next one.
fn wait_for_next_file_time(host: &Host) {
    let now = || {
        let probe = tempfile::NamedTempFile::new_in(host.path("")).unwrap();
        probe.as_file().metadata().unwrap().created().unwrap()
    };
    let (start, deadline) = (now(), Instant::now() + Duration::from_secs(10));
    while now() <= start {
        assert!(Instant::now() < deadline);
    }
}

#[test]
fn other_directory_or_disk_is_another_copy_until_the_original_returns() {
    let host = Host::new();
    let volume = create(&host.open(), "data", "a=old");
    let data = &volume.mount_point;
    let id_after_restart = || reported_id(&host.open(), "data").unwrap();
    let mut ids = vec![volume.id.unwrap()];
    for disk in ["disk", "spare", "other"] {
        wait_for_next_file_time(&host);
        fs::create_dir_all(host.path(disk).join("lost+found")).unwrap();
    }

    for disk in ["disk", "spare", "disk"] {
        mount(Some(&host.path(disk)), data, None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();
        ids.push(id_after_restart());
        umount2(data, MntFlags::MNT_DETACH).unwrap();
    }
    ids.push(id_after_restart());
    fs::remove_dir_all(data).and_then(|()| fs::rename(host.path("other"), data)).unwrap();
    ids.push(id_after_restart());

    let first_seen: Vec<usize> =
        ids.iter().filter_map(|id| ids.iter().position(|other| other == id)).collect();
    assert_eq!(first_seen, [0, 1, 2, 1, 0, 5]);
}

#[test]
fn volume_that_is_restored_with_the_data_root_keeps_its_id() {
    let host = Host::new();
    let volume = create(&host.open(), "data", "a=1");
    fs::rename(host.path("volumes"), host.path("backup")).unwrap();
    wait_for_next_file_time(&host);

    let copied = Command::new("cp").arg("-a").args([host.path("backup"), host.path("volumes")]).status();

    assert!(copied.unwrap().success());
    assert_eq!(reported_id(&host.open(), "data"), volume.id);
}

#[test]
fn id_of_an_existing_volume_has_no_tombstone() {
    let host = Host::new();
    let volumes = host.open();
    let id = create(&volumes, "data", "a=1").id;
    let copy = |from: &str, to: &str| {
        wait_for_next_file_time(&host);
        assert!(
            Command::new("cp").arg("-a").args([host.path(from), host.path(to)]).status().unwrap().success()
        );
    };
    copy("volumes/data", "volumes/twin");
    copy("volumes/data", "backup");

    volumes.remove("twin").unwrap();
    assert_eq!(volumes.inventory().borrow().removed, []);
    volumes.remove("data").unwrap();
    copy("backup", "volumes/data");

    assert_eq!(volumes.get("data").unwrap().id, id);
    assert_eq!(volumes.inventory().borrow().removed, []);
    assert_eq!(host.open().inventory().borrow().removed, []);
}

#[test]
fn removal_deletes_no_files_of_a_mounted_file_system() {
    let host = Host::new();
    let volumes = host.open();
    let inner = create(&volumes, "data", "").mount_point.join("a b");
    fs::create_dir(&inner).unwrap();
    mount(Some("tmpfs"), &inner, Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
    fs::write(inner.join("file"), "").unwrap();

    let refused = volumes.remove("data");

    let is_kept = inner.join("file").exists();
    umount2(&inner, MntFlags::MNT_DETACH).unwrap();
    assert!(is_kept && matches!(refused, Err(Error::HasMount { path, .. }) if path.ends_with("a b")));
    volumes.remove("data").unwrap();
}

#[test]
fn copy_keeps_the_attributes_of_overlayfs() {
    let host = Host::new();
    let volumes = host.open();
    let layer = create(&volumes, "original", "").mount_point.join("layer");
    fs::create_dir(&layer).unwrap();
    setxattr(&layer, "user.overlay.opaque", b"y", XattrFlags::empty()).unwrap();
    let mut tar = Vec::new();
    volumes.export("original", &mut tar).unwrap();

    let copy = volumes.import("copy", ImportMode::EmptyOnly.into(), &tar[..]).unwrap().volume.mount_point;
    volumes.import("copy", ImportMode::Merge.into(), &archive("a=1")[..]).unwrap();

    assert_eq!(getxattr(copy.join("layer"), "user.overlay.opaque", &mut [0u8; 8]), Ok(1));
}

#[test]
fn copy_has_no_acl_that_the_original_lacks() {
    let host = Host::new();
    let volumes = host.open();
    let original = create(&volumes, "original", "secret=1");
    // Version 2, then tag, permissions and id of the owner, user 1234, the group, the mask and others.
    let entries =
        [(1u16, 7u16, u32::MAX), (2, 7, 1234), (4, 0, u32::MAX), (16, 7, u32::MAX), (32, 0, u32::MAX)];
    let mut acl = 2u32.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        acl.extend([&tag.to_le_bytes()[..], &permissions.to_le_bytes(), &id.to_le_bytes()].concat());
    }
    setxattr(&original.mount_point, "system.posix_acl_default", &acl, XattrFlags::empty()).unwrap();
    let mut tar = Vec::new();
    volumes.export("original", &mut tar).unwrap();

    let copy = volumes.import("copy", ImportMode::EmptyOnly.into(), &tar[..]).unwrap().volume.mount_point;

    let has = |path: &str, name: &str| getxattr(copy.join(path), name, &mut [0u8; 64]).is_ok();
    assert!(has("", "system.posix_acl_default"));
    assert!(!has("secret", "system.posix_acl_access"));
}

#[test]
fn volume_whose_disk_is_mounted_after_the_start_is_reported_with_its_id() {
    for directory in ["volumes", "volumes/data"] {
        let host = Host::new();
        let (mount_point, disk) = (host.path(directory), host.path("disk"));
        let id = create(&host.open(), "data", "a=1").id;
        fs::rename(&mount_point, &disk).unwrap();
        fs::create_dir(&mount_point).unwrap();
        let volumes = host.open();
        assert_eq!(reported(&volumes), "", "{directory}");

        mount(Some(&disk), &mount_point, None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();
        volumes.refresh();

        assert_eq!((reported(&volumes).as_str(), reported_id(&volumes, "data")), ("data:Files", id));
    }
}

#[test]
fn disk_that_covers_older_files_after_the_start_gets_its_id_back() {
    let host = Host::new();
    let (data, disk) = (create(&host.open(), "data", "old=1").mount_point, host.path("disk"));
    fs::create_dir(&disk).unwrap();
    fs::write(disk.join("new"), "2").unwrap();
    let mount_disk = || mount(Some(&disk), &data, None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();
    mount_disk();
    let id = reported_id(&host.open(), "data");
    umount2(&data, MntFlags::MNT_DETACH).unwrap();
    let volumes = host.open();
    assert_ne!(reported_id(&volumes, "data"), id);

    mount_disk();
    volumes.refresh();

    assert_eq!(reported_id(&volumes, "data"), id);
}

#[test]
fn volume_is_reported_as_empty_only_without_files_and_users() {
    let host = Host::new();
    let volumes = host.open();
    let tmpfs =
        [("type", "tmpfs"), ("device", "tmpfs")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    volumes.create(CreateOptions { options: tmpfs.into(), ..CreateOptions::named("memory") }).unwrap();
    volumes.create(CreateOptions::default()).unwrap();
    let [_, copied, _] = ["used", "copied", "imported"].map(|name| create(&volumes, name, ""));
    assert_eq!(reported(&volumes), "copied:Empty imported:Empty memory:Mounted used:Empty");

    volumes.acquire("used", "a").unwrap();
    volumes.import("imported", ImportMode::EmptyOnly.into(), &*archive("a=1")).unwrap();
    fs::write(copied.mount_point.join("file"), "").unwrap();
    volumes.refresh();
    assert_eq!(reported(&volumes), "copied:Files imported:Files memory:Mounted used:Files");
    volumes.release("used", "a").unwrap();

    assert_eq!(reported(&volumes), "copied:Files imported:Files memory:Mounted used:Empty");
    let changes = volumes.inventory();
    volumes.refresh();
    volumes.export("used", Vec::new()).unwrap();
    assert!(!changes.has_changed().unwrap());
}

#[test]
fn full_inventory_keeps_its_volumes_and_takes_those_of_tasks() {
    let host = Host::new();
    let volumes = host.open();
    // Later names come first in the order of a start.
    let name = |number: usize| format!("{:0>255}", 999 - number);
    (0..420).for_each(|number| drop(create(&volumes, &name(number), "")));
    assert_eq!(reported_id(&volumes, &name(419)), None);

    volumes.acquire_for_task(CreateOptions::named(&name(419)), None, "task").unwrap();
    volumes.release(&name(419), "task").unwrap();

    assert!(reported_id(&volumes, &name(0)).is_some() && reported_id(&volumes, &name(419)).is_some());
    assert_eq!(reported(&host.open()), reported(&volumes));
    (0..420).for_each(|number| volumes.require_report(&name(number)));
    assert!(volumes.inventory().borrow().volumes.len() * (2 * 255 + 32) < 220 << 10);
}

#[test]
fn removal_on_a_full_disk_leaves_a_tombstone() {
    let host = Host::new();
    let volumes = host.open();
    let id = create(&volumes, "data", "").id.unwrap();
    let filler = host.fill();

    volumes.remove("data").unwrap();

    assert_eq!(host.open().inventory().borrow().removed, [id]);
    fs::write(filler, "").unwrap();
    assert_eq!(host.open().inventory().borrow().removed, [id]);
    assert_eq!(host.temporary_directories(), [""; 0]);
}

#[test]
fn generation_changes_whenever_something_may_have_written() {
    let host = Host::new();
    let volumes = host.open();
    create(&volumes, "data", "");
    let mut last = volumes.state("data").unwrap();
    let mut has_changed =
        |volumes: &Volumes| std::mem::replace(&mut last, volumes.state("data").unwrap()) != last;

    volumes.export("data", Vec::new()).unwrap();
    volumes.release("data", "a stopped container").unwrap();
    assert!(!has_changed(&volumes));
    volumes.acquire("data", "a").unwrap();
    assert!(has_changed(&volumes));
    volumes.release("data", "a").unwrap();
    assert!(has_changed(&volumes));
    volumes.import("data", ImportMode::Merge.into(), &*archive("a=1")).unwrap();
    assert!(has_changed(&volumes));
    assert!(has_changed(&host.open()));
}

#[test]
fn conditional_removal_takes_only_the_unchanged_unused_copy() {
    let host = Host::new();
    let volumes = host.open();
    let id = create(&volumes, "data", "a=1").id.unwrap();
    let generation = || Some(volumes.state("data").unwrap().generation);
    let remove = |id, generation| volumes.remove_if("data", &RemovalCondition { id, generation });
    let earlier = generation();

    assert!(matches!(remove(VolumeId::from_bits(1), None), Err(Error::OtherCopy { .. })));
    volumes.acquire("data", "a").unwrap();
    assert!(matches!(remove(id, generation()), Err(Error::InUse { .. })));
    volumes.release("data", "a").unwrap();
    assert!(matches!(remove(id, earlier), Err(Error::Changed { .. })));
    assert_eq!(files(&volumes, "data").unwrap(), "a=1");
    remove(id, generation()).unwrap();

    assert_eq!(files(&volumes, "data"), None);
}

#[test]
fn task_gets_only_the_copy_that_it_is_bound_to() {
    let host = Host::new();
    let volumes = host.open();
    let volume = create(&volumes, "data", "a=1");
    let acquire = || volumes.acquire_for_task(CreateOptions::named("data"), volume.id, "task");
    acquire().unwrap();
    volumes.release("data", "task").unwrap();

    fs::remove_dir_all(&volume.mount_point).unwrap();
    let vanished = acquire().unwrap_err();
    assert!(!volume.mount_point.exists());
    volumes.remove("data").unwrap();
    let removed = acquire().unwrap_err();
    assert_eq!(files(&volumes, "data"), None);
    create(&volumes, "data", "a=1");
    let namesake = acquire().unwrap_err();

    for error in [vanished, removed, namesake] {
        assert!(matches!(error, Error::BoundCopyMissing { .. }), "{error}");
    }
}

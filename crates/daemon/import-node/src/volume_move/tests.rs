//! Moves on real mounts, from each state that a crash can leave.

use std::os::unix::fs::MetadataExt;
use std::process::Command;

use super::*;

/// The mounts on dockerd's data root.
const SAME_MOUNT: &str = "true";
const ONTO_ITSELF: &str = "mount --bind docker docker";
/// It covers a directory with the path of the volume.
const OTHER_FILE_SYSTEM: &str = "mkdir -p docker/db/_data.moving && mount -t tmpfs -o size=4m tmpfs docker";

/// The directories `docker` and `drover`, each for a volume `db`.
struct Host(tempfile::TempDir);

impl Host {
    /// Creates directories, given as `NAME=CONTENT` or, if empty, `NAME=`. Those of Drover are `own` or `imported`.
    fn new(mount: &str, directories: &str) -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        host.sh("mount -t tmpfs -o size=2m tmpfs $PWD");
        host.sh(&format!("mkdir docker && {mount} && mkdir docker/db"));
        for (name, content) in directories.split(' ').filter_map(|word| word.split_once('=')) {
            let mut options = volume::CreateOptions::named("db");
            options
                .labels
                .extend((name == "imported").then(|| (label::IMPORT_ID.name.to_owned(), "db".to_owned())));
            let path = match name {
                "own" | "imported" => host.open().create(options).unwrap().mount_point,
                _ => host.0.path().join("docker/db").join(name),
            };
            fs::create_dir_all(&path).unwrap();
            match content {
                "" => {}
                "renamed" => fs::remove_dir(path).unwrap(),
                _ => fs::write(path.join("file"), content).unwrap(),
            }
        }
        host
    }

    fn open(&self) -> Volumes {
        Volumes::open(&self.0.path().join("drover")).unwrap()
    }

    fn volume<'a>(&self, volumes: &'a Volumes) -> VolumeMove<'a> {
        VolumeMove { name: "db", volumes, directory: self.0.path().join("docker/db") }
    }

    fn sh(&self, line: &str) -> String {
        let output = Command::new("sh").args(["-ec", line]).current_dir(self.0.path()).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

#[test]
#[ignore = "needs root"]
fn files_keep_their_metadata_and_within_a_file_system_their_inodes() {
    for mount in [SAME_MOUNT, ONTO_ITSELF, OTHER_FILE_SYSTEM] {
        let host = Host::new(mount, "_data=rows");
        host.sh("cd docker/db/_data; ln file link; ln -s /none symlink; truncate -s 20M sparse; chown -hR 70:71 .; chmod 700 .");
        let describe = |side: &str| {
            host.sh(&format!("cd {side}/db/_data; stat -c '%N %a %u %g %h %Y' . *; cksum file sparse"))
        };
        let inode = |side: &str| {
            let found = fs::metadata(host.0.path().join(side).join("db/_data/file")).unwrap();
            (found.dev(), found.ino())
        };
        let (volumes, expected, original) = (host.open(), describe("docker"), inode("docker"));
        let (volume, is_renamed, mut copied) = (host.volume(&volumes), mount != OTHER_FILE_SYSTEM, 0);
        assert_eq!(volumes.can_rename(&volume.directory), is_renamed, "{mount}");

        volume.detach().unwrap();
        volume.move_in(Labels::new(), &mut |bytes| copied += bytes).unwrap();

        assert_eq!(describe("drover"), expected, "{mount}");
        assert_eq!([inode("drover") == original, copied == 0], [is_renamed; 2], "{mount}");
        assert_eq!(host.sh("ls docker/db"), if is_renamed { "" } else { "_data.outdated\n" });

        volume.move_out(&mut drop).and_then(|()| volume.attach()).unwrap();

        assert_eq!(describe("docker"), expected, "{mount}");
        assert_eq!(host.sh("ls docker/db; ls drover"), "_data\n");
    }
}

#[test]
#[ignore = "needs root"]
fn interrupted_move_is_completed_in_either_direction_with_the_current_files() {
    let states = [
        "_data.moving=new",
        "_data.moving=new imported=renamed",
        "_data.moving=new own=",
        "_data.moving=old imported=new",
        "_data.moving=old _data.outdated=older imported=new",
        "_data.partial=old imported=new",
        "_data= imported=new",
    ];
    for (mount, state) in
        [ONTO_ITSELF, OTHER_FILE_SYSTEM].into_iter().flat_map(|mount| states.map(|state| (mount, state)))
    {
        for (side, location) in [("drover", Location::Drover), ("docker", Location::Docker)] {
            let host = Host::new(mount, state);
            let (volumes, had_volume) = (host.open(), host.0.path().join("drover/db/id").exists());
            let volume = host.volume(&volumes);
            assert_ne!(volume.locate().unwrap(), Location::Docker, "{state}");

            if location == Location::Drover {
                volume.move_in(Labels::new(), &mut drop).unwrap();
            } else {
                volume.move_out(&mut drop).and_then(|()| volume.attach()).unwrap();
                let tombstones = host.open().inventory().borrow().removed.len();
                assert_eq!(tombstones, usize::from(had_volume), "{state}");
            }

            assert_eq!(
                host.sh("grep -H . */db/_data/file"),
                format!("{side}/db/_data/file:new\n"),
                "{state}"
            );
            assert_eq!(host.volume(&host.open()).locate().unwrap(), location, "{state}");
        }
    }
}

#[test]
#[ignore = "needs root"]
fn two_copies_with_files_or_none_block_a_move() {
    for (state, expected) in [
        ("_data=a own=b", "each have a volume"),
        ("_data= own=b", "each have a volume"),
        ("_data=a imported=b", "each have a volume"),
        ("_data.moving=a own=b", "each have a volume"),
        ("_data=a _data.moving=b", "both _data and _data.moving"),
        ("_data.outdated=a", "not on this node"),
        ("own=", "restore a backup"),
    ] {
        let host = Host::new(SAME_MOUNT, state);

        let error = host.volume(&host.open()).locate().unwrap_err().to_string();

        assert!(error.contains(expected), "{state}: {error}");
    }
}

#[test]
#[ignore = "needs root"]
fn copy_needs_no_space_for_holes_links_and_the_original_that_it_replaces() {
    let host = Host::new(OTHER_FILE_SYSTEM, "_data=");
    host.sh("cd docker/db/_data; mkdir a; yes | head -c 1M >a/file; ln a/file link; ln -s .. up; truncate -s 9M sparse");
    let volumes = host.open();
    let volume = host.volume(&volumes);
    let usages = || [volume.import_usage(), volume.revert_usage()].map(Result::unwrap);
    assert_eq!(usages(), [DiskUsage { bytes: 1 << 20, inodes: 4 }, DiskUsage::default()]);

    volume.detach().and_then(|()| volume.move_in(Labels::new(), &mut drop)).unwrap();
    host.sh("yes | head -c 64K >drover/db/_data/new");

    assert_eq!(usages(), [DiskUsage::default(), DiskUsage { bytes: 64 << 10, inodes: 1 }]);
}

#[test]
#[ignore = "needs root"]
fn full_disk_and_users_leave_the_files_where_they_are() {
    let host = Host::new(OTHER_FILE_SYSTEM, "_data.moving=rows");
    let volumes = host.open();
    let volume = host.volume(&volumes);
    let assert_fails = |result: Result<(), Error>, expected: &str| {
        let error = format::error_chain(&result.unwrap_err());
        assert!(error.contains(expected), "{error}");
    };

    host.sh("yes | head -c 3M > docker/db/_data.moving/large");
    assert_fails(volume.move_in(Labels::new(), &mut drop), "No space left");
    assert_eq!(host.sh("ls -A drover; truncate -s 1M docker/db/_data.moving/large"), "");
    volume.move_in(Labels::new(), &mut drop).unwrap();

    volumes.acquire("db", "task").unwrap();
    assert_fails(volume.move_out(&mut drop), "in use");
    volumes.release("db", "task").unwrap();

    host.sh("fallocate -l 3500K docker/filler");
    assert_fails(volume.move_out(&mut |_| assert!(volumes.acquire("db", "task").is_err())), "No space left");
    assert_eq!(host.sh("ls docker/db; cat drover/db/_data/file"), "rows");
    volumes.acquire("db", "task").unwrap();
}

#[test]
#[ignore = "needs root"]
fn volume_that_was_recreated_with_mount_options_is_blocked() {
    let host = Host::new(SAME_MOUNT, "");
    let (volumes, mut request) = (host.open(), volume::CreateOptions::named("db"));
    let options = [("type", "none"), ("o", "bind"), ("device", host.0.path().to_str().unwrap())];
    request.options.extend(options.map(|(name, value)| (name.to_owned(), value.to_owned())));
    volumes.create(request).unwrap();

    let error = host.volume(&volumes).locate().unwrap_err();

    assert!(error.to_string().contains("mount options in Drover"), "{error}");
}

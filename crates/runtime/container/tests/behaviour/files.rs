//! Access to a container's files from the host.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use archive::path_resolution::openat2;
use container::{ChangeKind, InlineFile, Mount, MountKind, Spec};
use nix::fcntl::{OFlag, OpenHow, ResolveFlag};
use nix::sys::stat::Mode;

use crate::host::{MountTable, TestHost};

fn open(root: &File, path: &str, flags: OFlag) -> nix::Result<File> {
    let open_how = OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_IN_ROOT);
    let open_how = if flags.contains(OFlag::O_CREAT) {
        open_how.mode(Mode::from_bits_truncate(0o644))
    } else {
        open_how
    };
    openat2(root, Path::new(path), open_how).map(File::from)
}

fn read(root: &File, path: &str) -> String {
    let mut text = String::new();
    match open(root, path, OFlag::O_RDONLY) {
        Ok(mut file) => file.read_to_string(&mut text).map(|_| text).unwrap(),
        Err(errno) => errno.to_string(),
    }
}

/// Calls [`container::Containers::with_rootfs`].
fn visit<T: Send + 'static>(host: &TestHost, id: &str, visit: impl FnOnce(&File) -> T + Send + 'static) -> T {
    host.runtime.block_on(host.handle().with_rootfs(id, visit)).unwrap()
}

pub fn rootfs_is_accessible_in_every_phase(host: &TestHost) {
    let volume = host.dir.path().join("volume");
    fs::create_dir(&volume).unwrap();
    fs::write(volume.join("data"), "held").unwrap();
    std::os::unix::fs::symlink("/etc/hostname", volume.join("out")).unwrap();
    let mounts = vec![Mount { target: "/vol".into(), kind: MountKind::bind(&volume), read_only: false }];
    let hosts =
        InlineFile { target: "/etc/hosts".into(), contents: "names".into(), mode: 0o644, read_only: false };
    let script = "echo mine > /mine; echo written; sleep 1000";
    let spec = Spec { mounts, files: vec![hosts], ..host.script("seen", script) };
    let mounts_before = MountTable::read();
    let read_files = |root: &File| {
        let contents =
            ["/mine", "/vol/data", "/vol/out", "/etc/hosts", "/../../etc/hosts"].map(|path| read(root, path));
        (contents, open(root, "/vol/new", OFlag::O_CREAT | OFlag::O_WRONLY).is_ok())
    };
    let expected = |mine: &str| {
        let none = nix::errno::Errno::ENOENT.to_string();
        ([mine.to_owned(), "held".into(), none, "names".into(), "names".into()], true)
    };
    let containers = host.handle();
    host.runtime.block_on(containers.create(&spec)).unwrap();

    let created = visit(host, "seen", read_files);
    host.runtime.block_on(containers.start("seen")).unwrap();
    host.wait_for_log("seen", "written");
    let running = visit(host, "seen", read_files);
    host.runtime.block_on(containers.pause("seen")).unwrap();
    let paused = visit(host, "seen", read_files);
    host.runtime.block_on(containers.signal("seen", container::Signal::KILL)).unwrap();
    host.wait("seen");
    let ended = visit(host, "seen", read_files);
    host.reopen();
    let recovered = visit(host, "seen", read_files);

    assert_eq!(created, expected(&nix::errno::Errno::ENOENT.to_string()));
    for seen in [running, paused, ended, recovered] {
        assert_eq!(seen, expected("mine\n"));
    }
    assert!(volume.join("new").exists());
    mounts_before.assert_nothing_added();
}

pub fn start_waits_while_the_rootfs_of_a_stopped_container_is_accessed(host: &TestHost) {
    host.output(&host.script("seen", "cat /from-outside; true"));
    let containers = host.handle();
    let writers = (0..4).map(|number| {
        let containers = containers.clone();
        host.runtime.spawn(async move {
            let write = move |root: &File| {
                open(root, &format!("/file{number}"), OFlag::O_CREAT | OFlag::O_WRONLY).is_ok()
            };
            containers.with_rootfs("seen", write).await.unwrap()
        })
    });
    for visit in writers.collect::<Vec<_>>() {
        assert!(host.runtime.block_on(visit).unwrap());
    }
    let (entered, has_entered) = std::sync::mpsc::channel();
    let (leave, may_leave) = std::sync::mpsc::channel::<()>();
    let visiting = containers.clone();
    let slow = host.runtime.spawn(async move {
        let block_until_released = move |root: &File| {
            entered.send(()).unwrap();
            may_leave.recv().unwrap();
            use std::io::Write;
            open(root, "/from-outside", OFlag::O_CREAT | OFlag::O_WRONLY)
                .unwrap()
                .write_all(b"late")
                .unwrap();
        };
        visiting.with_rootfs("seen", block_until_released).await.unwrap();
    });
    has_entered.recv().unwrap();
    let starting = containers.clone();
    let start = host.runtime.spawn(async move { starting.start("seen").await });
    std::thread::sleep(std::time::Duration::from_millis(50));
    assert!(!start.is_finished());
    leave.send(()).unwrap();
    host.runtime.block_on(slow).unwrap();
    host.runtime.block_on(start).unwrap().unwrap();
    host.wait("seen");

    assert!(host.log_text("seen").ends_with("late"), "{}", host.log_text("seen"));
    let upper = host.dir.path().join("root/seen/upper");
    assert!((0..4).all(|number| upper.join(format!("file{number}")).exists()));
}

pub fn panic_during_rootfs_access_reaches_the_caller(host: &TestHost) {
    host.output(&host.script("seen", "true"));
    let containers = host.handle();

    let visit =
        async move { containers.with_rootfs("seen", |_: &File| -> () { panic!("on purpose") }).await };
    let result = host.runtime.block_on(host.runtime.spawn(visit));

    assert!(result.unwrap_err().is_panic());
    visit_again(host);
}

fn visit_again(host: &TestHost) {
    assert!(visit(host, "seen", |root| open(root, "/bin/sh", OFlag::O_PATH).is_ok()));
}

pub fn changes_match_docker_diff(host: &TestHost) {
    let extra = host.dir.path().join("extra");
    for dir in ["srv/whole", "srv/kept", "gone", "replaced"] {
        fs::create_dir_all(extra.join(dir)).unwrap();
        fs::write(extra.join(dir).join("file"), "of the image").unwrap();
    }
    fs::write(extra.join("srv/kept/second"), "x").unwrap();
    let script = "echo new > /srv/kept/third; rm /srv/kept/second; rm -r /gone; echo more >> /srv/whole/file; \
        rm -r /replaced; mkdir /replaced; echo x > /replaced/own; mkdir -p /made/deep; chmod 700 /tmp; \
        echo x > /not-here; rm /not-here; echo volume > /vol/file; : > /made-b; cat /srv/kept/file";
    let volume = host.dir.path().join("volume");
    fs::create_dir(&volume).unwrap();
    let mounts = vec![Mount { target: "/vol".into(), kind: MountKind::bind(&volume), read_only: false }];
    let mut spec = Spec {
        mounts,
        ..host.script(
            "changed",
            &script
                .replace("rm ", "busybox rm ")
                .replace("mkdir ", "busybox mkdir ")
                .replace("chmod", "busybox chmod"),
        )
    };
    spec.layers.insert(0, extra);
    host.output(&spec);

    let changes = host.runtime.block_on(host.handle().changes("changed")).unwrap();
    let bytes = host.runtime.block_on(host.handle().writable_bytes("changed")).unwrap();

    let letter = |kind| match kind {
        ChangeKind::Modified => "C",
        ChangeKind::Added => "A",
        ChangeKind::Deleted => "D",
    };
    let lines: Vec<String> =
        changes.iter().map(|c| format!("{} {}", letter(c.kind), c.path.display())).collect();
    assert_eq!(
        lines,
        [
            "D /gone",
            "A /made",
            "A /made-b",
            "A /made/deep",
            "C /replaced",
            "D /replaced/file",
            "A /replaced/own",
            "C /srv",
            "C /srv/kept",
            "D /srv/kept/second",
            "A /srv/kept/third",
            "C /srv/whole",
            "C /srv/whole/file",
            "C /tmp",
            "A /vol",
        ]
    );
    assert_eq!(bytes, ("new\n".len() + "of the imagemore\n".len() + "x\n".len()) as u64);
}

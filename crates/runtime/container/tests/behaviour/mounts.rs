//! Mounts.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use container::{InlineFile, Mount, MountKind, Propagation, Spec, Submounts};
use nix::mount::{MntFlags, MsFlags, mount, umount2};

use crate::host::{TestHost, wait_until};

fn bind(source: &Path, target: &str) -> Mount {
    Mount { target: target.into(), kind: MountKind::bind(source), read_only: false }
}

fn bind_with(source: &Path, target: &str, propagation: Propagation, submounts: Submounts) -> Mount {
    let kind = MountKind::Bind {
        source: source.into(),
        subpath: None,
        propagation,
        submounts,
        restrictions: Vec::new(),
    };
    Mount { target: target.into(), kind, read_only: false }
}

fn tmpfs(target: &str, options: &[&str]) -> Mount {
    let options = options.iter().map(|option| option.to_string()).collect();
    Mount {
        target: target.into(),
        kind: MountKind::Tmpfs { size_bytes: None, mode: None, options },
        read_only: false,
    }
}

/// Creates a directory with a file.
fn dir(host: &TestHost, name: &str) -> PathBuf {
    let dir = host.dir.path().join(name);
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("file"), format!("{name}\n")).unwrap();
    dir
}

/// A tmpfs on the host, which is unmounted when dropped.
struct HostTmpfs(PathBuf);

impl HostTmpfs {
    fn new(path: &Path, flags: MsFlags) -> HostTmpfs {
        fs::create_dir_all(path).unwrap();
        mount(Some("tmpfs"), path, Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
        mount(None::<&str>, path, None::<&str>, flags, None::<&str>).unwrap();
        HostTmpfs(path.to_owned())
    }
}

impl Drop for HostTmpfs {
    fn drop(&mut self) {
        let _ = umount2(&self.0, MntFlags::MNT_DETACH);
    }
}

pub fn mounts_nest_in_any_order(host: &TestHost) {
    let (outer, inner) = (dir(host, "outer"), dir(host, "inner"));
    fs::write(host.dir.path().join("single"), "single\n").unwrap();
    let mounts = vec![
        bind(&host.dir.path().join("single"), "/a/b/file"),
        tmpfs("/a/b/c", &[]),
        bind(&inner, "/a/b"),
        bind(&outer, "/a"),
        bind(&host.dir.path().join("single"), "/etc/passwd"),
    ];
    let script = "cat /a/file /a/b/file /etc/passwd; grep -c '/a/b/c tmpfs' /proc/mounts";

    let (_, output) = host.output(&Spec { mounts, ..host.script("nested", script) });

    assert_eq!(output, "outer\nsingle\nsingle\n1\n");
}

pub fn image_mounts_combine_their_layers(host: &TestHost) {
    let (top, bottom) = (dir(host, "top"), dir(host, "bottom"));
    fs::write(bottom.join("below"), "below\n").unwrap();
    let image = |target: &str, layers: &[&PathBuf], subpath: Option<&str>| {
        let layers = layers.iter().map(|layer| layer.to_path_buf()).collect();
        let kind = MountKind::Image { layers, subpath: subpath.map(PathBuf::from) };
        Mount { target: target.into(), kind, read_only: true }
    };
    let mounts = vec![
        image("/both", &[&top, &bottom], None),
        image("/single", &[&bottom], None),
        image("/dev/late", &[&top, &bottom], Some("below")),
    ];
    let script = "cat /both/file /both/below /single/file /dev/late; echo x > /both/below || ls /both";

    let (_, output) = host.output(&Spec { mounts, ..host.script("images", script) });

    assert!(
        output.starts_with("top\nbelow\nbottom\nbelow\n") && output.ends_with("below\nfile\n"),
        "{output}"
    );
    assert_eq!(fs::read_to_string(bottom.join("below")).unwrap(), "below\n");
}

pub fn symbolic_links_in_mount_targets_stay_in_the_container(host: &TestHost) {
    let (image, volume) = (dir(host, "image"), dir(host, "volume"));
    let outside = dir(host, "outside");
    symlink("/srv/real", image.join("alias")).unwrap();
    symlink("../../../../../../srv/up", image.join("up")).unwrap();
    symlink(&outside, image.join("out")).unwrap();
    symlink("/loop", image.join("loop")).unwrap();
    symlink("zone", image.join("localtime")).unwrap();
    symlink("../usr/share/zoneinfo/UTC", image.join("zone")).unwrap();
    symlink(outside.join("absent"), image.join("dangling")).unwrap();
    let mut mounts = vec![bind(&volume, "/alias/data"), bind(&volume, "/up"), bind(&volume, "/out/deep")];
    mounts.extend(["/localtime", "/dangling"].map(|target| bind(&volume.join("file"), target)));
    let script =
        format!("cat /srv/real/data/file /srv/up/file {}/deep/file /localtime /dangling", outside.display());
    let mut spec = Spec { mounts, ..host.script("linked", &script) };
    spec.layers.insert(0, image);

    let (_, output) = host.output(&spec);

    assert_eq!(output, "volume\n".repeat(5));
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 1);
    let looped = Spec { id: "looped".into(), mounts: vec![bind(&volume, "/loop/x")], ..spec };
    let error = host.runtime.block_on(host.handle().create(&looped)).unwrap_err().to_string();
    assert!(error.contains("/loop/x"), "{error}");
}

pub fn subpath_cannot_leave_its_volume(host: &TestHost) {
    let volume = dir(host, "volume");
    fs::create_dir_all(volume.join("inner/deep")).unwrap();
    fs::write(volume.join("inner/deep/file"), "deep\n").unwrap();
    symlink("inner/deep", volume.join("inside")).unwrap();
    symlink("/etc", volume.join("absolute")).unwrap();
    symlink("../..", volume.join("upwards")).unwrap();
    let spec = |subpath: &str| {
        let kind = MountKind::Bind {
            source: volume.clone(),
            subpath: Some(subpath.into()),
            propagation: Propagation::Private,
            submounts: Submounts::Included,
            restrictions: Vec::new(),
        };
        let mounts = vec![Mount { target: "/data".into(), kind, read_only: true }];
        Spec {
            mounts,
            ..host.script(
                &format!("sub{}", subpath.replace(['/', '.'], "-")),
                "cat /data/file /data; touch /data/x",
            )
        }
    };

    for inside in ["inner/deep", "inside", "inner/../inside"] {
        let (_, output) = host.output(&spec(inside));
        assert!(output.starts_with("deep\n") && output.contains("Read-only"), "{inside}: {output}");
    }
    for outside in ["absolute", "upwards", "..", "inner/../../..", "/etc", "missing"] {
        let error = host.runtime.block_on(host.handle().create(&spec(outside))).unwrap_err().to_string();
        assert!(error.contains("subpath"), "{outside}: {error}");
    }
}

pub fn replacing_a_symbolic_link_does_not_leave_the_volume(host: &TestHost) {
    let volume = dir(host, "volume");
    let secret = dir(host, "secret");
    fs::create_dir(volume.join("real")).unwrap();
    fs::write(volume.join("real/file"), "own\n").unwrap();
    let stop = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(false));
    let (stopped, root) = (stop.clone(), volume.clone());
    let swapper = std::thread::spawn(move || {
        symlink("real", root.join("good")).unwrap();
        symlink(&secret, root.join("bad")).unwrap();
        while !stopped.load(std::sync::atomic::Ordering::Relaxed) {
            for name in ["good", "bad"] {
                let _ = fs::remove_file(root.join("new"));
                fs::hard_link(root.join(name), root.join("new")).unwrap();
                fs::rename(root.join("new"), root.join("data")).unwrap();
            }
        }
    });
    wait_until(|| volume.join("data").symlink_metadata().is_ok());

    for number in 0..20 {
        let kind = MountKind::Bind {
            source: volume.clone(),
            subpath: Some("data".into()),
            propagation: Propagation::Private,
            submounts: Submounts::Included,
            restrictions: Vec::new(),
        };
        let mounts = vec![Mount { target: "/data".into(), kind, read_only: false }];
        let spec = Spec { mounts, ..host.script(&format!("race{number}"), "cat /data/file") };
        if host.runtime.block_on(host.handle().create(&spec)).is_ok() {
            host.runtime.block_on(host.handle().start(&spec.id)).unwrap();
            host.wait(&spec.id);
            assert_eq!(host.log_text(&spec.id), "own\n");
        }
    }

    stop.store(true, std::sync::atomic::Ordering::Relaxed);
    swapper.join().unwrap();
}

pub fn tmpfs_options_are_applied(host: &TestHost) {
    let mounts = vec![
        tmpfs("/plain", &[]),
        tmpfs("/own", &["size=64k", "uid=33", "gid=34", "mode=0750", "exec"]),
        Mount { read_only: true, ..tmpfs("/fixed", &[]) },
    ];
    let script = "stat -c '%u %g %a' /plain /own; for d in plain own fixed; do grep \" /$d \" /proc/mounts; done; \
        dd if=/dev/zero of=/own/big bs=100k count=1 2>&1 | grep -c 'No space'; touch /fixed/x";

    let (_, output) = host.output(&Spec { mounts, read_only: true, ..host.script("memory", script) });

    let lines: Vec<&str> = output.lines().collect();
    assert_eq!(&lines[..2], ["0 0 1777", "33 34 750"], "{output}");
    assert!(lines[2].contains("rw,nosuid,nodev,noexec"), "{output}");
    assert!(
        lines[3].contains("rw,nosuid,nodev,")
            && !lines[3].contains("noexec")
            && lines[3].contains("size=64k"),
        "{output}"
    );
    assert!(lines[4].contains("ro,nosuid,nodev,noexec"), "{output}");
    assert_eq!((lines[5], lines[6]), ("1", "touch: /fixed/x: Read-only file system"));
}

pub fn submounts_are_included_as_configured(host: &TestHost) {
    let volume = dir(host, "volume");
    let _below = HostTmpfs::new(&volume.join("below"), MsFlags::MS_PRIVATE);
    fs::write(volume.join("below/file"), "below\n").unwrap();
    let mounts =
        [("/whole", Submounts::Included), ("/writable", Submounts::Writable), ("/top", Submounts::Excluded)];
    let mounts = mounts.map(|(target, submounts)| Mount {
        read_only: true,
        ..bind_with(&volume, target, Propagation::Private, submounts)
    });
    let script =
        "for d in whole writable top; do cat /$d/below/file; touch /$d/x /$d/below/$d && echo wrote; done";

    let (_, output) = host.output(&Spec { mounts: mounts.into(), ..host.script("below", script) });

    let denied_count = output.matches("Read-only file system").count();
    assert!(output.starts_with("below\n") && denied_count == 5, "{denied_count} {output}");
    let below: Vec<_> =
        fs::read_dir(volume.join("below")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert!(
        below.iter().any(|name| name == "writable") && !below.iter().any(|name| name == "whole"),
        "{below:?} {output}"
    );
    assert!(output.contains("'/top/below/file': No such file"), "{output}");
}

pub fn later_mounts_are_propagated_as_configured(host: &TestHost) {
    let shared = host.dir.path().join("shared");
    let _shared = HostTmpfs::new(&shared, MsFlags::MS_SHARED);
    for name in ["from-host", "from-container"] {
        fs::create_dir(shared.join(name)).unwrap();
    }
    let mounts = [
        ("/private", Propagation::Private),
        ("/slave", Propagation::Slave),
        ("/shared", Propagation::Shared),
    ];
    let mounts =
        mounts.map(|(target, propagation)| bind_with(&shared, target, propagation, Submounts::Included));
    let script = "mount() { busybox mount -t tmpfs own $1/from-container; }; echo ready; \
        while ! test -e /shared/from-host/seen; do sleep 0.01; done; \
        for d in private slave shared; do test -e /$d/from-host/seen && echo seen in $d; done; \
        mount /private; mount /slave; test -e /shared/from-container/x || echo kept; mount /shared; touch /shared/from-container/x; echo mounted; sleep 1000";
    let spec = Spec { mounts: mounts.into(), privileged: true, ..host.script("passing", script) };
    host.run(&spec);
    host.wait_for_log("passing", "ready");

    let _seen = HostTmpfs::new(&shared.join("from-host"), MsFlags::MS_SHARED);
    fs::write(shared.join("from-host/seen"), "").unwrap();
    host.wait_for_log("passing", "mounted");

    assert_eq!(host.log_text("passing"), "ready\nseen in slave\nseen in shared\nkept\nmounted\n");
    assert!(shared.join("from-container/x").exists());
    let _ = umount2(&shared.join("from-container"), MntFlags::MNT_DETACH);
    host.remove("passing");
}

pub fn kernel_file_systems_can_be_mounted_over(host: &TestHost) {
    let volume = dir(host, "volume");
    let file = volume.join("file");
    let mounts = vec![
        bind(&file, "/proc/cpuinfo"),
        bind(&file, "/dev/own/file"),
        bind(&file, "/dev/full"),
        tmpfs("/sys/fs/cgroup", &[]),
    ];
    let script =
        "cat /proc/cpuinfo /dev/own/file /dev/full; ls /sys/fs/cgroup; echo x > /dev/null && echo fine";
    let (_, output) = host.output(&Spec { mounts, ..host.script("over", script) });
    assert_eq!(output, "volume\nvolume\nvolume\nfine\n");

    // With the host's `/dev` mounted, changes in the container must not affect the host.
    let before = fs::read_link("/dev/ptmx").ok();
    let spec = Spec {
        mounts: vec![bind(Path::new("/dev"), "/dev")],
        privileged: true,
        ..host.script("devices", "test -e /dev/kmsg && echo all")
    };
    assert_eq!(host.output(&spec).1, "all\n");
    assert_eq!(fs::read_link("/dev/ptmx").ok(), before);
}

pub fn mount_overrides_an_inline_file(host: &TestHost) {
    let user_file = dir(host, "own").join("file");
    let file = |target: &str| InlineFile {
        target: target.into(),
        contents: "given\n".into(),
        mode: 0o644,
        read_only: true,
    };
    let volume = dir(host, "etc");
    let spec = host.script("names", "cat /etc/hosts /etc/resolv.conf /etc/file; echo x >> /etc/resolv.conf");

    let mounts = vec![bind(&user_file, "/etc/hosts"), bind(&volume, "/etc")];
    let (_, output) =
        host.output(&Spec { mounts, files: vec![file("/etc/hosts"), file("/etc/resolv.conf")], ..spec });

    assert!(output.starts_with("own\ngiven\netc\n") && output.contains("Read-only"), "{output}");
}

pub fn directory_cannot_be_mounted_on_a_file(host: &TestHost) {
    let volume = dir(host, "volume");
    let spec = Spec { mounts: vec![bind(&volume, "/etc/passwd")], ..host.script("unfit", "true") };

    let error = host.runtime.block_on(host.handle().create(&spec)).unwrap_err().to_string();

    assert!(error.contains("/etc/passwd") && error.to_lowercase().contains("not a directory"), "{error}");
    host.assert_clean();
}

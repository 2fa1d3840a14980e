//! Containers on a full disk.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use container::{Containers, Phase};
use nix::mount::{MntFlags, MsFlags, mount, umount2};

use crate::host::{TestHost, config, wait_until};

/// Fills the file system to the last block.
fn fill(path: &Path) {
    let mut file = File::create(path).unwrap();
    while file.write(&[0; 4096]).is_ok_and(|count| count > 0) {}
}

/// A small tmpfs, which is unmounted when dropped, even if the test fails.
struct Disk(PathBuf);

impl Disk {
    fn mount(path: PathBuf) -> Disk {
        fs::create_dir(&path).unwrap();
        mount(Some("disk"), &path, Some("tmpfs"), MsFlags::empty(), Some("size=2m")).unwrap();
        Disk(path)
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        umount2(&self.0, MntFlags::MNT_DETACH).unwrap();
    }
}

pub fn containers_survive_a_full_disk(host: &TestHost) {
    let disk = Disk::mount(host.dir.path().join("disk"));
    let (root, filler) = (disk.0.join("containers"), disk.0.join("filler"));
    let config = container::Config { root: root.clone(), ..config(host.dir.path()) };
    *host.containers.borrow_mut() = host.runtime.block_on(Containers::open(config.clone())).unwrap();
    // The test controls the containers through files outside the full disk.
    let control_dir = host.dir.path().join("orders");
    fs::create_dir(&control_dir).unwrap();
    let kind = container::MountKind::bind(&control_dir);
    let mounts = vec![container::Mount { target: "/orders".into(), kind, read_only: false }];
    let controlled =
        |id: &str, script: &str| container::Spec { mounts: mounts.clone(), ..host.script(id, script) };
    let wait = |name: &str| format!("while [ ! -e /orders/{name} ]; do sleep 0.01; done");
    // More than a pipe and the shim's buffer hold, so that the shim has met the full disk once all of it is written.
    let text = "lost ".repeat(40);
    let talker_script = format!(
        "echo first; {}; n=0; while [ $n -lt 2000 ]; do echo {text}; n=$((n+1)); done; touch /orders/said; {}; \
         echo last; exit 4",
        wait("talk"),
        wait("end")
    );
    host.run(&controlled("talker", &talker_script));
    host.run(&controlled("silent", &format!("{}; exit 5", wait("talk"))));
    host.wait_for_log("talker", "first\n");
    let create_file = |name: &str| fs::write(control_dir.join(name), "").unwrap();

    fill(&filler);
    create_file("talk");
    wait_until(|| control_dir.join("said").exists());
    let silent = host.wait("silent").code;
    let is_running = matches!(host.handle().status("talker").unwrap().phase, Phase::Running(_));
    fs::remove_file(filler).unwrap();
    create_file("end");
    let talker = host.wait("talker").code;

    assert_eq!((silent, is_running, talker), (5, true, 4));
    let output = host.log_text("talker");
    assert!(output.starts_with("first\n") && output.ends_with("last\n"), "{output}");
    assert!(output.contains("lines of this log could not be written and are lost\n"), "{output}");
    // The next daemon reads the exit statuses from disk.
    *host.containers.borrow_mut() = host.runtime.block_on(Containers::open(config)).unwrap();
    assert_eq!((host.wait("silent").code, host.wait("talker").code), (5, 4));
    host.remove("silent");
    host.remove("talker");
    wait_until(|| fs::read_dir(&root).unwrap().count() == 0);
    host.drop_handle();
}

//! A disk on which nothing more can be written.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use crate::host::TestHost;

/// A small disk of its own for one of the daemon's folders; it goes with the test, also if that fails.
struct Disk(PathBuf);

impl Disk {
    /// Mounts it while no daemon runs.
    fn mount(host: &TestHost, dir: &str) -> Disk {
        let path = host.dir.path().join(dir);
        host.kill_daemon();
        command("mount", &["-t", "tmpfs", "-o", "size=1m", "disk"], &path);
        host.start_daemon();
        Disk(path)
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }

    /// Takes what room there is, but for so many pages.
    fn fill(&self, free_pages: u64) {
        let mut file = File::create(self.filler()).unwrap();
        while file.write(&[0; 4096]).is_ok_and(|count| count > 0) {}
        file.set_len(file.metadata().unwrap().len() - free_pages * 4096).unwrap();
    }

    fn empty(&self) {
        fs::remove_file(self.filler()).unwrap();
    }

    fn unmount(self, host: &TestHost) {
        host.kill_daemon();
        drop(self);
        host.start_daemon();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        command("umount", &["-l"], &self.0);
    }
}

fn command(program: &str, args: &[&str], path: &Path) {
    assert!(Command::new(program).args(args).arg(path).status().unwrap().success(), "{program} {args:?}");
}

pub fn restart_is_retried_when_disk_space_is_free(host: &TestHost) {
    let disk = Disk::mount(host, "containers");
    let control_dir = host.dir.path().join("orders");
    fs::create_dir(&control_dir).unwrap();
    let bind = format!("{}:/orders", control_dir.display());
    let config = json!({ "HostConfig": { "RestartPolicy": { "Name": "always" }, "Binds": [bind] } });
    host.run("box", "echo run >>/orders/runs; while [ ! -e /orders/end ]; do sleep 0.01; done", config);
    let runs = || fs::read_to_string(control_dir.join("runs")).unwrap_or_default().lines().count();
    host.wait_until("it runs", || runs() == 1);

    disk.fill(0);
    fs::write(control_dir.join("end"), "").unwrap();
    host.wait_until("a restart fails", || host.inspect("box").state.error.contains("No space left"));
    assert_eq!(runs(), 1);
    fs::remove_file(control_dir.join("end")).unwrap();
    disk.empty();

    host.wait_until("it runs again", || runs() == 2);
    host.wait_until("that is known", || host.inspect("box").state.status == "running");
    host.remove("box");
    disk.unmount(host);
}

pub fn manual_stop_is_persisted_when_disk_space_is_free(host: &TestHost) {
    let disk = Disk::mount(host, "records");
    let policy = json!({ "HostConfig": { "RestartPolicy": { "Name": "unless-stopped" } } });
    let id = host.run("box", "exec sleep 1000", policy);
    let record = disk.0.join(id).with_extension("json");
    let is_recorded = || fs::read_to_string(&record).unwrap().contains("\"stopped_by_hand\":true");

    disk.fill(0);
    host.stop("box");
    assert!(!is_recorded() && host.block_on(host.engine().rename("box", "other")).is_err());
    disk.empty();

    host.wait_until("it is written", is_recorded);
    host.restart_daemon();
    assert_eq!(host.inspect("box").state.status, "exited");
    host.remove("box");
    disk.unmount(host);
}

pub fn container_created_on_a_nearly_full_disk_survives_a_restart(host: &TestHost) {
    let disk = Disk::mount(host, "records");
    let mut created = Vec::new();
    // Its record is written twice, so that the first one alone fits at some point.
    for free_pages in 0..6 {
        disk.fill(free_pages);
        let name = format!("box{free_pages}");
        created.push(host.try_create(&name, "true", json!({})).is_ok());

        host.restart_daemon();

        let exists = host.engine().name_of(&name).is_some();
        assert_eq!(exists, created[free_pages as usize], "{name}");
        if exists {
            host.remove(&name);
        }
        disk.empty();
    }
    assert!(!created[0] && created[5], "{created:?}");
    disk.unmount(host);
}

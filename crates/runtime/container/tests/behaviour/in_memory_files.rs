//! In-memory files.

use std::fs;

use container::{InMemoryFile, Spec};

use crate::host::{MountTable, TestHost};

fn file(target: &str, content: &str, uid: u32, mode: u32) -> InMemoryFile {
    InMemoryFile { target: target.into(), content: content.into(), uid, gid: 34, mode }
}

pub fn in_memory_files_are_visible_only_in_the_container(host: &TestHost) {
    let before = MountTable::read();
    let files =
        vec![file("/run/secrets/key", "hunter2\n", 33, 0o400), file("/etc/app.conf", "x=1\n", 0, 0o444)];
    let script = "cat /run/secrets/key /etc/app.conf; busybox stat -c '%u %g %a' /run/secrets/key; \
        echo more >> /run/secrets/key; busybox grep -c '^tmpfs /run/secrets/key tmpfs ro' /proc/mounts";
    let containers = host.handle();

    let mounts = host.runtime.block_on(containers.create_in_memory_files("given", files)).unwrap();
    host.runtime.block_on(async {
        containers.create(&Spec { mounts, ..host.script("given", script) }).await.unwrap();
        containers.start("given").await.unwrap();
        containers.remove_in_memory_files("given").await;
        containers.wait("given").await.unwrap();
    });

    host.wait_for_log("given", "hunter2\nx=1\n33 34 400\n");
    host.wait_for_log("given", "Read-only file system\n1\n");
    before.assert_nothing_added();
    let record = fs::read_to_string(host.dir.path().join("root/given/container.json")).unwrap();
    assert!(!record.contains("hunter2") && record.contains("/run/secrets/key"), "{record}");
    // The root file system of a stopped container can be mounted without them.
    host.runtime.block_on(containers.with_rootfs("given", |_| ())).unwrap();
}

pub fn in_memory_files_are_removed_without_a_container(host: &TestHost) {
    let before = MountTable::read();
    let containers = host.handle();

    host.runtime.block_on(async {
        containers.create_in_memory_files("never", vec![file("/key", "hunter2", 0, 0o444)]).await.unwrap();
        containers.create_in_memory_files("never", vec![file("/key", "again", 0, 0o444)]).await.unwrap();
        containers.remove_in_memory_files("never").await;
        containers.remove_in_memory_files("never").await;
    });

    before.assert_nothing_added();
}

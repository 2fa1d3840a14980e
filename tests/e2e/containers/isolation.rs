//! Isolation of containers, tested from inside, with both clients.

use crate::support::{Client, Lab};

#[test]
fn containers_are_isolated() {
    let lab = Lab::start("alone", 1, 0);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    for client in [drover, docker] {
        container_is_isolated_from_the_host(client);
        may_not_leave(client);
        writes_nowhere_else(client);
    }
    lab.wait_until_clean();
}

fn container_is_isolated_from_the_host(client: Client<'_>) {
    let run = |line: &str| client.run(&format!("run --rm busybox sh -c '{line}'")).success();
    assert_eq!(run("echo /proc/[0-9]*"), "/proc/1", "the shell is the only process");
    assert_eq!(run("cat /proc/kcore /proc/keys /proc/timer_list | wc -c"), "0");
    assert_eq!(run("ls /sys/firmware /proc/scsi | grep -v : | wc -w"), "0");
    assert_eq!(
        run("find /dev -type b -o -type c | grep -v -e /pts/ -e /ptmx | sort | xargs"),
        "/dev/full /dev/null /dev/random /dev/tty /dev/urandom /dev/zero"
    );
}

fn may_not_leave(client: Client<'_>) {
    for (line, expected) in [
        ("mount -t tmpfs none /mnt", "denied"),
        ("mount --bind /proc /mnt", "denied"),
        ("unshare -m true", "not permitted"),
        ("unshare -U true", "not permitted"),
        ("insmod /bin/busybox", "not permitted"),
        ("hostname other", "not permitted"),
        ("date -s 2020-01-01", "not permitted"),
        ("swapoff -a; swapon /etc/passwd", "not permitted"),
        ("chroot /proc/1/root mknod /dev/sda b 8 0 && cat /dev/sda", "not permitted"),
    ] {
        let output = client.run(&format!("run --rm busybox sh -c '{line}'"));
        let all = format!("{}{}", output.stdout, output.stderr).to_lowercase();
        assert!(all.contains(expected), "`{line}`: {output:?}");
    }
}

fn writes_nowhere_else(client: Client<'_>) {
    for path in [
        "/proc/sys/kernel/core_pattern",
        "/proc/sysrq-trigger",
        "/sys/kernel/uevent_helper",
        "/sys/fs/cgroup/memory/memory.limit_in_bytes",
    ] {
        let line = format!("test ! -e {path} || echo 1 > {path}");
        let output = client.run(&format!("run --rm busybox sh -c '{line} && test ! -e {path}'"));
        assert!(output.is_success() || output.stderr.contains("Read-only file system"), "{path}: {output:?}");
    }
    // Changes of an image's files are visible only in the same container.
    client.run("run --rm busybox sh -c 'rm -rf /bin /etc/passwd'").success();
    client.run("run --rm busybox sh -c 'test -x /bin/busybox -a -e /etc/passwd'").success();
}

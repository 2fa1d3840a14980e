//! A node whose task exhausts its memory. A limit on the cgroup of the host stands for the size of a machine.

use std::fs;
use std::path::Path;

use crate::support::{Client, Lab, Load, Service, eventually, fetch};

const HOST_MEMORY: &str = "512M";
/// Needs more than the host has, but a bounded amount.
const HOG: &str = "busybox dd if=/dev/zero of=/dev/null bs=600M count=1";

#[test]
fn node_serves_while_a_task_exhausts_its_memory() {
    let lab = Lab::start_for_faults("pressure", 1, 0);
    Client::both(&lab, "m1")[0].load("busybox");
    let web = Service::create(&lab, "m1", "web", "--publish 8080:8080 drover/whoami");
    let (tasks, _) = web.wait_until_running(1);
    eventually("the port answers", || fetch(lab.address("m1"), 8080));
    let cgroup = format!("drover-{}-m1", lab.name());
    let pids = daemon_and_dataplanes(&cgroup);
    assert!(pids.len() >= 2, "{pids:?}");
    limit_memory(&cgroup, &pids);
    let load = Load::start_keep_alive(&[lab.address("m1")], 8080);

    Service::create(&lab, "m1", "hog", &format!("--restart-condition none {HOG}")).wait_for_error("137");

    load.stop().assert_no_failures();
    assert_eq!(lab.nodes("m1").unwrap()["m1"].0, "Ready");
    assert_eq!(web.wait_until_running(1).0.first().unwrap().id, tasks.first().unwrap().id);
    // The binary is charged to another cgroup, so the limit cannot evict it.
    for pid in pids {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        let locked_kib = status.split_once("VmLck:").unwrap().1.split_whitespace().next();
        assert_ne!(locked_kib, Some("0"), "process {pid} has not locked the binary");
    }
}

fn daemon_and_dataplanes(cgroup: &str) -> Vec<u32> {
    let pids =
        fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid: &u32| {
        let read = |name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
        read("cgroup").contains(&format!("/{cgroup}/"))
            && matches!(read("cmdline").split('\0').nth(1), Some("daemon" | "dataplane"))
    })
    .collect()
}

/// Limits the memory of a host's containers and of these processes together, without swap.
fn limit_memory(cgroup: &str, pids: &[u32]) {
    let version_1 = Path::new("/sys/fs/cgroup/memory").join(cgroup);
    if version_1.exists() {
        fs::write(version_1.join("memory.limit_in_bytes"), HOST_MEMORY).unwrap();
        fs::write(version_1.join("memory.swappiness"), "0").unwrap();
        // A lab puts the processes of a host into a cgroup of version 2 only.
        pids.iter().for_each(|pid| fs::write(version_1.join("cgroup.procs"), pid.to_string()).unwrap());
    } else {
        let version_2 = Path::new("/sys/fs/cgroup").join(cgroup);
        fs::write(version_2.join("memory.max"), HOST_MEMORY).unwrap();
        let _absent_without_swap = fs::write(version_2.join("memory.swap.max"), "0");
    }
}

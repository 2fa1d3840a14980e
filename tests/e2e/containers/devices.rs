//! Devices of the host: those of CDI specifications, and limits of block I/O.

use std::fs;
use std::path::Path;

use crate::support::{Lab, Service, box_archive, eventually};

const IMAGE: &str = "test/box:1";
/// A specification in the shape of NVIDIA's, for ordinary devices. As their hooks do, this one finds the root file
/// system through the bundle, and expects `/proc` in it.
const SPECIFICATION: &str = r#"---
cdiVersion: 0.7.0
kind: example.com/gpu
devices:
- name: "0"
  containerEdits:
    deviceNodes:
    - {path: /dev/gpu0, hostPath: /dev/zero}
- name: "1"
  containerEdits:
    deviceNodes:
    - {path: /dev/gpu1, type: c, major: 1, minor: 11, fileMode: 384, permissions: w}
containerEdits:
  env: [GPU_DRIVER=1.2]
  additionalGids: [44]
  mounts:
  - {hostPath: DIR/libgpu.so.1.2, containerPath: /usr/lib/libgpu.so.1.2, options: [ro, nosuid, nodev, bind]}
  hooks:
  - hookName: createContainer
    path: /usr/bin/python3
    args:
    - python3
    - -c
    - |
      import json, os, sys
      root = json.load(open(json.load(sys.stdin)["bundle"] + "/config.json"))["root"]["path"]
      assert os.path.exists(root + "/proc/1")
      os.symlink("libgpu.so.1.2", root + "/usr/lib/libgpu.so")
"#;

fn start(test: &str) -> Lab {
    let lab = Lab::start(test, 1, 0);
    lab.load_on_all_hosts(&box_archive(&lab.host_dir("m1")));
    lab
}

#[test]
fn containers_and_tasks_get_the_devices_of_cdi_specifications() {
    let lab = start("cdi");
    let dir = lab.host_dir("m1").display().to_string();
    fs::write(format!("{dir}/daemon.json"), format!(r#"{{"cdi-spec-dirs": ["{dir}/cdi"]}}"#)).unwrap();
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();
    eventually("the manager is back", || lab.leader("m1"));
    let run =
        |flags: &str, script: &str| lab.drover("m1", &format!("run --rm {flags} {IMAGE} sh -c '{script}'"));
    run("--gpus all", "true")
        .fails_with(&["could not select device driver", &format!("no specification in {dir}/cdi")]);
    fs::create_dir(format!("{dir}/cdi")).unwrap();
    fs::write(format!("{dir}/cdi/gpu.yaml"), SPECIFICATION.replace("DIR", &dir)).unwrap();
    fs::write(format!("{dir}/cdi/broken.json"), "{}").unwrap();
    fs::write(format!("{dir}/libgpu.so.1.2"), "library\n").unwrap();

    for (flags, expected) in [
        ("--gpus all", "/dev/gpu0 /dev/gpu1"),
        ("--gpus 1", "/dev/gpu0"),
        ("--gpus device=1", "/dev/gpu1"),
        ("--device example.com/gpu=1", "/dev/gpu1"),
    ] {
        assert_eq!(run(flags, "echo /dev/gpu*").success(), expected, "{flags}");
    }
    let script = "cat /usr/lib/libgpu.so; echo $GPU_DRIVER; busybox id -G; busybox stat -c %t:%T:%a:%u /dev/gpu1
        busybox grep -o libgpu.*ro,nosuid,nodev /proc/mounts >/dev/null && true >/dev/gpu1 && ! true </dev/gpu1";
    assert_eq!(run("--gpus all --user 7:8 --read-only", script).success(), "library\n1.2\n8 44\n1:b:600:7");
    run("--gpus 3", "true").fails_with(&["3 GPUs are requested, but example.com/gpu has 2"]);
    run("--device example.com/gpu=9", "true")
        .fails_with(&["unresolvable CDI devices example.com/gpu=9", "broken.json"]);
    let info = format!("curl -s --unix-socket {} http://localhost/info", lab.socket("m1").display());
    lab.sh("m1", &info)
        .prints(&[r#"{"Source":"cdi","ID":"example.com/gpu=0"}"#, "WARNING: invalid CDI specification"]);

    let flags = format!("--device example.com/gpu=0 --stop-grace-period 0s {IMAGE} sleep 1000");
    Service::create(&lab, "m1", "model", &flags).wait_until_running(1);
    assert_eq!(
        lab.docker("m1", "exec model.1 sh -c 'echo /dev/gpu* $GPU_DRIVER'").success(),
        "/dev/gpu0 1.2"
    );
}

#[test]
fn rates_of_block_devices_are_limited_and_updated() {
    let lab = start("blkio");
    let disks =
        fs::read_dir("/sys/block").unwrap().map(|entry| Path::new("/dev").join(entry.unwrap().file_name()));
    let disk =
        disks.filter(|disk| disk.exists()).max().expect("the machine has a disk").display().to_string();
    let flags = format!("--device-read-bps {disk}:3mb --device-write-iops {disk}:77");
    let limits = || {
        let files = "cd /sys/fs/cgroup; cat io.max blkio/blkio.throttle.*_device; true";
        lab.docker("m1", &format!("exec limited sh -c '{files}'"))
    };

    lab.docker("m1", &format!("run --detach --name limited {flags} {IMAGE} sleep 1000")).success();

    limits().prints(&["3145728", "77"]);
    let body =
        format!(r#"{{"BlkioDeviceReadBps": [{{"Path": "{disk}", "Rate": 0}}], "CgroupParent": "other"}}"#);
    let url =
        format!("--unix-socket {} http://localhost/containers/limited/update", lab.socket("m1").display());
    lab.sh("m1", &format!("curl -s --json '{body}' {url}")).prints(&["CgroupParent is ignored"]);
    assert!(!limits().prints(&["77"]).contains("3145728"));
    let refused = lab.docker("m1", &format!("run --device-read-bps /dev/null:1mb {IMAGE} echo"));
    refused.fails_with(&["limit the I/O of /dev/null: it is not a block device"]);
}

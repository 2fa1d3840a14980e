//! Namespaces that containers share with the host and with each other, and resource limits.

use std::fs;

use container::{CgroupNamespace, IpcNamespace, PidNamespace, Resources, Spec, Ulimit, UtsNamespace};

use crate::host::{TestHost, cgroups, wait_until};

fn link(pid: &str, kind: &str) -> String {
    fs::read_link(format!("/proc/{pid}/ns/{kind}")).unwrap().to_str().unwrap().to_owned()
}

pub fn namespaces_of_the_host_are_shared_if_requested(host: &TestHost) {
    let script = "for n in pid ipc uts; do busybox readlink /proc/self/ns/$n; done; test -d /proc/$PPID && echo parent";
    let host_namespaces = ["pid", "ipc", "uts"].map(|kind| link("self", kind));

    let (_, private_output) = host.output(&host.script("alone", script));
    let shared = Spec {
        pid: PidNamespace::Host,
        ipc: IpcNamespace::Host,
        uts: UtsNamespace::Host,
        ..host.script("shared", script)
    };
    let (_, shared_output) = host.output(&shared);

    assert!(host_namespaces.iter().all(|name| !private_output.contains(name)), "{private_output}");
    assert!(host_namespaces.iter().all(|name| shared_output.contains(name)), "{shared_output}");
}

pub fn container_in_the_hosts_pid_namespace_leaves_no_process_behind(host: &TestHost) {
    let script = "sleep 1000 & echo left $!; sleep 0.1";
    let spec = Spec { pid: PidNamespace::Host, ..host.script("guest", script) };
    let (exit, output) = host.output(&spec);
    assert_eq!(exit.code, 0);

    let pid: i32 = output.split_whitespace().last().unwrap().parse().unwrap();

    wait_until(|| nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), None).is_err());
    wait_until(|| cgroups(&format!("{}/guest", host.cgroup_parent())).is_empty());
}

pub fn pid_and_ipc_namespaces_of_another_container_are_joined(host: &TestHost) {
    host.run(&Spec {
        ipc: IpcNamespace::Shareable,
        ..host.script("first", "echo hello > /dev/shm/note; echo noted; sleep 1000")
    });
    host.wait_for_log("first", "noted");
    let pid = host.pid("first");
    wait_until(|| fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap().starts_with("sleep"));
    let path = |kind: &str| format!("/proc/{pid}/ns/{kind}").into();
    let script = "cat /dev/shm/note; ls -d /proc/1; cat /proc/1/cmdline | busybox tr '\\0' ' '; busybox readlink /proc/self/ns/ipc";

    let joined = Spec {
        ipc: IpcNamespace::Joined(path("ipc")),
        pid: PidNamespace::Joined(path("pid")),
        ..host.script("second", script)
    };
    let (_, output) = host.output(&joined);

    assert!(output.starts_with("hello\n/proc/1\nsleep 1000"), "{output}");
    assert!(output.contains(&link(&pid.to_string(), "ipc")), "{output}");
    assert!(matches!(host.handle().status("first").unwrap().phase, container::Phase::Running(_)));
}

pub fn shared_memory_has_the_configured_size(host: &TestHost) {
    let size = "busybox df -k /dev/shm | busybox tail -n 1 | busybox awk '{print $2}'";
    let shm_size = |id: &str, change: &dyn Fn(&mut Spec)| {
        let mut spec = host.script(id, size);
        change(&mut spec);
        host.output(&spec).1
    };

    assert_eq!(shm_size("usual", &|_| ()), "65536\n");
    assert_eq!(shm_size("small", &|spec| spec.shm_bytes = Some(1 << 20)), "1024\n");
    let (_, output) = host.output(&Spec {
        ipc: IpcNamespace::WithoutShm,
        ..host.script("none", "grep -c /dev/shm /proc/mounts")
    });
    assert_eq!(output, "0\n");
}

pub fn host_name_and_domain_name_are_set(host: &TestHost) {
    let spec = Spec {
        domainname: "example.org".into(),
        ..host.script("named", "cat /proc/sys/kernel/hostname /proc/sys/kernel/domainname")
    };

    assert_eq!(host.output(&spec).1, "box\nexample.org\n");
}

pub fn cgroup_namespace_can_be_configured(host: &TestHost) {
    let script = "cat /proc/self/cgroup";
    let outside = |id: &str, namespace| {
        let spec = Spec { cgroup_namespace: namespace, ..host.script(id, script) };
        let (_, output) = host.output(&spec);
        output.matches(&host.cgroup_parent()).count()
    };

    assert_eq!(outside("apart", CgroupNamespace::Private), 0);
    assert_ne!(outside("together", CgroupNamespace::Host), 0);
}

pub fn ulimits_and_oom_score_are_set(host: &TestHost) {
    let limit = |name: &str, soft, hard| Ulimit { name: name.into(), soft, hard };
    let ulimits = vec![
        limit("nofile", 123, 456),
        limit("core", 0, 0),
        limit("nproc", 1000, 1001),
        limit("rttime", 5, 6),
    ];
    let script = "umask; cat /proc/self/limits; cat /proc/self/oom_score_adj";
    let spec =
        Spec { ulimits, umask: Some(0o027), oom_score_adj: Some(321), ..host.script("limited", script) };
    let own_score = fs::read_to_string("/proc/self/oom_score_adj").unwrap();
    host.run(&Spec { oom_score_adj: Some(500), ..host.script("long", "sleep 1000") });

    let (_, output) = host.output(&spec);

    let row = |name: &str| {
        let line = output.lines().find(|line| line.starts_with(name)).unwrap();
        line[name.len()..].split_whitespace().take(2).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(row("Max open files"), "123 456");
    assert_eq!(row("Max core file size"), "0 0");
    assert_eq!(row("Max processes"), "1000 1001");
    assert_eq!(row("Max realtime timeout"), "5 6");
    assert!(output.starts_with("0027\n"), "{output}");
    assert!(output.ends_with("321\n"), "{output}");
    // The shim must not be killed before its container.
    let shim_score = fs::read_to_string(format!("/proc/{}/oom_score_adj", host.shim_of("long"))).unwrap();
    assert_eq!(shim_score, own_score);
}

pub fn swap_quota_and_weight_are_set_in_the_cgroup(host: &TestHost) {
    let resources = Resources {
        memory_bytes: Some(64 << 20),
        memory_swap_bytes: Some(96 << 20),
        memory_reservation_bytes: Some(32 << 20),
        memory_swappiness: Some(7),
        oom_kill_disable: true,
        cpu_quota_us: Some(20_000),
        cpu_period_us: Some(50_000),
        cpuset_mems: Some("0".into()),
        blkio_weight: Some(300),
        ..Resources::default()
    };
    host.run(&Spec { resources, ..host.script("limited", "sleep 1000") });

    let dirs = cgroups(&format!("{}/limited", host.cgroup_parent()));
    let read = |name: &str| {
        dirs.iter().find_map(|dir| fs::read_to_string(dir.join(name)).ok()).unwrap().trim().to_owned()
    };
    assert_eq!(read("memory.memsw.limit_in_bytes"), (96 << 20).to_string());
    // Recent kernels accept the soft limit of version 1 and ignore it, which the parent cgroup shows.
    let mut of_parent = dirs.iter().map(|dir| dir.with_file_name("memory.soft_limit_in_bytes"));
    let of_parent = of_parent.find(|file| file.exists()).unwrap();
    fs::write(&of_parent, (32 << 20).to_string()).unwrap();
    assert_eq!(read("memory.soft_limit_in_bytes"), fs::read_to_string(of_parent).unwrap().trim());
    assert_eq!(read("memory.swappiness"), "7");
    assert!(read("memory.oom_control").starts_with("oom_kill_disable 1"));
    assert_eq!((read("cpu.cfs_quota_us"), read("cpu.cfs_period_us")), ("20000".into(), "50000".into()));
    assert_eq!(read("cpuset.mems"), "0");
}

pub fn oom_killed_child_is_reported(host: &TestHost) {
    let resources = Resources { memory_bytes: Some(16 << 20), ..Resources::default() };
    let script = "dd if=/dev/zero of=/dev/null bs=200M count=1; echo went on; exit 3";

    let (exit, output) = host.output(&Spec { resources, ..host.script("parent", script) });

    assert!(exit.oom_killed && output.contains("went on"), "{exit:?} {output}");
    assert_eq!(exit.code, 3);
    assert!(!host.output(&host.script("modest", "true")).0.oom_killed);
}

pub fn soft_limit_for_open_files_is_moderate(host: &TestHost) {
    use nix::sys::resource::{Resource, getrlimit};
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();

    let (_, output) = host.output(&host.script("default", "ulimit -Sn; ulimit -Hn"));

    assert_eq!(output, format!("{}\n{hard}\n", hard.min(65_536)));
}

pub fn refused_ulimit_is_named(host: &TestHost) {
    let ulimits = vec![Ulimit { name: "nofile".into(), soft: 1, hard: u64::MAX }];

    let created =
        host.runtime.block_on(host.handle().create(&Spec { ulimits, ..host.script("greedy", "true") }));

    let error = created.unwrap_err().to_string();
    assert!(error.contains("set ulimit nofile=1:-1") && error.contains("hard limit"), "{error}");
}

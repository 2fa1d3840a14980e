//! System calls, devices and files that a container must not have access to, tried from inside.

use std::collections::BTreeMap;
use std::fs;

use container::{Device, Mount, MountKind, Seccomp, Spec};

use crate::host::{TestHost, host_libraries};

/// Returns a spec that runs this binary's probe with the libraries of the host.
fn probe(host: &TestHost, id: &str) -> Spec {
    let program = MountKind::bind(std::env::current_exe().unwrap());
    let mut mounts = host_libraries();
    mounts.push(Mount { target: "/probe".into(), kind: program, read_only: true });
    let mut spec = host.script(id, "");
    spec.args = ["/probe", "probe"].map(String::from).to_vec();
    Spec { mounts, ..spec }
}

/// Runs the probe and returns the result of each attempt.
fn run_probe(host: &TestHost, spec: &Spec) -> BTreeMap<String, String> {
    let (exit, output) = host.output(spec);
    assert_eq!(exit.code, 0, "{output}");
    let line =
        |line: &str| line.split_once(": ").map(|(name, outcome)| (name.to_owned(), outcome.to_owned()));
    output.lines().map(|text| line(text).unwrap_or_else(|| panic!("{text}"))).collect()
}

/// Attempts that need a capability of Docker's default set, which only root has.
const OF_ROOT: &[&str] = &["raw socket", "packet socket", "chroot", "chown"];

pub fn dangerous_system_calls_are_refused(host: &TestHost) {
    let root = run_probe(host, &probe(host, "root"));
    let user = run_probe(host, &Spec { user: "web".into(), ..probe(host, "user") });

    let expected = |name: &str| match name {
        "32-bit getpid" => "done",
        "call of a future kernel" => "ENOSYS",
        _ => "EPERM",
    };
    for (name, outcome) in &root {
        assert_eq!(
            outcome,
            if OF_ROOT.contains(&name.as_str()) { "done" } else { expected(name) },
            "{name} of root"
        );
    }
    for (name, outcome) in &user {
        assert_eq!(outcome, expected(name), "{name} of a user");
    }
}

pub fn privileged_container_may_use_all_system_calls(host: &TestHost) {
    let results = run_probe(host, &Spec { privileged: true, ..probe(host, "king") });

    for name in ["keyctl", "mount", "unshare", "fsopen", "packet socket"] {
        assert_eq!(results[name], "done", "{name}: {results:?}");
    }
    // These fail because of their invalid arguments, not because of missing privileges.
    for name in ["bpf", "kexec_load", "delete_module"] {
        assert_ne!(results[name], "EPERM", "{name}: {results:?}");
    }
}

pub fn custom_seccomp_profile_is_applied(host: &TestHost) {
    let profile = r#"{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[
        {"names":["keyctl","unshare"],"action":"SCMP_ACT_ERRNO","errnoRet":22},
        {"names":["socket"],"action":"SCMP_ACT_ERRNO","errnoRet":95,"args":[{"index":0,"value":17,"op":"SCMP_CMP_EQ"}]},
        {"names":["chroot"],"action":"SCMP_ACT_ERRNO","excludes":{"caps":["CAP_SYS_CHROOT"]}}]}"#;
    let seccomp = Seccomp::Profile(profile.into());

    let results = run_probe(host, &Spec { seccomp: seccomp.clone(), ..probe(host, "own") });
    let spec = Spec {
        seccomp,
        capabilities_drop: vec!["SYS_CHROOT".into()],
        no_new_privileges: true,
        ..probe(host, "less")
    };
    let restricted = run_probe(host, &spec);

    assert_eq!((results["keyctl"].as_str(), results["packet socket"].as_str()), ("EINVAL", "EOPNOTSUPP"));
    assert_eq!(
        (results["raw socket"].as_str(), results["chroot"].as_str(), restricted["chroot"].as_str()),
        ("done", "done", "EPERM")
    );
}

pub fn container_does_not_see_the_host(host: &TestHost) {
    let script = "ls /proc | grep -E '^[0-9]+$' | busybox wc -l; cat /proc/1/cmdline | busybox tr '\\0' ' '; echo; \
        busybox find /dev -type c -o -type b | busybox sort | busybox tr '\\n' ' '; echo; \
        cat /proc/self/mountinfo; ls /proc/1/root/work 2>&1";

    let (_, output) = host.output(&host.script("blind", script));

    let lines: Vec<&str> = output.lines().collect();
    assert!(lines[0].parse::<u32>().unwrap() < 8, "{output}");
    assert!(lines[1].starts_with("sh -c"), "{output}");
    let devices = ["full", "null", "random", "tty", "urandom", "zero"].map(|name| format!("/dev/{name}"));
    let (ptmx, found): (Vec<&str>, Vec<&str>) =
        lines[2].split_whitespace().partition(|path| path.contains("pts") || path.contains("ptmx"));
    assert_eq!(found, devices, "{ptmx:?}");
    let dir = host.dir.path().to_str().unwrap();
    assert!(!output.contains(&format!("{dir}/volume")) && output.contains("No such file"), "{output}");
}

pub fn container_cannot_write_outside_its_layer(host: &TestHost) {
    let script = "for f in /proc/sysrq-trigger /proc/sys/kernel/core_pattern /proc/irq/default_smp_affinity \
        /sys/kernel/uevent_helper /sys/power/state /proc/self/attr/exec /proc/sys/vm/drop_caches; do \
        test -e $f && (echo 1 > $f) 2>/dev/null && echo written $f; done; \
        for d in /sys /proc /sys/fs/cgroup /proc/sys; do touch $d/x 2>/dev/null && echo written $d; done; echo mine > /mine; cat /mine";
    let before = fs::read_dir(host.layer()).unwrap().count();

    let (_, output) = host.output(&host.script("tidy", script));

    assert_eq!(output, "mine\n");
    assert_eq!(fs::read_dir(host.layer()).unwrap().count(), before);
}

pub fn masked_and_read_only_paths_can_be_configured(host: &TestHost) {
    let script = "busybox wc -c < /proc/interrupts; echo x > /proc/sys/kernel/domainname && echo written; cat /etc/passwd | busybox wc -l; touch /tmp/x";
    let unmasked =
        Spec { masked_paths: Some(vec![]), read_only_paths: Some(vec![]), ..host.script("shown", script) };
    let (_, output) = host.output(&unmasked);
    assert!(!output.starts_with("0\n") && output.contains("written"), "{output}");

    let masked = Spec {
        masked_paths: Some(vec!["/etc/passwd".into()]),
        read_only_paths: Some(vec!["/tmp".into()]),
        ..host.script("hidden", script)
    };
    let (_, output) = host.output(&masked);
    assert!(output.contains("\n0\n") && output.contains("touch: /tmp/x: Read-only file system"), "{output}");
}

pub fn only_requested_devices_are_available(host: &TestHost) {
    let device = |host: &str, target: &str, permissions: &str| Device {
        host: host.into(),
        target: target.into(),
        permissions: permissions.into(),
    };
    // A device that containers do not have by default, and one outside `/dev`.
    let devices = vec![device("/dev/fuse", "/dev/files", "r"), device("/dev/zero", "/srv/empty", "")];
    let script = "cd /dev; test -c files && echo there; (busybox dd if=files bs=1 count=0 2>/dev/null) && echo read; \
        (echo x > files) 2>&1; head -c 3 /srv/empty | busybox wc -c; \
        busybox mknod /tmp/mem c 1 1; (head -c 1 /tmp/mem) 2>&1; test -e fuse || echo no fuse";
    let spec = Spec { devices, ..host.script("with", script) };

    let (_, output) = host.output(&spec);

    assert!(output.starts_with("there\nread\n"), "{output}");
    assert!(output.contains("can't create files: Operation not permitted"), "{output}");
    assert!(output.contains("3\n") && output.contains("/tmp/mem: Operation not permitted"), "{output}");
    assert!(output.ends_with("no fuse\n"), "{output}");

    let rules = vec!["c 10:229 r".to_owned()];
    let script =
        "busybox mknod /tmp/own c 10 229 && busybox dd if=/tmp/own bs=1 count=0 2>/dev/null && echo open";
    let ruled = Spec { device_rules: rules, ..host.script("ruled", script) };
    assert_eq!(host.output(&ruled).1, "open\n");

    let missing =
        Spec { devices: vec![device("/dev/nothing", "/dev/x", "")], ..host.script("missing", "true") };
    let error = host.runtime.block_on(host.handle().create(&missing)).unwrap_err().to_string();
    assert!(error.contains("custom device \"/dev/nothing\": no such file or directory"), "{error}");
}

pub fn invalid_settings_are_refused_before_anything_is_created(host: &TestHost) {
    let sysctls = [("kernel.panic".to_owned(), "1".to_owned())].into();
    let cases = [
        (Spec { sysctls, ..host.script("no", "true") }, "not in a separate kernel namespace"),
        (Spec { seccomp: Seccomp::Profile("{}".into()), ..host.script("no", "true") }, "seccomp profile"),
        (Spec { device_rules: vec!["x".into()], ..host.script("no", "true") }, "device cgroup rule"),
    ];
    for (spec, expected) in cases {
        let error = host.runtime.block_on(host.handle().create(&spec)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        host.assert_clean();
    }
}

use std::sync::Arc;

use container_config::{SeccompProfile, mounts};
use engine_json::container::{HostConfig, LogConfig};

use super::*;

const EVERYTHING: &str = r#"{
    "ContainerSpec": {
        "Image": "alpine", "Labels": {"drover.privileged": "true", "drover.devices": "/dev/fuse,/dev/a:/dev/b:r"},
        "Command": ["sh", "-c"], "Args": ["a"], "Hostname": "h", "Env": ["A=1"], "Dir": "/w", "User": "1000:1000",
        "Groups": ["20"], "Init": true, "StopSignal": "SIGINT", "TTY": true, "ReadOnly": true,
        "Privileges": {
            "Seccomp": {"Mode": "custom", "Profile": "e30="}, "AppArmor": {"Mode": "disabled"}, "NoNewPrivileges": true
        },
        "Mounts": [
            {"Type": "volume", "Source": "v", "Target": "/v/", "VolumeOptions": {"NoCopy": true, "Labels": {"x": "y"},
                "Subpath": "a", "DriverConfig": {"Name": "local", "Options": {"o": "1"}}}},
            {"Type": "volume", "Target": "/anonymous"},
            {"Type": "bind", "Source": "/tmp/", "Target": "/b", "ReadOnly": true, "BindOptions": {
                "Propagation": "rshared", "ReadOnlyNonRecursive": true, "CreateMountpoint": true}},
            {"Type": "image", "Source": "busybox", "Target": "/i", "ImageOptions": {"Subpath": "bin"}},
            {"Type": "tmpfs", "Target": "/t", "TmpfsOptions": {"SizeBytes": 4096, "Mode": 960, "Options": [["uid", "1"]]}}
        ],
        "Healthcheck": {"Test": ["CMD", "true"], "Interval": 3000000000, "Retries": 3},
        "Hosts": ["192.0.2.1 a b", "2001:db8::1 c", "host-gateway d"],
        "DNSConfig": {"Nameservers": ["192.0.2.2"], "Search": ["x.y"], "Options": ["edns0"]},
        "Sysctls": {"net.core.somaxconn": "5"}, "CapabilityAdd": ["CAP_NET_ADMIN"], "CapabilityDrop": ["CAP_CHOWN"],
        "Ulimits": [{"Name": "nofile", "Hard": -1, "Soft": 10}], "OomScoreAdj": 5
    },
    "Resources": {
        "Limits": {"NanoCPUs": 500000000, "MemoryBytes": 67108864, "Pids": 10}, "Reservations": {"MemoryBytes": 33554432}
    },
    "LogDriver": {"Name": "json-file", "Options": {"max-size": "1m"}}
}"#;
const UNCONFINED: &str = r#"{
    "ContainerSpec": {"Image": "alpine", "Init": false, "Privileges": {"Seccomp": {"Mode": "unconfined"}}},
    "LogDriver": {"Name": "none"}, "Networks": [{"Target": "host"}]
}"#;

fn parse_assignment(task: &str) -> TaskAssignment {
    let view = testkit::notation::parse("web : 1→a assigned to-ready");
    let known = view.tasks().next().unwrap().clone();
    let mut spec = view.template(known.template_id()).unwrap().clone();
    let written: engine_json::TaskSpec = engine_json::decode(task.as_bytes()).unwrap();
    Arc::make_mut(&mut spec).task = written.try_into().unwrap();
    TaskAssignment { task: known, spec, networks: Vec::new(), secrets: Vec::new(), log_index: 1 }
}

fn host() -> HostProperties {
    HostProperties {
        hostname: "a".into(),
        cpus: 1,
        memory_bytes: 0,
        swap_limit: false,
        kernel: String::new(),
        operating_system: String::new(),
        labels: BTreeMap::new(),
        generic_resources: Vec::new(),
        ports: model::DaemonPorts::default(),
    }
}

/// Adds the effective limit of memory plus swap, which inspect shows for a task that sets none.
fn with_default_swap(mut settings: HostSettings) -> HostSettings {
    let limits = &mut settings.resources;
    assert_eq!(limits.memory_swap_bytes, None);
    limits.memory_swap_bytes = limits.memory_bytes.and_then(|bytes| i64::try_from(2 * bytes).ok());
    settings
}

#[test]
fn inspect_shows_the_settings_of_the_container() {
    for task in [EVERYTHING, UNCONFINED, r#"{"ContainerSpec": {"Image": "alpine"}}"#] {
        let assignment = parse_assignment(task);
        let settings = settings(&assignment, &DaemonDefaults::default()).unwrap();
        let config = config(&assignment, &host(), NodeId::from_bits(1));

        let shown: HostConfig = inspect::host_config(&assignment, &settings);

        assert_eq!(HostSettings::parse(&shown).unwrap(), with_default_swap(settings), "{task}");
        let own = mounts::resolve_for_task(&config, mounts(&assignment).unwrap()).unwrap();
        assert_eq!(mounts::resolve(&config, &shown, &[]).unwrap(), own, "{task}");
    }
}

#[test]
fn invalid_settings_are_refused_with_dockers_error_messages() {
    let refused = |container: &str| {
        let assignment =
            parse_assignment(&format!(r#"{{"ContainerSpec": {{"Image": "alpine", {container}}}}}"#));
        let settings = settings(&assignment, &DaemonDefaults::default()).map(drop);
        settings.and_then(|()| mounts(&assignment).map(drop)).unwrap_err().message().to_owned()
    };

    assert_eq!(
        refused(r#""OomScoreAdj": 1001"#),
        "Invalid value 1001, range for oom score adj is [-1000, 1000]"
    );
    assert_eq!(refused(r#""Hosts": ["x a"]"#), "invalid IP address in add-host: \"x\"");
    assert_eq!(
        refused(
            r#""Mounts": [{"Type": "volume", "Source": "v", "Target": "/v", "VolumeOptions": {"Subpath": "../x"}}]"#
        ),
        "invalid mount config for type \"volume\": subpath must be a relative path within the volume"
    );
}

#[test]
fn tasks_get_the_defaults_of_the_daemon_that_inspect_shows() {
    let limit = |name: &str| engine_json::Ulimit { name: name.into(), soft: 1, hard: -1 };
    let defaults = DaemonDefaults {
        log: LogConfig {
            kind: "gelf".into(),
            config: [("gelf-address".into(), "udp://127.0.0.1:1".into())].into(),
        },
        ulimits: vec![limit("nofile"), limit("nproc")],
        shm_bytes: Some(4096),
        init: true,
        docker_paths: None,
        no_new_privileges: true,
        seccomp_profile: Some(SeccompProfile { name: "a".into(), text: "{ }".into() }),
    };
    for (task, driver) in [
        (EVERYTHING, "json-file"),
        (UNCONFINED, "none"),
        (r#"{"ContainerSpec": {"Image": "a", "Labels": {"drover.privileged": "true"}}}"#, "gelf"),
        // The driver needs the address that only the daemon has.
        (r#"{"ContainerSpec": {"Image": "a"}, "LogDriver": {"Name": "gelf"}}"#, "gelf"),
    ] {
        let assignment = parse_assignment(task);
        let settings = settings(&assignment, &defaults).unwrap();

        let shown = defaults.apply(inspect::host_config(&assignment, &settings));

        assert_eq!(shown.log_config.kind, driver);
        let expected = with_default_swap(defaults.apply_to_task(settings));
        assert_eq!(HostSettings::parse(&shown).unwrap(), expected, "{task}");
    }
}

#[test]
fn init_of_the_daemon_applies_to_a_task_without_being_shown() {
    let defaults = DaemonDefaults { init: true, ..DaemonDefaults::default() };
    for (task, expected) in [
        (r#"{"ContainerSpec": {"Image": "a"}}"#, (None, true)),
        (EVERYTHING, (Some(true), true)),
        (UNCONFINED, (Some(false), false)),
    ] {
        let assignment = parse_assignment(task);
        let settings = settings(&assignment, &defaults).unwrap();

        let shown = inspect::with_defaults(inspect::host_config(&assignment, &settings), &defaults);

        assert_eq!((shown.init, settings.init), expected, "{task}");
    }
}

#[test]
fn volume_whose_name_fits_two_stacks_gets_the_label_of_its_own() {
    for (stack, source, is_labelled) in
        [("a_b", "a_b_c", true), ("a_b", "shared", false), ("a", "a_c", false)]
    {
        let mount = format!(r#"{{"Type": "volume", "Source": "{source}", "Target": "/v"}}"#);
        let mut assignment =
            parse_assignment(&format!(r#"{{"ContainerSpec": {{"Image": "a", "Mounts": [{mount}]}}}}"#));
        let labels = model::Labels::from([(model::STACK_LABEL.to_owned(), stack.to_owned())]);
        Arc::make_mut(&mut assignment.spec).service_labels = labels.into();

        let mount = super::mounts(&assignment).unwrap().remove(0);

        let MountSource::Volume { create_options, .. } = mount.source else { panic!("no volume") };
        assert_eq!(create_options.labels.contains_key(model::STACK_LABEL), is_labelled, "{source}");
    }
}

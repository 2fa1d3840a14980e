//! The keys of a service.

use super::deploy::{DEPLOY, GPU};
use super::{
    Key, Table, ValueSyntax, extension, ignored, inapplicable, short_syntax, supported, table, unsupported,
};

const LIMITS: &str = "services are limited by `deploy.resources`";
const WINDOWS: &str = "it is for Windows";
const ADDRESSES: &str = "tasks get free addresses of the network's subnet: reach a service by its name";

pub(super) static SERVICE: Table = table(SERVICE_KEYS);
const SERVICE_KEYS: &[Key] = &[
    supported("image", ValueSyntax::Scalar, "nginx:1.27", "the image"),
    supported(
        "build",
        ValueSyntax::Mapping(&super::build::BUILD),
        "./web",
        "how a deployment [builds the image](#building-images)",
    ),
    supported(
        "pull_policy",
        ValueSyntax::Scalar,
        "build",
        "whether a service with `build` and `image` is [built](#building-images)",
    ),
    supported(
        "container_name",
        ValueSyntax::Scalar,
        "shop-db",
        "an alias on all networks of the service; containers are named after their service and slot",
    ),
    supported("command", ValueSyntax::Command, "[serve, --all]", "overrides the command of the image"),
    supported("entrypoint", ValueSyntax::Command, "/start.sh", "overrides the entry point of the image"),
    supported(
        "environment",
        ValueSyntax::KeyValues,
        "{LEVEL: debug}",
        "environment variables; one without a value takes its value from the environment of the command line",
    ),
    supported(
        "env_file",
        ValueSyntax::MappingList(&ENV_FILE),
        "app.env",
        "files of environment variables, which `environment` overrides",
    ),
    supported("labels", ValueSyntax::KeyValues, "[tier=web]", "labels of the containers"),
    supported("label_file", ValueSyntax::Paths, "app.labels", "files of labels, which `labels` overrides"),
    supported("deploy", ValueSyntax::Mapping(&DEPLOY), "", "replicas, placement, resources and updates"),
    supported(
        "depends_on",
        ValueSyntax::NamedMappings(&DEPENDENCY),
        "[db]",
        "services that must be ready before a start or update; `stack rm` removes them after this one",
    ),
    supported(
        "healthcheck",
        ValueSyntax::Mapping(&HEALTHCHECK),
        "",
        "the health check; only healthy containers receive traffic",
    ),
    supported(
        "ports",
        ValueSyntax::MappingList(&PORT),
        "[\"8080:80\"]",
        "published ports, on every node unless `mode` is `host`",
    ),
    extension(
        "routes",
        ValueSyntax::MappingList(&super::route::ROUTE),
        "[\"https://shop.example.com\"]",
        "URLs that every node serves ([routes](../traffic/routes.md))",
    ),
    supported(
        "expose",
        ValueSyntax::Scalars,
        "[80]",
        "has no effect: services on a network reach each other on all ports",
    ),
    supported(
        "networks",
        ValueSyntax::NamedMappings(&ATTACHMENT),
        "[back]",
        "networks to join; by default, `default` of the stack",
    ),
    supported(
        "network_mode",
        ValueSyntax::Scalar,
        "host",
        "`host` for the network of the node, `none` for no network; others are rejected",
    ),
    supported(
        "volumes",
        ValueSyntax::MappingList(&MOUNT),
        "[\"site:/data:ro\"]",
        "mounts: volumes, [files of the project](#files-of-the-project) and host paths",
    ),
    supported(
        "volumes_from",
        ValueSyntax::Scalars,
        "[user]",
        "the named volumes and paths of these services, with an optional `:ro`",
    ),
    supported("tmpfs", ValueSyntax::Scalars, "/run:size=1m", "tmpfs mounts"),
    supported(
        "secrets",
        ValueSyntax::MappingList(&FILE_REFERENCE),
        "[key]",
        "secrets, mounted as files in `/run/secrets`",
    ),
    supported("configs", ValueSyntax::MappingList(&FILE_REFERENCE), "[site]", "configs, mounted as files"),
    supported(
        "profiles",
        ValueSyntax::Scalars,
        "[debug]",
        "deploys the service only if one of these is enabled, with `--profile` or `COMPOSE_PROFILES`",
    ),
    supported(
        "extends",
        ValueSyntax::Mapping(&EXTENDS),
        "{file: base.yaml, service: base}",
        "a service of this or another file whose definition is inherited",
    ),
    supported(
        "restart",
        ValueSyntax::Scalar,
        "on-failure:3",
        "the restart policy, unless `deploy.restart_policy` is set",
    ),
    supported("triggers", ValueSyntax::Mapping(&TRIGGERS), "", "when a job runs; a deployment starts no run"),
    supported("scale", ValueSyntax::Number, "3", "`deploy.replicas`"),
    supported("hostname", ValueSyntax::Scalar, "\"web-{{.Task.Slot}}\"", "the hostname of the container"),
    ignored("domainname", "write the whole name as `hostname`"),
    supported("extra_hosts", ValueSyntax::Hosts, "[\"mail:10.1.2.3\"]", "lines of `/etc/hosts`"),
    supported("dns", ValueSyntax::Scalars, "10.1.1.1", "DNS servers for names outside of the cluster"),
    supported("dns_opt", ValueSyntax::Scalars, "[\"timeout:1\"]", "DNS options"),
    supported("dns_search", ValueSyntax::Scalars, "example.com", "DNS search domains"),
    supported("user", ValueSyntax::Scalar, "\"1000:1000\"", "the user, and optionally the group"),
    supported("group_add", ValueSyntax::Scalars, "[audio]", "supplementary groups"),
    supported("working_dir", ValueSyntax::Scalar, "/srv", "the working directory"),
    supported("umask", ValueSyntax::FileMode, "0027", "the umask of the processes"),
    supported("tty", ValueSyntax::Boolean, "true", "allocates a pseudo-TTY"),
    supported("stdin_open", ValueSyntax::Boolean, "true", "keeps standard input open"),
    supported("init", ValueSyntax::Boolean, "true", "runs an init that forwards signals and reaps processes"),
    supported("read_only", ValueSyntax::Boolean, "true", "mounts the root file system read-only"),
    supported("stop_signal", ValueSyntax::Scalar, "SIGINT", "the signal that stops a container"),
    supported(
        "stop_grace_period",
        ValueSyntax::Scalar,
        "1m30s",
        "the time to stop before a container is killed",
    ),
    supported("logging", ValueSyntax::Mapping(&LOGGING), "", "the logging driver and its options"),
    supported("cap_add", ValueSyntax::Scalars, "[NET_ADMIN]", "capabilities to add"),
    supported("cap_drop", ValueSyntax::Scalars, "[ALL]", "capabilities to drop"),
    supported("sysctls", ValueSyntax::KeyValues, "{net.core.somaxconn: 1024}", "sysctls"),
    supported(
        "ulimits",
        ValueSyntax::NamedMappings(&ULIMIT),
        "{nofile: 1024}",
        "resource limits of processes",
    ),
    supported("oom_score_adj", ValueSyntax::Number, "-100", "the OOM score adjustment"),
    supported(
        "security_opt",
        ValueSyntax::Scalars,
        "[\"no-new-privileges:true\"]",
        "`no-new-privileges`, `seccomp=unconfined`, `apparmor=unconfined` or `docker-default`, `label=disable`; others are rejected",
    ),
    supported("shm_size", ValueSyntax::Scalar, "128m", "the size of `/dev/shm`"),
    supported(
        "platform",
        ValueSyntax::Scalar,
        "linux/amd64",
        "runs the service only on nodes of this platform",
    ),
    supported("cpus", ValueSyntax::Scalar, "0.5", "`deploy.resources.limits.cpus`"),
    supported("mem_limit", ValueSyntax::Scalar, "64m", "`deploy.resources.limits.memory`"),
    supported("mem_reservation", ValueSyntax::Scalar, "32m", "`deploy.resources.reservations.memory`"),
    supported("mem_swappiness", ValueSyntax::Number, "10", "from 0 to 100; has no effect with cgroup v2"),
    supported(
        "memswap_limit",
        ValueSyntax::Scalar,
        "-1",
        "the limit of memory and swap together; -1 is unlimited",
    ),
    supported("pids_limit", ValueSyntax::Number, "100", "`deploy.resources.limits.pids`"),
    supported(
        "gpus",
        ValueSyntax::MappingList(&GPU),
        "2",
        "`all`, or a list of [requests](#gpus-and-other-devices)",
    ),
    supported(
        "devices",
        ValueSyntax::MappingList(&DEVICE),
        "[/dev/fuse]",
        "devices of the node, by path or by CDI name",
    ),
    supported("privileged", ValueSyntax::Boolean, "true", "extended privileges"),
    supported(
        "links",
        ValueSyntax::Scalars,
        "[\"db:database\"]",
        "`SERVICE:ALIAS` adds an alias to that service, on the networks that both share",
    ),
    ignored("annotations", "containers have labels only"),
    inapplicable("attach", "it is for `docker compose up`"),
    ignored("blkio_config", LIMITS),
    ignored("cgroup", "the daemon's `default-cgroupns-mode` applies"),
    ignored("cgroupns_mode", "the daemon's `default-cgroupns-mode` applies"),
    ignored("cgroup_parent", "the daemon's `cgroup-parent` applies"),
    ignored("cpu_count", WINDOWS),
    ignored("cpu_percent", WINDOWS),
    ignored("cpu_period", LIMITS),
    ignored("cpu_quota", LIMITS),
    ignored("cpu_rt_period", LIMITS),
    ignored("cpu_rt_runtime", LIMITS),
    ignored("cpu_shares", LIMITS),
    ignored("cpuset", LIMITS),
    ignored("credential_spec", WINDOWS),
    inapplicable("develop", "it is for `docker compose watch`"),
    ignored("device_cgroup_rules", "`devices` adds the necessary rules"),
    ignored("external_links", "join the network of the other service: its name resolves there"),
    ignored("ipc", "each container has an IPC namespace of its own"),
    ignored("isolation", WINDOWS),
    ignored("mac_address", "addresses are assigned automatically"),
    ignored("oom_kill_disable", "without it a container could stop its whole node"),
    ignored("pid", "each container has a PID namespace of its own"),
    ignored("pull_refresh_after", "a tag is resolved again with every `stack deploy`"),
    ignored("runtime", "there is one runtime, and `nvidia` adds no GPU: for that, write `gpus: all`"),
    ignored("storage_opt", "the storage driver has no options"),
    ignored("userns_mode", "containers share the user namespace of their node"),
    ignored("uts", "each container has a host name of its own"),
    unsupported("models", "language models are not supported"),
    unsupported("post_start", "there is no hook when a container starts: use an entry point script"),
    unsupported(
        "pre_start",
        "there are no init containers: make it a service, and wait for `service_completed_successfully` with `depends_on`",
    ),
    unsupported("pre_stop", "there is no hook before a container stops: handle `stop_signal` in the program"),
    unsupported("provider", "only services that run containers are supported"),
    unsupported("use_api_socket", "mount the daemon's socket with `volumes`"),
];

static DEPENDENCY: Table = table(DEPENDENCY_KEYS);
const DEPENDENCY_KEYS: &[Key] = &[
    supported(
        "condition",
        ValueSyntax::Scalar,
        "service_healthy",
        "`service_started`, `service_healthy` or `service_completed_successfully`",
    ),
    supported("required", ValueSyntax::Boolean, "false", "if `false`, a missing service causes no warning"),
    inapplicable("restart", "a service keeps running while its dependencies are updated"),
];

static TRIGGERS: Table = table(TRIGGERS_KEYS);
const TRIGGERS_KEYS: &[Key] = &[
    supported("manual", ValueSyntax::Boolean, "true", "`false` refuses `drover service run`"),
    supported(
        "schedule",
        ValueSyntax::MappingList(&SCHEDULE),
        "[\"0 3 * * *\"]",
        "schedules, which may differ only in `cron`",
    ),
];

static SCHEDULE: Table = Table { keys: SCHEDULE_KEYS, parse_short: Some(short_syntax::cron), identity: &[] };
const SCHEDULE_KEYS: &[Key] = &[
    supported("cron", ValueSyntax::Scalar, "\"0 3 * * *\"", "the [expression](schedules.md#expressions)"),
    supported("timezone", ValueSyntax::Scalar, "Europe/Berlin", "by default UTC, whatever the nodes have"),
    supported(
        "concurrency",
        ValueSyntax::Scalar,
        "queue",
        "`forbid` skips a run that is due during another one, `queue` delays it",
    ),
    supported(
        "missed_fires",
        ValueSyntax::Scalar,
        "skip",
        "`one` makes up the latest run after an outage, `skip` none",
    ),
];

static ENV_FILE: Table = Table { keys: ENV_FILE_KEYS, parse_short: Some(short_syntax::path), identity: &[] };
const ENV_FILE_KEYS: &[Key] = &[
    supported("path", ValueSyntax::Path, "app.env", "the file"),
    supported("required", ValueSyntax::Boolean, "false", "if `false`, the file may be missing"),
    supported("format", ValueSyntax::Scalar, "raw", "`raw` disables quotes and variables"),
];

static HEALTHCHECK: Table = table(HEALTHCHECK_KEYS);
const HEALTHCHECK_KEYS: &[Key] = &[
    supported("test", ValueSyntax::Test, "[CMD, check]", "the command"),
    supported("interval", ValueSyntax::Scalar, "10s", "the time between two checks"),
    supported("timeout", ValueSyntax::Scalar, "3s", "the maximum duration of a check"),
    supported("retries", ValueSyntax::Number, "5", "consecutive failures until the container is unhealthy"),
    supported(
        "start_period",
        ValueSyntax::Scalar,
        "1m",
        "the time after the start in which failures do not count",
    ),
    supported(
        "start_interval",
        ValueSyntax::Scalar,
        "1s",
        "the time between two checks during the start period",
    ),
    supported("disable", ValueSyntax::Boolean, "true", "disables health checks, including that of the image"),
];

static PORT: Table = Table {
    keys: PORT_KEYS,
    parse_short: Some(short_syntax::ports),
    identity: &["target", "published", "protocol", "host_ip"],
};
const PORT_KEYS: &[Key] = &[
    supported("target", ValueSyntax::Number, "80", "the container port, or a range such as `8500-8510`"),
    supported(
        "published",
        ValueSyntax::Number,
        "\"8080\"",
        "the published port or range; by default, a free one from 30000 on",
    ),
    supported("protocol", ValueSyntax::Scalar, "udp", "`tcp` or `udp`"),
    supported(
        "mode",
        ValueSyntax::Scalar,
        "host",
        "`ingress` publishes on every node, `host` on nodes with a task",
    ),
    supported(
        "app_protocol",
        ValueSyntax::Scalar,
        "http",
        "`http` balances requests individually; others are treated as `tcp`",
    ),
    supported("name", ValueSyntax::Scalar, "web", "the name in SRV records"),
    supported(
        "host_ip",
        ValueSyntax::Scalar,
        "127.0.0.1",
        "the [address](../traffic/networks.md#host-addresses) on which the port is open; by default, all",
    ),
];

static ATTACHMENT: Table = table(ATTACHMENT_KEYS);
const ATTACHMENT_KEYS: &[Key] = &[
    supported("aliases", ValueSyntax::Scalars, "[www]", "additional DNS names on that network"),
    supported(
        "use_service_name_alias",
        ValueSyntax::Boolean,
        "false",
        "`false` omits the key of the service from these names",
    ),
    supported("driver_opts", ValueSyntax::KeyValues, "{a: b}", "options of the network driver"),
    supported(
        "ipv4_address",
        ValueSyntax::Scalar,
        "172.22.1.254",
        "the [virtual IP](../traffic/networks.md#fixed-addresses) of the service on an overlay",
    ),
    ignored("ipv6_address", ADDRESSES),
    ignored("link_local_ips", ADDRESSES),
    ignored("mac_address", ADDRESSES),
    ignored("interface_name", "interfaces are called `eth0` and so on"),
    ignored("priority", "the order of networks has no meaning"),
    ignored("gw_priority", "the default route does not use an overlay network"),
];

static MOUNT: Table =
    Table { keys: MOUNT_KEYS, parse_short: Some(short_syntax::mount), identity: &["target"] };
const MOUNT_KEYS: &[Key] = &[
    supported("type", ValueSyntax::Scalar, "tmpfs", "`volume`, `bind`, `tmpfs` or `image`"),
    supported("source", ValueSyntax::PathOrName, "site", "a volume of this file, a host path, or an image"),
    supported("target", ValueSyntax::Scalar, "/data", "the path in the container"),
    supported("read_only", ValueSyntax::Boolean, "true", "mounts it read-only"),
    supported("consistency", ValueSyntax::Scalar, "cached", "ignored on Linux"),
    supported("bind", ValueSyntax::Mapping(&BIND), "", "options of a bind mount"),
    supported("volume", ValueSyntax::Mapping(&VOLUME), "", "options of a volume"),
    supported("tmpfs", ValueSyntax::Mapping(&TMPFS), "", "options of a tmpfs"),
    supported("image", ValueSyntax::Mapping(&IMAGE), "", "options of an image"),
];

static BIND: Table = table(BIND_KEYS);
const BIND_KEYS: &[Key] = &[
    supported("propagation", ValueSyntax::Scalar, "rslave", "the mount propagation"),
    supported("create_host_path", ValueSyntax::Boolean, "true", "creates a missing host path"),
    supported(
        "recursive",
        ValueSyntax::Scalar,
        "disabled",
        "`enabled`, `disabled`, `writable` or `readonly`: how submounts are mounted",
    ),
    supported(
        crate::project_mounts::UPLOAD_KEY,
        ValueSyntax::Boolean,
        "true",
        "`true` sends the [files of the project](#files-of-the-project) to the cluster; `false` mounts the path of the node",
    ),
    inapplicable("selinux", "files are not relabeled"),
];

static VOLUME: Table = table(VOLUME_KEYS);
const VOLUME_KEYS: &[Key] = &[
    supported("nocopy", ValueSyntax::Boolean, "true", "does not copy files of the image into a new volume"),
    supported("subpath", ValueSyntax::Scalar, "a/b", "a path within it"),
    supported("labels", ValueSyntax::KeyValues, "{a: b}", "labels of a new volume"),
];

static TMPFS: Table = table(TMPFS_KEYS);
const TMPFS_KEYS: &[Key] = &[
    supported("size", ValueSyntax::Scalar, "64m", "the size"),
    supported("mode", ValueSyntax::FileMode, "0700", "the mode of its root directory"),
];

static IMAGE: Table = table(IMAGE_KEYS);
const IMAGE_KEYS: &[Key] = &[supported("subpath", ValueSyntax::Scalar, "etc", "a path within it")];

static FILE_REFERENCE: Table = Table {
    keys: FILE_REFERENCE_KEYS,
    parse_short: Some(short_syntax::file_reference),
    identity: &["target"],
};
const FILE_REFERENCE_KEYS: &[Key] = &[
    supported("source", ValueSyntax::Scalar, "key", "the name in this file"),
    supported("target", ValueSyntax::Scalar, "app.key", "the name or path of the file"),
    supported(
        "uid",
        ValueSyntax::Scalar,
        "\"1000\"",
        "the owner; by default root or, with a private `mode`, the user of the service",
    ),
    supported("gid", ValueSyntax::Scalar, "\"1000\"", "the group"),
    supported("mode", ValueSyntax::FileMode, "0400", "the file mode"),
];

static EXTENDS: Table =
    Table { keys: EXTENDS_KEYS, parse_short: Some(short_syntax::extended), identity: &[] };
const EXTENDS_KEYS: &[Key] = &[
    supported("service", ValueSyntax::Scalar, "base", "the name"),
    supported("file", ValueSyntax::Path, "base.yaml", "the file"),
];

static LOGGING: Table = table(LOGGING_KEYS);
const LOGGING_KEYS: &[Key] = &[
    supported(
        "driver",
        ValueSyntax::Scalar,
        "json-file",
        "`json-file`, `local`, `syslog`, `journald`, `fluentd`, `gelf` or `none`",
    ),
    supported("options", ValueSyntax::KeyValues, "{max-size: 1m}", "such as `max-size` and `max-file`"),
];

pub(super) static ULIMIT: Table =
    Table { keys: ULIMIT_KEYS, parse_short: Some(short_syntax::ulimit), identity: &[] };
const ULIMIT_KEYS: &[Key] = &[
    supported("soft", ValueSyntax::Number, "1024", "the soft limit; by default, the hard one"),
    supported("hard", ValueSyntax::Number, "2048", "the hard limit; by default, the soft one"),
];

static DEVICE: Table =
    Table { keys: DEVICE_KEYS, parse_short: Some(short_syntax::device), identity: &["target"] };
const DEVICE_KEYS: &[Key] = &[
    supported(
        "source",
        ValueSyntax::Scalar,
        "/dev/fuse",
        "the path on the node, or a CDI name such as `nvidia.com/gpu=0`",
    ),
    supported("target", ValueSyntax::Scalar, "/dev/other", "the path in the container"),
    supported("permissions", ValueSyntax::Scalar, "r", "a combination of `r`, `w` and `m`"),
];

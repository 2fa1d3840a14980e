//! The keys of `deploy`.

use super::{Key, Table, ValueSyntax, extension, ignored, short_syntax, supported, table};

pub(super) static DEPLOY: Table = table(DEPLOY_KEYS);
const DEPLOY_KEYS: &[Key] = &[
    supported(
        "mode",
        ValueSyntax::Scalar,
        "global",
        "`replicated`, `global`, `replicated-job` or `global-job`",
    ),
    supported(
        "replicas",
        ValueSyntax::Number,
        "3",
        "the number of tasks; by default, that of the last `service scale`",
    ),
    supported(
        "endpoint_mode",
        ValueSyntax::Scalar,
        "dnsrr",
        "`vip` for a virtual IP, `dnsrr` for the addresses of all tasks",
    ),
    supported("labels", ValueSyntax::KeyValues, "{a: b}", "labels of the service"),
    extension(
        "backup",
        ValueSyntax::Mapping(&super::backup::OF_SERVICE),
        "false",
        "the backup policy of all its volumes, including project and slot volumes; `docker` needs the labels",
    ),
    supported("placement", ValueSyntax::Mapping(&PLACEMENT), "", "placement constraints and preferences"),
    supported("resources", ValueSyntax::Mapping(&RESOURCES), "", "resource limits and reservations"),
    supported("restart_policy", ValueSyntax::Mapping(&RESTART), "", "the restart policy"),
    supported("update_config", ValueSyntax::Mapping(&UPDATE), "", "how updates replace tasks"),
    supported("rollback_config", ValueSyntax::Mapping(&ROLLBACK), "", "how rollbacks replace tasks"),
    extension(
        "autoscale",
        ValueSyntax::Scalar,
        "2..20",
        "as `--autoscale` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "autoscale_target",
        ValueSyntax::Scalar,
        "cpu=0.5",
        "as `--autoscale-target` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "autoscale_down_delay",
        ValueSyntax::Scalar,
        "1m",
        "as `--autoscale-down-delay` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "max_concurrency",
        ValueSyntax::Scalar,
        "4",
        "as `--max-concurrency` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "queue_length",
        ValueSyntax::Scalar,
        "100",
        "as `--queue-length` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "queue_timeout",
        ValueSyntax::Scalar,
        "10s",
        "as `--queue-timeout` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "retries",
        ValueSyntax::Scalar,
        "0",
        "as `--retries` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "outlier_errors",
        ValueSyntax::Scalar,
        "10",
        "as `--outlier-errors` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "balance_requests",
        ValueSyntax::Scalars,
        "[8080]",
        "as `--balance-requests` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "accept_risks",
        ValueSyntax::Scalars,
        "[two-writers]",
        "as `--accept-risk` ([risks](../deploy/risks.md)); `docker` needs the label",
    ),
    extension(
        "silence",
        ValueSyntax::Scalars,
        "[name-unresolved]",
        "[silences](problems.md#silences) these problems; `docker` needs the label",
    ),
    extension(
        "rebalance",
        ValueSyntax::Boolean,
        "true",
        "as `--rebalance` ([scaling](../deploy/scaling.md)); `docker` needs the label",
    ),
    extension(
        "anonymous_volumes",
        ValueSyntax::Scalar,
        "slot",
        "as `--anonymous-volumes` ([storage](../deploy/storage.md#anonymous-volumes)); `docker` needs the label",
    ),
    extension(
        "schedule",
        ValueSyntax::Scalar,
        "\"0 3 * * *\"",
        "as `--schedule` ([scheduled jobs](../deploy/scheduled-jobs.md)); `docker` needs the label",
    ),
    extension(
        "schedule_timezone",
        ValueSyntax::Scalar,
        "Europe/Berlin",
        "as `--schedule-timezone` ([scheduled jobs](../deploy/scheduled-jobs.md)); `docker` needs the label",
    ),
    extension(
        "schedule_overlap",
        ValueSyntax::Scalar,
        "queue",
        "as `--schedule-overlap` ([scheduled jobs](../deploy/scheduled-jobs.md)); `docker` needs the label",
    ),
    extension(
        "schedule_deadline",
        ValueSyntax::Scalar,
        "30m",
        "as `--schedule-deadline` ([scheduled jobs](../deploy/scheduled-jobs.md)); `docker` needs the label",
    ),
    extension(
        "schedule_timeout",
        ValueSyntax::Scalar,
        "1h",
        "as `--schedule-timeout` ([scheduled jobs](../deploy/scheduled-jobs.md)); `docker` needs the label",
    ),
    extension(
        "schedule_paused",
        ValueSyntax::Boolean,
        "true",
        "as `--schedule-paused` ([scheduled jobs](../deploy/scheduled-jobs.md)); `docker` needs the label",
    ),
];

static PLACEMENT: Table = table(PLACEMENT_KEYS);
const PLACEMENT_KEYS: &[Key] = &[
    supported(
        "constraints",
        ValueSyntax::Scalars,
        "[node.role==manager]",
        "conditions that a node must satisfy",
    ),
    supported("preferences", ValueSyntax::MappingList(&PREFERENCE), "", "how tasks are spread"),
    supported("max_replicas_per_node", ValueSyntax::Number, "1", "the maximum number of tasks per node"),
];

static PREFERENCE: Table = table(PREFERENCE_KEYS);
const PREFERENCE_KEYS: &[Key] = &[supported(
    "spread",
    ValueSyntax::Scalar,
    "node.labels.rack",
    "spreads tasks evenly over the values of this label",
)];

static RESOURCES: Table = table(RESOURCES_KEYS);
const RESOURCES_KEYS: &[Key] = &[
    supported("limits", ValueSyntax::Mapping(&LIMITS), "", "resource limits of a task"),
    supported("reservations", ValueSyntax::Mapping(&RESERVATIONS), "", "resources reserved for a task"),
];

static LIMITS: Table = table(LIMITS_KEYS);
const LIMITS_KEYS: &[Key] = &[
    supported("cpus", ValueSyntax::Scalar, "\"0.5\"", "CPUs"),
    supported("memory", ValueSyntax::Scalar, "64M", "memory"),
    supported("pids", ValueSyntax::Number, "100", "processes and threads"),
];

static RESERVATIONS: Table = table(RESERVATIONS_KEYS);
const RESERVATIONS_KEYS: &[Key] = &[
    supported("cpus", ValueSyntax::Scalar, "\"0.25\"", "CPUs"),
    supported("memory", ValueSyntax::Scalar, "32M", "memory"),
    supported(
        "generic_resources",
        ValueSyntax::MappingList(&GENERIC),
        "",
        "generic resources, which nodes declare",
    ),
    supported(
        "devices",
        ValueSyntax::MappingList(&RESERVED_DEVICE),
        "",
        "[GPUs and other devices](#gpus-and-other-devices)",
    ),
];

static GENERIC: Table = table(GENERIC_KEYS);
const GENERIC_KEYS: &[Key] =
    &[supported("discrete_resource_spec", ValueSyntax::Mapping(&DISCRETE), "", "a generic resource")];

static DISCRETE: Table = table(DISCRETE_KEYS);
const DISCRETE_KEYS: &[Key] = &[
    supported("kind", ValueSyntax::Scalar, "ssd", "the name"),
    supported("value", ValueSyntax::Number, "2", "the number"),
];

static RESERVED_DEVICE: Table = table(RESERVED_DEVICE_KEYS);
const RESERVED_DEVICE_KEYS: &[Key] = &[
    supported(
        "capabilities",
        ValueSyntax::Scalars,
        "[tpu]",
        "the kind of device: `gpu`, or else the first one",
    ),
    COUNT,
    DEVICE_IDS,
    DRIVER,
    OPTIONS,
];

pub(super) static GPU: Table = Table { keys: GPU_KEYS, parse_short: Some(short_syntax::gpus), identity: &[] };
const GPU_KEYS: &[Key] = &[
    supported(
        "capabilities",
        ValueSyntax::Scalars,
        "[gpu]",
        "has no effect: the CDI specification of a GPU provides all",
    ),
    COUNT,
    DEVICE_IDS,
    DRIVER,
    OPTIONS,
];

const COUNT: Key = supported(
    "count",
    ValueSyntax::Number,
    "2",
    "a number, 1 by default, reserves the generic resource named after the kind; `all` adds all GPUs of the node",
);
const DEVICE_IDS: Key =
    supported("device_ids", ValueSyntax::Scalars, "[\"0\"]", "indexes or UUIDs of GPUs, or CDI names");
const DRIVER: Key = supported(
    "driver",
    ValueSyntax::Scalar,
    "amd",
    "the vendor for `all` and `device_ids`: `nvidia` by default, `amd`, or `cdi`",
);
const OPTIONS: Key = ignored("options", "CDI devices and generic resources have no options");

static RESTART: Table = table(RESTART_KEYS);
const RESTART_KEYS: &[Key] = &[
    supported(
        "condition",
        ValueSyntax::Scalar,
        "on-failure",
        "`any`, `on-failure` or `none`, or a value of `restart`",
    ),
    supported("delay", ValueSyntax::Scalar, "10s", "the delay before a restart"),
    supported("max_attempts", ValueSyntax::Number, "3", "the maximum number of restarts"),
    supported("window", ValueSyntax::Scalar, "2m", "the time window in which restarts count"),
];

static UPDATE: Table = table(UPDATE_KEYS);
/// Rollbacks have no request check, to which the first two keys belong.
static ROLLBACK: Table = table(UPDATE_KEYS.split_at(2).1);
const UPDATE_KEYS: &[Key] = &[
    extension(
        "check_requests",
        ValueSyntax::Boolean,
        "true",
        "as `--update-check-requests` ([request checks](../deploy/request-checks.md)); `docker` needs the label",
    ),
    extension(
        "probes",
        ValueSyntax::Scalars,
        "[/]",
        "as `--update-probes` ([request checks](../deploy/request-checks.md#probes)); `docker` needs the label",
    ),
    supported(
        "parallelism",
        ValueSyntax::Number,
        "2",
        "the number of tasks updated simultaneously; 0 for all",
    ),
    supported("delay", ValueSyntax::Scalar, "10s", "the delay between two batches"),
    supported("order", ValueSyntax::Scalar, "start-first", "`stop-first` or `start-first`"),
    supported("monitor", ValueSyntax::Scalar, "20s", "how long a new task is monitored for failure"),
    supported("max_failure_ratio", ValueSyntax::Number, "0.1", "the failure rate to tolerate"),
    supported("failure_action", ValueSyntax::Scalar, "continue", "`pause`, `continue` or `rollback`"),
];

//! The keys of networks, volumes, secrets, configs, and of included files.

use super::{Key, Table, ValueSyntax, extension, ignored, short_syntax, supported, table, unsupported};

const EXTERNAL: &str = "uses an existing object, which does not belong to the stack";

pub(super) static INCLUDE: Table =
    Table { keys: INCLUDE_KEYS, parse_short: Some(short_syntax::path), identity: &[] };
const INCLUDE_KEYS: &[Key] = &[
    supported("path", ValueSyntax::Paths, "other.yaml", "the file, or several that are merged"),
    supported("project_directory", ValueSyntax::Path, "other", "the base directory of its paths"),
    supported(
        "env_file",
        ValueSyntax::Paths,
        "other.env",
        "its variables; by default, those of the `.env` file beside it",
    ),
];

pub(super) static NETWORK: Table = table(NETWORK_KEYS);
const NETWORK_KEYS: &[Key] = &[
    supported("name", ValueSyntax::Scalar, "shop-back", "the exact name, without the prefix of the stack"),
    supported("external", ValueSyntax::Mapping(&EXTERNAL_OBJECT), "true", EXTERNAL),
    supported(
        "driver",
        ValueSyntax::Scalar,
        "bridge",
        "has no effect: `overlay` and `bridge` both create an overlay; others are rejected",
    ),
    supported(
        "driver_opts",
        ValueSyntax::KeyValues,
        "{com.docker.network.driver.mtu: 1400}",
        "options of the driver",
    ),
    supported("attachable", ValueSyntax::Boolean, "true", "allows standalone containers to join"),
    supported("internal", ValueSyntax::Boolean, "true", "restricts external access"),
    supported("labels", ValueSyntax::KeyValues, "{a: b}", "labels"),
    supported("ipam", ValueSyntax::Mapping(&IPAM), "", "address management"),
    ignored("enable_ipv4", "networks of the cluster always have IPv4"),
    ignored("enable_ipv6", "networks of the cluster have only IPv4"),
];

static EXTERNAL_OBJECT: Table =
    Table { keys: EXTERNAL_OBJECT_KEYS, parse_short: Some(short_syntax::external), identity: &[] };
const EXTERNAL_OBJECT_KEYS: &[Key] =
    &[supported("name", ValueSyntax::Scalar, "other", "the name, unless `name` is set")];

static IPAM: Table = table(IPAM_KEYS);
const IPAM_KEYS: &[Key] = &[
    supported("driver", ValueSyntax::Scalar, "default", "`default`; others are rejected"),
    supported("config", ValueSyntax::MappingList(&POOL), "", "several subnets only for overlays"),
    supported("options", ValueSyntax::KeyValues, "{a: b}", "options of the IPAM driver"),
];

static POOL: Table = Table { keys: POOL_KEYS, parse_short: None, identity: &["subnet"] };
const POOL_KEYS: &[Key] = &[
    supported("subnet", ValueSyntax::Scalar, "10.9.0.0/24", "the subnet"),
    supported("ip_range", ValueSyntax::Scalar, "10.9.0.128/25", "the range from which tasks get addresses"),
    supported("gateway", ValueSyntax::Scalar, "10.9.0.1", "the address of the gateway"),
    supported(
        "aux_addresses",
        ValueSyntax::KeyValues,
        "{printer: 10.9.0.9}",
        "addresses that are never assigned",
    ),
];

pub(super) static VOLUME: Table = table(VOLUME_KEYS);
const VOLUME_KEYS: &[Key] = &[
    supported("name", ValueSyntax::Scalar, "shop-site", "the exact name, without the prefix of the stack"),
    supported(
        "external",
        ValueSyntax::Mapping(&EXTERNAL_OBJECT),
        "true",
        "uses the volume of this name, which does not belong to the stack. If no node has it, \
         [an empty one is created](../deploy/risks.md)",
    ),
    supported("driver", ValueSyntax::Scalar, "local", "the driver"),
    supported("driver_opts", ValueSyntax::KeyValues, "{type: nfs}", "options of the driver"),
    extension(
        "backup",
        ValueSyntax::Mapping(&super::backup::OF_VOLUME),
        "false",
        "its backup policy; a change replaces no task",
    ),
    supported("labels", ValueSyntax::KeyValues, "{a: b}", "labels"),
];

pub(super) static SECRET: Table = table(SECRET_KEYS);
const SECRET_KEYS: &[Key] = &[
    supported("file", ValueSyntax::Path, "key.txt", "a file with the content"),
    supported("environment", ValueSyntax::Scalar, "KEY", "an environment variable with the content"),
    extension(
        "content",
        ValueSyntax::Scalar,
        "abc",
        "the content, readable by everyone who can read this file",
    ),
    supported("name", ValueSyntax::Scalar, "shop-key", "the exact name, without the prefix of the stack"),
    supported("external", ValueSyntax::Mapping(&EXTERNAL_OBJECT), "true", EXTERNAL),
    supported("labels", ValueSyntax::KeyValues, "{a: b}", "labels"),
    supported(
        "template_driver",
        ValueSyntax::Scalar,
        "golang",
        "`golang` expands templates such as `{{.Task.Slot}}`",
    ),
    unsupported("driver", "secrets are kept in the cluster's own log, which is encrypted"),
    unsupported("driver_opts", "secrets are kept in the cluster's own log, which is encrypted"),
];

pub(super) static CONFIG: Table = table(CONFIG_KEYS);
const CONFIG_KEYS: &[Key] = &[
    supported("file", ValueSyntax::Path, "site.conf", "a file with the content"),
    supported("environment", ValueSyntax::Scalar, "SITE", "an environment variable with the content"),
    supported("content", ValueSyntax::Scalar, "abc", "the content"),
    supported("name", ValueSyntax::Scalar, "shop-site", "the exact name, without the prefix of the stack"),
    supported("external", ValueSyntax::Mapping(&EXTERNAL_OBJECT), "true", EXTERNAL),
    supported("labels", ValueSyntax::KeyValues, "{a: b}", "labels"),
    supported(
        "template_driver",
        ValueSyntax::Scalar,
        "golang",
        "`golang` expands templates such as `{{.Task.Slot}}`",
    ),
];

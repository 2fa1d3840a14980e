//! The keys of `build`.

use super::service::ULIMIT;
use super::{Key, Table, ValueSyntax, short_syntax, supported, unsupported};

const ONLY_FALSE: &str = "has no effect: only `false` is accepted";
const MOUNT_OPTION: &str = "set it in the Dockerfile, as an option of `RUN --mount=type=secret`";

pub(super) static BUILD: Table =
    Table { keys: BUILD_KEYS, parse_short: Some(short_syntax::build), identity: &[] };
const BUILD_KEYS: &[Key] = &[
    supported("context", ValueSyntax::Scalar, "./web", "a directory, Git repository or URL; by default, `.`"),
    supported("dockerfile", ValueSyntax::Scalar, "prod.Dockerfile", "its path, relative to the context"),
    supported("dockerfile_inline", ValueSyntax::Scalar, "FROM nginx", "the text of the Dockerfile"),
    supported(
        "args",
        ValueSyntax::KeyValues,
        "{VERSION: 2}",
        "values for `ARG`; one without a value takes it from the environment",
    ),
    supported("target", ValueSyntax::Scalar, "release", "the stage to build"),
    supported(
        "additional_contexts",
        ValueSyntax::KeyValues,
        "{docs: ./docs}",
        "named contexts: a directory, a URL, `docker-image://IMAGE`, or `service:NAME`, which is built first",
    ),
    supported("secrets", ValueSyntax::MappingList(&SECRET), "[key]", "secrets for `RUN`; not external ones"),
    supported("ssh", ValueSyntax::KeyValues, "[default]", "SSH agents for `RUN`: `default`, or `ID=PATH`"),
    supported("labels", ValueSyntax::KeyValues, "{a: b}", "labels of the image"),
    supported("tags", ValueSyntax::Scalars, "[\"shop:2\"]", "further names of the image"),
    supported(
        "platforms",
        ValueSyntax::Scalars,
        "[linux/amd64]",
        "one platform; of several, the `platform` of the service selects one",
    ),
    supported("pull", ValueSyntax::Boolean, "true", "looks for newer base images"),
    supported("no_cache", ValueSyntax::Boolean, "true", "executes all steps"),
    supported("no_cache_filter", ValueSyntax::Scalars, "[test]", "executes the steps of these stages"),
    supported("cache_from", ValueSyntax::Scalars, "[\"shop:1\"]", "images whose steps are reused"),
    supported("network", ValueSyntax::Scalar, "none", "the network of `RUN`"),
    supported("entitlements", ValueSyntax::Scalars, "[network.host]", "allows `RUN --network=host`"),
    supported("extra_hosts", ValueSyntax::Hosts, "[\"mail:10.1.2.3\"]", "lines of `/etc/hosts` for `RUN`"),
    supported("shm_size", ValueSyntax::Scalar, "128m", "the size of `/dev/shm` for `RUN`"),
    supported("ulimits", ValueSyntax::NamedMappings(&ULIMIT), "{nofile: 1024}", "resource limits for `RUN`"),
    supported("isolation", ValueSyntax::Scalar, "default", "has no effect: only `default` is accepted"),
    supported("privileged", ValueSyntax::Boolean, "false", ONLY_FALSE),
    supported("provenance", ValueSyntax::Boolean, "false", ONLY_FALSE),
    supported("sbom", ValueSyntax::Boolean, "false", ONLY_FALSE),
    unsupported("cache_to", "the cache stays on the node: push the image, and name it in `cache_from`"),
];

static SECRET: Table =
    Table { keys: SECRET_KEYS, parse_short: Some(short_syntax::file_reference), identity: &["target"] };
const SECRET_KEYS: &[Key] = &[
    supported("source", ValueSyntax::Scalar, "key", "the name in this file"),
    supported("target", ValueSyntax::Scalar, "token", "the id in the Dockerfile; by default, the name"),
    unsupported("uid", MOUNT_OPTION),
    unsupported("gid", MOUNT_OPTION),
    unsupported("mode", MOUNT_OPTION),
];

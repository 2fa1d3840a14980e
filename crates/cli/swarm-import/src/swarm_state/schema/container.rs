//! The spec of a container.

use super::Kind::{
    Base64, Bool, Duration, Enum, Json, Message, RegistryAuth, Signed, Text, TextMap, Unsigned, Wrapper,
};
use super::{DRIVER, Schema, always, inline, non_zero, optional, repeated};

pub const CONTAINER: Schema = &[
    optional(1, "Image", Text),
    optional(2, "Labels", TextMap),
    repeated(3, "Command", Text),
    repeated(4, "Args", Text),
    repeated(5, "Env", Text),
    optional(6, "Dir", Text),
    optional(7, "User", Text),
    repeated(8, "Mounts", Message(MOUNT)),
    optional(9, "StopGracePeriod", Duration),
    inline(10, &[optional(64, "", RegistryAuth)]),
    repeated(11, "Groups", Text),
    repeated(12, "Secrets", Message(SECRET_REFERENCE)),
    optional(13, "TTY", Bool),
    optional(14, "Hostname", Text),
    optional(15, "DNSConfig", Message(DNS)),
    optional(16, "Healthcheck", Message(HEALTH_CHECK)),
    repeated(17, "Hosts", Text),
    optional(18, "OpenStdin", Bool),
    optional(19, "ReadOnly", Bool),
    optional(20, "StopSignal", Text),
    repeated(21, "Configs", Message(CONFIG_REFERENCE)),
    optional(22, "Privileges", Message(PRIVILEGES)),
    optional(23, "Init", Wrapper(&Bool)),
    always(24, "Isolation", Enum(&[(0, "default"), (1, "process"), (2, "hyperv")])),
    optional(25, "Pids", Signed),
    optional(26, "Sysctls", TextMap),
    repeated(27, "CapabilityAdd", Text),
    repeated(28, "CapabilityDrop", Text),
    repeated(29, "Ulimits", Message(ULIMIT)),
    optional(30, "OomScoreAdj", Signed),
];

pub const MOUNT: Schema = &[
    always(1, "Type", Enum(&[(0, "bind"), (1, "volume"), (2, "tmpfs"), (3, "npipe"), (4, "cluster")])),
    optional(2, "Source", Text),
    optional(3, "Target", Text),
    optional(4, "ReadOnly", Bool),
    optional(5, "BindOptions", Message(BIND_OPTIONS)),
    optional(6, "VolumeOptions", Message(VOLUME_OPTIONS)),
    optional(7, "TmpfsOptions", Message(TMPFS_OPTIONS)),
    optional(8, "Consistency", Enum(&[(0, "default"), (1, "consistent"), (2, "cached"), (3, "delegated")])),
];

const BIND_OPTIONS: Schema = &[
    always(
        1,
        "Propagation",
        Enum(&[(0, "rprivate"), (1, "private"), (2, "rshared"), (3, "shared"), (4, "rslave"), (5, "slave")]),
    ),
    optional(2, "NonRecursive", Bool),
    optional(3, "CreateMountpoint", Bool),
    optional(4, "ReadOnlyNonRecursive", Bool),
    optional(5, "ReadOnlyForceRecursive", Bool),
];

const VOLUME_OPTIONS: Schema = &[
    optional(1, "NoCopy", Bool),
    optional(2, "Labels", TextMap),
    optional(3, "DriverConfig", Message(DRIVER)),
    optional(4, "Subpath", Text),
];

const TMPFS_OPTIONS: Schema =
    &[optional(1, "SizeBytes", Signed), optional(2, "Mode", Unsigned), optional(3, "Options", Json)];

const SECRET_REFERENCE: Schema =
    &[optional(1, "SecretID", Text), optional(2, "SecretName", Text), optional(3, "File", Message(FILE))];

const CONFIG_REFERENCE: Schema = &[
    optional(1, "ConfigID", Text),
    optional(2, "ConfigName", Text),
    optional(3, "File", Message(FILE)),
    optional(4, "Runtime", Message(&[])),
];

const FILE: Schema =
    &[always(1, "Name", Text), always(2, "UID", Text), always(3, "GID", Text), always(4, "Mode", Unsigned)];

const DNS: Schema =
    &[repeated(1, "Nameservers", Text), repeated(2, "Search", Text), repeated(3, "Options", Text)];

const HEALTH_CHECK: Schema = &[
    repeated(1, "Test", Text),
    non_zero(2, "Interval", Duration),
    non_zero(3, "Timeout", Duration),
    optional(4, "Retries", Signed),
    non_zero(5, "StartPeriod", Duration),
    non_zero(6, "StartInterval", Duration),
];

const PRIVILEGES: Schema = &[
    optional(1, "CredentialSpec", Message(CREDENTIAL_SPEC)),
    optional(2, "SELinuxContext", Message(SELINUX)),
    optional(3, "Seccomp", Message(SECCOMP)),
    optional(4, "AppArmor", Message(APPARMOR)),
    optional(5, "NoNewPrivileges", Bool),
];

const CREDENTIAL_SPEC: Schema =
    &[optional(1, "File", Text), optional(2, "Registry", Text), optional(3, "Config", Text)];

const SELINUX: Schema = &[
    optional(1, "Disable", Bool),
    optional(2, "User", Text),
    optional(3, "Role", Text),
    optional(4, "Type", Text),
    optional(5, "Level", Text),
];

const SECCOMP: Schema = &[
    always(1, "Mode", Enum(&[(0, "default"), (1, "unconfined"), (2, "custom")])),
    optional(2, "Profile", Base64),
];

const APPARMOR: Schema = &[always(1, "Mode", Enum(&[(0, "default"), (1, "disabled")]))];

const ULIMIT: Schema = &[optional(1, "Name", Text), always(2, "Soft", Signed), always(3, "Hard", Signed)];

//! The kinds of problems.

macro_rules! kinds {
    ($($variant:ident = $name:literal,)*) => {
        /// The kind of a problem. `docs/reference/problems.md` describes each.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind {
            $($variant,)*
        }

        impl Kind {
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name used by the Engine API.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns the kind with this name.
            pub fn parse(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

kinds! {
    AcmeContactRefused = "acme-contact-refused",
    BackupFailing = "backup-failing",
    BackupIncomplete = "backup-incomplete",
    BackupSuspended = "backup-suspended",
    BackupVerificationFailed = "backup-verification-failed",
    CertificateExpiring = "certificate-expiring",
    CertificateInvalid = "certificate-invalid",
    CertificateOrderFailed = "certificate-order-failed",
    CertificateRevocationFailed = "certificate-revocation-failed",
    CertificateStaging = "certificate-staging",
    ConnectionRefused = "connection-refused",
    ContainerCrashLoop = "container-crash-loop",
    ContainerPaused = "container-paused",
    CpuLimitReached = "cpu-limit-reached",
    CrashLoop = "crash-loop",
    DataPathBlocked = "data-path-blocked",
    DependencyBlocked = "dependency-blocked",
    DependencyStopped = "dependency-stopped",
    DiskFull = "disk-full",
    DiskLow = "disk-low",
    DnsRecordsFailing = "dns-records-failing",
    DuplicateVolume = "duplicate-volume",
    FirewallDrop = "firewall-drop",
    ImageLost = "image-lost",
    ImageSingleCopy = "image-single-copy",
    ImageUnavailable = "image-unavailable",
    IpVersionMismatch = "ip-version-mismatch",
    JobFailed = "job-failed",
    ManagerOverloaded = "manager-overloaded",
    ManagerUnreachable = "manager-unreachable",
    MigrationUndone = "migration-undone",
    MtuTooLarge = "mtu-too-large",
    NameUnresolved = "name-unresolved",
    NetworkDefaultsMissing = "network-defaults-missing",
    NoBackup = "no-backup",
    NodeCertificateExpiring = "node-certificate-expiring",
    NodeDown = "node-down",
    NodeUnreported = "node-unreported",
    NotListening = "not-listening",
    NotRestarted = "not-restarted",
    OutOfMemory = "out-of-memory",
    Overloaded = "overloaded",
    PidsLimitReached = "pids-limit-reached",
    PortUnavailable = "port-unavailable",
    QuorumLost = "quorum-lost",
    RecurringCrash = "recurring-crash",
    ReleaseBlocked = "release-blocked",
    ReleaseIncomplete = "release-incomplete",
    RequestsFailing = "requests-failing",
    RequestsSlow = "requests-slow",
    Risk = "risk",
    RolledBack = "rolled-back",
    RouteClosed = "route-closed",
    RouteConflict = "route-conflict",
    RouteIgnored = "route-ignored",
    RouteUnsafe = "route-unsafe",
    RouteWithoutBackend = "route-without-backend",
    RunSkipped = "run-skipped",
    StandbyStale = "standby-stale",
    StartFailed = "start-failed",
    StartStalled = "start-stalled",
    SubnetOverlap = "subnet-overlap",
    TagUnpublished = "tag-unpublished",
    TunnelFailed = "tunnel-failed",
    TwoManagers = "two-managers",
    Unhealthy = "unhealthy",
    Unschedulable = "unschedulable",
    UpdatePaused = "update-paused",
    UserCertificateExpiring = "user-certificate-expiring",
    VolumeFull = "volume-full",
    VolumeOperation = "volume-operation",
    VolumeOperationFailed = "volume-operation-failed",
    VolumeUnavailable = "volume-unavailable",
    VolumeUnprotected = "volume-unprotected",
    WebhookFailing = "webhook-failing",
}

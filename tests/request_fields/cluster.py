"""The fields of requests about the cluster and its objects, in the API versions 1.24 to 1.54."""

from case import Case, Outcome, header_only, kept, refused, used, warned
from containers import BIND, HEALTHCHECK, MIB, MOUNTS, SECOND, ULIMITS

OVERLAY = "overlay"
CONTAINER = "TaskTemplate.ContainerSpec"
FILE = {"Name": "file", "UID": "1", "GID": "2", "Mode": 0o400}
UPDATE_CONFIG = {
    "Parallelism": 2,
    "Delay": SECOND,
    "FailureAction": "continue",
    "Monitor": SECOND,
    "MaxFailureRatio": 0.5,
    "Order": "start-first",
}
OMITTED_PARALLELISM = {"Parallelism": 1, "DefaultParallelism": True}
GENERIC_RESOURCES = [
    {"NamedResourceSpec": {"Kind": "a", "Value": "b"}},
    {"DiscreteResourceSpec": {"Kind": "c", "Value": 1}},
]
PLUGIN = {
    "Name": "a",
    "Remote": "b",
    "Disabled": True,
    "PluginPrivilege": [{"Name": "a", "Description": "b", "Value": ["c"]}],
}
SELINUX = {"Disable": True, "User": "a", "Role": "b", "Type": "c", "Level": "d"}
LOG_DRIVER = {"Name": "json-file", "Options": {"max-size": "1m"}}


def service(secret_id: str, config_id: str) -> list[Case]:
    config = {"ConfigID": config_id, "ConfigName": "config"}
    attachment = {"Target": OVERLAY, "Aliases": ["alias"]}
    options = {"DriverOpts": {"a": "b"}}
    port = {"Name": "a", "Protocol": "udp", "TargetPort": 80, "PublishedPort": 81, "PublishMode": "host"}
    return [
        kept(Labels={"a": "b"}, UpdateConfig=UPDATE_CONFIG, RollbackConfig=UPDATE_CONFIG),
        kept(UpdateConfig=OMITTED_PARALLELISM, RollbackConfig=OMITTED_PARALLELISM),
        kept("EndpointSpec", Mode="dnsrr", Ports=[port]),
        refused("EndpointSpec.Ports", [port | {"HostIPs": ["127.0.0.1"]}], "HostIPs"),
        kept("Mode", Replicated={"Replicas": 2}),
        kept("Mode", Global={}),
        kept("Mode", ReplicatedJob={"MaxConcurrent": 2, "TotalCompletions": 3}),
        kept("Mode", GlobalJob={}),
        kept(CONTAINER, Labels={"a": "b"}, Command=["a"], Args=["b"], Hostname="c", Env=["A=b"], Dir="/d", User="1"),
        kept(CONTAINER, Groups=["2"], TTY=True, OpenStdin=True, ReadOnly=True, Init=True, Isolation="default"),
        kept(CONTAINER, StopSignal="SIGINT", StopGracePeriod=SECOND, Hosts=["127.0.0.2 a"], Mounts=MOUNTS),
        kept(CONTAINER, DNSConfig={"Nameservers": ["127.0.0.2"], "Search": ["a.test"], "Options": ["ndots:2"]}),
        kept(CONTAINER, Sysctls={"net.core.somaxconn": "9"}, Ulimits=ULIMITS, OomScoreAdj=5, Healthcheck=HEALTHCHECK),
        used(CONTAINER, HealthCheck=HEALTHCHECK),
        kept(CONTAINER, CapabilityAdd=["CAP_NET_ADMIN"], CapabilityDrop=["CAP_CHOWN"]),
        kept(CONTAINER, Secrets=[{"File": FILE, "SecretID": secret_id, "SecretName": "secret"}]),
        kept(CONTAINER, Configs=[config | {"File": FILE}]),
        kept(f"{CONTAINER}.Privileges", NoNewPrivileges=True, AppArmor={"Mode": "disabled"}),
        kept(f"{CONTAINER}.Privileges", Seccomp={"Mode": "custom", "Profile": "e30="}),
        warned(f"{CONTAINER}.Mounts", [BIND | {"Consistency": "cached"}], "Mounts.0.Consistency"),
        refused(f"{CONTAINER}.Isolation", "hyperv"),
        refused(f"{CONTAINER}.Configs", [config | {"Runtime": {}}], "Runtime"),
        refused(f"{CONTAINER}.Privileges.CredentialSpec", {"File": "a", "Registry": "b", "Config": "c"}),
        refused(f"{CONTAINER}.Privileges.SELinuxContext", SELINUX),
        kept("TaskTemplate", ForceUpdate=2, Runtime="container", LogDriver=LOG_DRIVER),
        kept("TaskTemplate.Resources", Limits={"NanoCPUs": SECOND, "MemoryBytes": 64 * MIB, "Pids": 9}),
        kept("TaskTemplate.Resources.Reservations", NanoCPUs=SECOND, MemoryBytes=32 * MIB),
        kept("TaskTemplate.Resources.Reservations", GenericResources=GENERIC_RESOURCES),
        kept("TaskTemplate.Resources", Limits={"MemoryBytes": 64 * MIB}, SwapBytes=MIB, MemorySwappiness=10),
        refused("TaskTemplate.Resources.SwapBytes", MIB, "needs a memory limit"),
        refused("TaskTemplate.Resources.SwapBytes", -2),
        refused("TaskTemplate.Resources.MemorySwappiness", 101),
        kept("TaskTemplate.RestartPolicy", Condition="on-failure", Delay=SECOND, MaxAttempts=2, Window=9 * SECOND),
        kept("TaskTemplate.Placement", Constraints=["node.labels.a==b"], MaxReplicas=2),
        kept("TaskTemplate.Placement", Preferences=[{"Spread": {"SpreadDescriptor": "node.labels.a"}}]),
        kept("TaskTemplate.Placement", Platforms=[{"Architecture": "arm64", "OS": "linux"}]),
        used("TaskTemplate", Networks=[attachment]),
        used(Networks=[attachment]),
        warned("TaskTemplate.Networks", [attachment | options], "Networks.0.DriverOpts"),
        warned("Networks", [attachment | options], "Networks.0.DriverOpts"),
        warned("TaskTemplate.Resources.Limits.GenericResources", GENERIC_RESOURCES),
        warned("TaskTemplate.PluginSpec", PLUGIN),
        warned("TaskTemplate.NetworkAttachmentSpec", {"ContainerID": "a"}),
        refused("TaskTemplate.Runtime", "plugin"),
    ]


SECRET = [
    kept(Labels={"a": "b"}, Templating={"Name": "golang"}),
    warned("Templating", {"Name": "golang", "Options": {"a": "b"}}, "Templating.Options"),
    refused("Driver", {"Name": "vault", "Options": {"a": "b"}}),
]

SECRET_UPDATE = [
    kept(Labels={"a": "b"}),
    refused("Name", "renamed", "only updates to Labels"),
    refused("Data", "Yg==", "only updates to Labels"),
    refused("Templating", {"Name": "golang", "Options": {"a": "b"}}, "only updates to Labels"),
    refused("Driver", {"Name": "vault", "Options": {"a": "b"}}),
]

NODE = [kept(Name="named", Labels={"a": "b"}, Role="manager", Availability="pause")]

RAFT = {
    "SnapshotInterval": 999,
    "KeepOldSnapshots": 1,
    "LogEntriesForSlowFollowers": 99,
}
TICKS = {"ElectionTick": 20, "HeartbeatTick": 2}
SWARM_SETTINGS = {
    "Name": "default",
    "Labels": {"a": "b"},
    "Orchestration": {"TaskHistoryRetentionLimit": 2},
    "Raft": RAFT,
    "Dispatcher": {"HeartbeatPeriod": 9 * SECOND},
    "CAConfig": {"NodeCertExpiry": 99_999 * SECOND},
    "EncryptionConfig": {"AutoLockManagers": True},
    "TaskDefaults": {"LogDriver": LOG_DRIVER},
}


def certificate_authorities(parent: str) -> list[Case]:
    external = {"Protocol": "cfssl", "URL": "https://localhost", "Options": {"a": "b"}, "CACert": "a"}
    return [
        refused(f"{parent}.ExternalCAs", [external], "external CA"),
        refused(f"{parent}.SigningCACert", "a", "signing CA"),
        refused(f"{parent}.SigningCAKey", "a", "signing CA"),
    ]


def init(address: str) -> list[Case]:
    """Returns the cases for a host without a cluster; the last two create it, and create it again."""
    addresses = {"ListenAddr": f"{address}:2377", "AdvertiseAddr": address, "DataPathAddr": address}
    pools = {"DefaultAddrPool": ["10.20.0.0/16"], "SubnetSize": 25, "DataPathPort": 4790}
    spec = SWARM_SETTINGS | {"CAConfig": {"ForceRotate": 1, "NodeCertExpiry": 99_999 * SECOND}}
    return [
        *certificate_authorities("Spec.CAConfig"),
        used(Spec=spec, ForceNewCluster=False, AutoLockManagers=True, Availability="active", **addresses, **pools),
        Case(Outcome.HEADER_ONLY, {"ForceNewCluster": True, "Spec": {"Raft": TICKS}}, "Spec.Raft.ElectionTick"),
    ]


def join(address: str, manager: str, token: str) -> list[Case]:
    addresses = {"ListenAddr": f"{address}:2377", "AdvertiseAddr": address, "DataPathAddr": address}
    return [used(RemoteAddrs=[f"{manager}:2377"], JoinToken=token, Availability="drain", **addresses)]


SWARM = [
    *certificate_authorities("CAConfig"),
    *(refused(f"Raft.{name}", value, "heartbeat tick") for name, value in TICKS.items()),
    kept(**SWARM_SETTINGS),
    kept("CAConfig", ForceRotate=2),
]
UNLOCK = [refused("UnlockKey", "a", "not locked")]
AUTH = [
    used(username="a", password="b", serveraddress="localhost:5000"),
    used(identitytoken="a", registrytoken="b"),
    header_only("email", "a"),
    header_only("auth", "a"),
]

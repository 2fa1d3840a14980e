"""The fields of requests about containers, volumes and networks, in the API versions 1.24 to 1.54."""

from case import Case, Object, header_only, kept, refused, used, warned

MIB = 1 << 20
SECOND = 10**9
NETWORK = "fields"
DISK = "/dev/loop0"

HEALTHCHECK = {
    "Test": ["CMD", "true"],
    "Interval": SECOND,
    "Timeout": 2 * SECOND,
    "Retries": 2,
    "StartPeriod": 3 * SECOND,
    "StartInterval": 4 * SECOND,
}
BIND = {"Type": "bind", "Source": "/tmp", "Target": "/bind", "ReadOnly": True}
MOUNTS = [
    BIND | {"BindOptions": {"Propagation": "rprivate", "NonRecursive": True, "CreateMountpoint": True}},
    BIND | {"Target": "/top", "BindOptions": {"ReadOnlyNonRecursive": True}},
    BIND | {"Target": "/all", "BindOptions": {"ReadOnlyForceRecursive": True}},
    {
        "Type": "volume",
        "Source": "data",
        "Target": "/volume",
        "VolumeOptions": {
            "NoCopy": True,
            "Labels": {"a": "b"},
            "Subpath": "sub",
            "DriverConfig": {"Name": "local", "Options": {"type": "tmpfs", "device": "tmpfs"}},
        },
    },
    {"Type": "tmpfs", "Target": "/tmpfs", "TmpfsOptions": {"SizeBytes": MIB, "Mode": 0o700, "Options": [["exec"]]}},
    {"Type": "image", "Source": "drover/whoami", "Target": "/image", "ImageOptions": {"Subpath": "sub"}},
]
ULIMITS = [{"Name": "nofile", "Soft": 100, "Hard": 200}]
DEVICES = [{"PathOnHost": "/dev/null", "PathInContainer": "/dev/other", "CgroupPermissions": "r"}]
DEVICE_REQUESTS = [{"Driver": "other", "Count": 1, "DeviceIDs": ["a"], "Capabilities": [["a"]], "Options": {"a": "b"}}]
RESTART_POLICY = {"Name": "on-failure", "MaximumRetryCount": 2}
THROTTLES = ["BlkioDeviceReadBps", "BlkioDeviceWriteBps", "BlkioDeviceReadIOps", "BlkioDeviceWriteIOps"]

IMAGE_CONFIG = {
    "User": "1:1",
    "ExposedPorts": {"80/tcp": {}},
    "Env": ["A=b"],
    "Cmd": ["a"],
    "Healthcheck": HEALTHCHECK,
    "Volumes": {"/data": {}},
    "WorkingDir": "/work",
    "Entrypoint": ["b"],
    "OnBuild": ["RUN true"],
    "Labels": {"a": "b"},
    "StopSignal": "SIGINT",
    "Shell": ["c"],
}
CONTAINER_CONFIG = {
    "Hostname": "a",
    "Domainname": "b",
    "AttachStdin": True,
    "AttachStdout": True,
    "AttachStderr": True,
    "Tty": True,
    "OpenStdin": True,
    "StdinOnce": True,
    "Image": "drover/whoami",
    "StopTimeout": 3,
}


def resources(parent: str) -> list[Case]:
    """Returns the cases that creating and updating have in common."""
    prefix = f"{parent}." if parent else ""
    ignored = [
        "CpuCount",
        "CpuPercent",
        "IOMaximumIOps",
        "IOMaximumBandwidth",
        "KernelMemory",
        "KernelMemoryTCP",
        "DiskQuota",
    ]
    return [
        kept(parent, CpuShares=512, CpusetCpus="0", CpusetMems="0", BlkioWeight=100, PidsLimit=100),
        kept(parent, Memory=64 * MIB, MemorySwap=128 * MIB, MemoryReservation=32 * MIB),
        kept(parent, NanoCpus=SECOND // 2),
        used(parent, NanoCPUs=SECOND // 2),
        kept(parent, CpuPeriod=50_000, CpuQuota=10_000),
        kept(parent, RestartPolicy=RESTART_POLICY),
        kept(parent, BlkioWeightDevice=[{"Path": DISK, "Weight": 100}]),
        *(kept(parent, **{name: [{"Path": DISK, "Rate": 100}]}) for name in THROTTLES),
        refused(f"{prefix}CpuRealtimePeriod", 1000, "cpu-rt-period"),
        refused(f"{prefix}CpuRealtimeRuntime", 1000, "cpu-rt-runtime"),
        *(warned(f"{prefix}{name}", 1) for name in ignored),
    ]


def endpoint(parent: str) -> list[Case]:
    output: Object = {
        "NetworkID": "a",
        "EndpointID": "a",
        "Gateway": "10.9.0.1",
        "IPAddress": "10.9.0.2",
        "IPPrefixLen": 24,
        "IPv6Gateway": "fd00:9::1",
        "GlobalIPv6Address": "fd00:9::2",
        "GlobalIPv6PrefixLen": 64,
        "DNSNames": ["a"],
    }
    addresses = {"IPv4Address": "10.9.0.9", "IPv6Address": "fd00:9::9", "LinkLocalIPs": ["169.254.1.1"]}
    return [
        kept(parent, Aliases=["alias"], MacAddress="02:00:00:00:00:01", GwPriority=5),
        kept(parent, IPAMConfig=addresses),
        kept(parent, Links=["other:linked"]),
        kept(parent, DriverOpts={"com.docker.network.endpoint.ifname": "lan0"}),
        *(header_only(f"{parent}.{name}", value) for name, value in output.items()),
    ]


CREATE = [
    kept(**IMAGE_CONFIG),
    kept(**CONTAINER_CONFIG),
    kept(NetworkDisabled=True),
    used(MacAddress="02:00:00:00:00:01"),
    header_only("ArgsEscaped", True),
    warned("Unknown", 1),
    *resources("HostConfig"),
    *endpoint(f"NetworkingConfig.EndpointsConfig.{NETWORK}"),
    kept("HostConfig", CgroupParent="/fields", MemorySwappiness=10, OomKillDisable=True, Ulimits=ULIMITS, Init=True),
    kept("HostConfig", Devices=DEVICES, DeviceCgroupRules=["c 1:3 r"]),
    kept("HostConfig", Binds=["/tmp:/a"], VolumeDriver="local", VolumesFrom=["other"], Tmpfs={"/b": "size=1m"}),
    kept("HostConfig", Mounts=MOUNTS),
    kept("HostConfig", LogConfig={"Type": "json-file", "Config": {"max-size": "1m"}}, ConsoleSize=[24, 80]),
    kept("HostConfig", NetworkMode="bridge", PortBindings={"80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "81"}]}),
    kept("HostConfig", PublishAllPorts=True, Dns=["127.0.0.2"], DnsOptions=["ndots:2"], DnsSearch=["a.test"]),
    kept("HostConfig", ExtraHosts=["a:127.0.0.3"], GroupAdd=["5"], Annotations={"a": "b"}, AutoRemove=True),
    kept("HostConfig", CapAdd=["CAP_NET_ADMIN"], CapDrop=["CAP_CHOWN"], SecurityOpt=["no-new-privileges"]),
    kept("HostConfig", CgroupnsMode="host", IpcMode="host", PidMode="host", UTSMode="host", UsernsMode="host"),
    kept("HostConfig", OomScoreAdj=5, Privileged=True, ReadonlyRootfs=True, ShmSize=MIB, Runtime="runc"),
    kept("HostConfig", Sysctls={"net.core.somaxconn": "9"}, MaskedPaths=["/a"], ReadonlyPaths=["/b"]),
    used("HostConfig", Links=["other:linked"]),
    header_only("HostConfig.ContainerIDFile", "/a"),
    warned("HostConfig.Mounts", [BIND | {"Consistency": "cached"}], "HostConfig.Mounts.0.Consistency"),
    refused("HostConfig.DeviceRequests", DEVICE_REQUESTS, "device"),
    refused("HostConfig.Capabilities", ["CAP_CHOWN"]),
    refused("HostConfig.Cgroup", "container:other"),
    refused("HostConfig.StorageOpt", {"size": "1G"}, "storage-opt"),
    refused("HostConfig.Isolation", "hyperv"),
]

UPDATE = [
    *resources(""),
    warned("CgroupParent", "/fields"),
    warned("Devices", DEVICES),
    warned("DeviceCgroupRules", ["c 1:3 r"]),
    warned("DeviceRequests", DEVICE_REQUESTS),
    warned("Init", True),
    warned("MemorySwappiness", 10),
    warned("OomKillDisable", True),
    warned("Ulimits", ULIMITS),
]

COMMIT = [
    kept(**IMAGE_CONFIG),
    *(header_only(name, value) for name, value in CONTAINER_CONFIG.items()),
    header_only("ArgsEscaped", True),
    header_only("NetworkDisabled", True),
    header_only("MacAddress", "02:00:00:00:00:01"),
]

EXEC = [
    used(AttachStdin=True, AttachStdout=True, AttachStderr=True, DetachKeys="ctrl-a", Tty=True, ConsoleSize=[24, 80]),
    used(Env=["A=b"], Cmd=["a"], Privileged=True, User="1", WorkingDir="/"),
    header_only("Container", "other"),
    header_only("Detach", True),
]

EXEC_START = [used(Detach=True, Tty=True, ConsoleSize=[24, 80])]

CLUSTER_VOLUME = {
    "Group": "a",
    "AccessMode": {
        "Scope": "multi",
        "Sharing": "all",
        "MountVolume": {},
        "Secrets": [{"Key": "a", "Secret": "b"}],
        "AccessibilityRequirements": {"Requisite": [{"a": "b"}], "Preferred": [{"a": "b"}]},
        "CapacityRange": {"RequiredBytes": 1, "LimitBytes": 2},
        "Availability": "active",
    },
}
VOLUME = [
    kept(Name="named", Driver="local", Labels={"a": "b"}),
    used(DriverOpts={"type": "tmpfs", "device": "tmpfs"}),
    refused("ClusterVolumeSpec", CLUSTER_VOLUME),
]

POOL = {
    "Subnet": "10.8.0.0/24",
    "IPRange": "10.8.0.0/25",
    "Gateway": "10.8.0.1",
    "AuxiliaryAddresses": {"a": "10.8.0.5"},
}
NETWORK_CREATE = [
    kept(Name="named", Driver="bridge", Scope="local", Internal=True, EnableIPv4=True, Labels={"a": "b"}),
    kept(EnableIPv6=True, Options={"com.docker.network.driver.mtu": "1400"}),
    kept(Driver="overlay", Attachable=True),
    kept("IPAM", Driver="default", Config=[POOL]),
    header_only("CheckDuplicate", True),
    warned("IPAM.Options", {"a": "b"}),
    refused("Ingress", True),
    kept(ConfigOnly=True),
    refused("ConfigFrom", {"Network": NETWORK}, "config-from"),
]

CONNECT = endpoint("EndpointConfig")
DISCONNECT = [used(Force=True)]

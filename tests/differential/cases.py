"""The edits of specs, valid and invalid, by name. An edit maps the paths of fields to their new values."""

from daemon import Json

Edit = dict[str, Json]

IMAGE = "localhost:5000/differential:1"
# No id starts with one of these names.
OBJECTS = ["x-a", "x-b", "x-c"]
SECOND = 10**9
TASK = "TaskTemplate."
CONTAINER = TASK + "ContainerSpec."


def file_reference(kind: str, name: str, target: str = "file", **fields: Json) -> Json:
    file = {"Name": target, "UID": "0", "GID": "0", "Mode": 0o444}
    return {f"{kind}ID": f"<{kind.lower()}s/{name}>", f"{kind}Name": name, "File": file, **fields}


def ports(*entries: Json, mode: str = "vip") -> Edit:
    return {"EndpointSpec": {"Mode": mode, "Ports": [{"TargetPort": 80, **entry} for entry in entries]}}


def mounts(*entries: Json) -> Edit:
    return {CONTAINER + "Mounts": [{"Target": "/data", **entry} for entry in entries]}


def pool(**fields: str) -> Edit:
    return {"IPAM": {"Driver": "default", "Config": [fields]}}


COMMON: dict[str, Edit] = {
    "plain": {},
    "labels": {"Labels": {"tier": "front", "empty": ""}},
    "no-labels": {"Labels": None},
}

NAMES: dict[str, Edit] = {
    "name-with-space": {"Name": "a b"},
    "name-with-dot": {"Name": "a.b"},
    "name-in-capitals": {"Name": "X-A"},
    "long-name": {"Name": "n" * 65},
}

SERVICE: dict[str, Edit] = {
    "env": {CONTAINER + "Env": ["B=2", "A=1", "C"]},
    "env-template": {CONTAINER + "Env": ["SLOT={{.Task.Slot}}"]},
    "invalid-template": {CONTAINER + "Env": ["SLOT={{.Nothing}}"]},
    "process": {CONTAINER + "Args": ["x"], CONTAINER + "Dir": "/tmp", CONTAINER + "User": "1", CONTAINER + "Groups": ["2"]},
    "terminal": {CONTAINER + "TTY": True, CONTAINER + "OpenStdin": True, CONTAINER + "ReadOnly": True},
    "init": {CONTAINER + "Init": False},
    "hosts": {CONTAINER + "Hostname": "host", CONTAINER + "Hosts": ["192.0.2.1 one two"]},
    "dns": {CONTAINER + "DNSConfig": {"Search": ["example.test"], "Options": ["ndots:2"]}},
    "stop": {CONTAINER + "StopSignal": "SIGINT", CONTAINER + "StopGracePeriod": SECOND},
    "capabilities": {CONTAINER + "CapabilityAdd": ["CAP_NET_ADMIN"], CONTAINER + "CapabilityDrop": ["chown"]},
    "sysctls": {CONTAINER + "Sysctls": {"net.core.somaxconn": "100"}},
    "ulimits": {CONTAINER + "Ulimits": [{"Name": "nofile", "Soft": 100, "Hard": 200}]},
    "privileges": {CONTAINER + "Privileges": {"NoNewPrivileges": True}},
    "health": {CONTAINER + "Healthcheck": {"Test": ["CMD", "true"], "Interval": SECOND, "Retries": 2}},
    "no-health": {CONTAINER + "Healthcheck": {"Test": ["NONE"]}},
    "short-health-interval": {CONTAINER + "Healthcheck": {"Test": ["CMD", "true"], "Interval": 5}},
    "unknown-health-test": {CONTAINER + "Healthcheck": {"Test": ["true"]}},
    "negative-health-retries": {CONTAINER + "Healthcheck": {"Retries": -1}},
    "unknown-signal": {CONTAINER + "StopSignal": "OTHER"},
    "unknown-capability": {CONTAINER + "CapabilityAdd": ["OTHER"]},
    "unknown-log-driver": {TASK + "LogDriver": {"Name": "other"}},
    "unknown-log-option": {TASK + "LogDriver": {"Name": "json-file", "Options": {"other": "1"}}},
    "windows-isolation": {CONTAINER + "Isolation": "hyperv"},
    "host-with-colon": {CONTAINER + "Hosts": ["one:192.0.2.1"]},
    "no-image": {CONTAINER + "Image": ""},
    "invalid-image": {CONTAINER + "Image": "localhost:5000/UPPER"},
    "no-container": {TASK + "ContainerSpec": None},
    "volume": mounts({"Type": "volume", "Source": "data", "VolumeOptions": {"NoCopy": True}}),
    "bind": mounts({"Type": "bind", "Source": "/tmp", "ReadOnly": True}),
    "tmpfs": mounts({"Type": "tmpfs", "TmpfsOptions": {"SizeBytes": 1 << 20}}),
    "mount-without-type": mounts({"Source": "/tmp"}),
    "duplicate-mount": mounts({"Type": "tmpfs"}, {"Type": "tmpfs"}),
    "relative-mount": mounts({"Type": "tmpfs", "Target": "data"}),
    "unknown-mount-type": mounts({"Type": "other"}),
    "secret": {CONTAINER + "Secrets": [file_reference("Secret", "x-a")]},
    "no-secrets": {CONTAINER + "Secrets": None, CONTAINER + "Configs": None},
    "missing-secret": {CONTAINER + "Secrets": [file_reference("Secret", "missing")]},
    "secret-without-id": {CONTAINER + "Secrets": [file_reference("Secret", "x-a", SecretID="")]},
    "duplicate-secret-target": {CONTAINER + "Secrets": [file_reference("Secret", name) for name in OBJECTS[:2]]},
    "config": {CONTAINER + "Configs": [file_reference("Config", "x-a", "/etc/file")]},
    "missing-config": {CONTAINER + "Configs": [file_reference("Config", "missing")]},
    "resources": {TASK + "Resources": {"Limits": {"NanoCPUs": SECOND, "Pids": 9}, "Reservations": {"MemoryBytes": 1 << 23}}},
    "little-memory": {TASK + "Resources": {"Limits": {"MemoryBytes": 1000}}},
    "little-cpu": {TASK + "Resources": {"Limits": {"NanoCPUs": 10}}},
    "reservation-above-limit": {TASK + "Resources": {"Limits": {"MemoryBytes": 1 << 23}, "Reservations": {"MemoryBytes": 1 << 24}}},
    "restart": {TASK + "RestartPolicy": {"Condition": "on-failure", "Delay": SECOND, "MaxAttempts": 2}},
    "empty-restart": {TASK + "RestartPolicy": {}},
    "unknown-restart": {TASK + "RestartPolicy": {"Condition": "other"}},
    "negative-restart-delay": {TASK + "RestartPolicy": {"Delay": -1}},
    "constraint": {TASK + "Placement": {"Constraints": ["node.labels.zone == a"], "MaxReplicas": 2}},
    "unknown-constraint": {TASK + "Placement": {"Constraints": ["other==a"]}},
    "invalid-constraint": {TASK + "Placement": {"Constraints": ["node.role"]}},
    "preference": {TASK + "Placement": {"Preferences": [{"Spread": {"SpreadDescriptor": "node.labels.zone"}}]}},
    "unknown-preference": {TASK + "Placement": {"Preferences": [{"Spread": {"SpreadDescriptor": "zone"}}]}},
    "log-driver": {TASK + "LogDriver": {"Name": "json-file", "Options": {"max-size": "1m"}}},
    "force": {TASK + "ForceUpdate": 1},
    "network": {TASK + "Networks": [{"Target": "x-a", "Aliases": ["alias"]}]},
    "two-networks": {TASK + "Networks": [{"Target": "x-b"}, {"Target": "x-a"}]},
    "no-networks": {TASK + "Networks": None},
    "missing-network": {TASK + "Networks": [{"Target": "missing"}]},
    "ingress-network": {TASK + "Networks": [{"Target": "ingress"}]},
    "update": {"UpdateConfig": {"Parallelism": 2, "Order": "start-first", "Monitor": SECOND, "MaxFailureRatio": 0.5}},
    "rollback": {"RollbackConfig": {"FailureAction": "continue"}},
    "unknown-order": {"UpdateConfig": {"Order": "other"}},
    "unknown-failure-action": {"UpdateConfig": {"FailureAction": "other"}},
    "large-failure-ratio": {"UpdateConfig": {"MaxFailureRatio": 2}},
    "negative-update-delay": {"UpdateConfig": {"Delay": -1}},
    "global": {"Mode": {"Global": {}}},
    "global-job": {"Mode": {"GlobalJob": {}}},
    "job-with-update": {"Mode": {"GlobalJob": {}}, "UpdateConfig": {}},
    "job-with-rollback": {"Mode": {"GlobalJob": {}}, "RollbackConfig": {}},
    "two-modes": {"Mode": {"Global": {}, "Replicated": {}}},
    "port": ports({"PublishedPort": 8080}),
    "tcp-and-udp": ports({"PublishedPort": 8080}, {"PublishedPort": 8080, "Protocol": "udp"}),
    "allocated-port": ports({"Name": "web"}),
    "host-port": ports({"PublishedPort": 8080, "PublishMode": "host"}),
    "duplicate-port": ports({"PublishedPort": 8081}, {"PublishedPort": 8081, "TargetPort": 81}),
    "sctp": ports({"PublishedPort": 8083, "Protocol": "sctp"}),
    "protocol-in-capitals": ports({"PublishedPort": 8084, "Protocol": "UDP"}),
    "no-ports": ports(),
    "dnsrr": ports(mode="dnsrr"),
    "dnsrr-with-port": ports({"PublishedPort": 8082}, mode="dnsrr"),
    "unknown-endpoint-mode": ports(mode="other"),
}

NETWORK: dict[str, Edit] = {
    "attachable": {"Attachable": True},
    "internal": {"Internal": True},
    "options": {"Options": {"com.docker.network.driver.mtu": "1400"}},
    "subnet": pool(Subnet="10.90.0.0/24"),
    "gateway": pool(Subnet="10.91.0.0/24", Gateway="10.91.0.9", IPRange="10.91.0.0/25"),
    "two-subnets": {"IPAM": {"Config": [{"Subnet": "10.95.0.0/24"}, {"Subnet": "10.96.0.0/24"}]}},
    "invalid-subnet": pool(Subnet="10.92.0.0"),
    "foreign-gateway": pool(Subnet="10.93.0.0/24", Gateway="10.94.0.1"),
    "second-ingress": {"Ingress": True},
    "predefined-name": {"Name": "host"},
}

CONTENT: dict[str, Edit] = {
    "other-data": {"Data": "b3RoZXI="},
    "no-data": {"Data": None},
    "large-data": {"Data": "AAAA" * 350_000},
    "templating": {"Templating": {"Name": "golang"}},
    "no-name": {"Name": ""},
}

NODE: dict[str, Edit] = {
    "pause": {"Availability": "pause"},
    "drain": {"Availability": "drain"},
    "unknown-availability": {"Availability": "other"},
    "demotion": {"Role": "worker"},
    "unknown-role": {"Role": "other"},
    "name": {"Name": "first"},
}

CASES = {
    "networks": COMMON | NAMES | NETWORK,
    "secrets": COMMON | NAMES | CONTENT,
    "configs": COMMON | NAMES | CONTENT,
    "services": COMMON | NAMES | SERVICE,
    "nodes": COMMON | NODE,
}

# Services have no replicas and the node is not active, so that no response depends on the progress of a task.
BASE: dict[str, Edit] = {
    "networks": {"Driver": "overlay"},
    "secrets": {"Data": "ZGF0YQ=="},
    "configs": {"Data": "ZGF0YQ=="},
    "services": {CONTAINER + "Image": IMAGE, "Mode": {"Replicated": {"Replicas": 0}}},
}

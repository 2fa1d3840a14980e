components:
  schemas:
    ContainerConfig:
      type: object
      description: The portable part of a container's configuration, independent of the host.
      properties:
        Hostname: {type: string}
        Domainname: {type: string}
        User: {type: string, description: 'The user name or ID, optionally with a group: `user:group`.'}
        AttachStdin:
          type: boolean
          description: Whether the client that creates the container attaches to standard input.
        AttachStdout: {type: boolean}
        AttachStderr: {type: boolean}
        ExposedPorts:
          type: object
          additionalProperties: {$ref: '#/components/schemas/EmptyObject'}
          description: The ports on which the container listens, such as `80/tcp`.
        Tty: {type: boolean}
        OpenStdin: {type: boolean, description: Whether standard input stays open while no client is attached.}
        StdinOnce:
          type: boolean
          description: Whether standard input is closed when the first attached client disconnects.
        Env:
          type: [array, 'null']
          items: {type: string}
          description: '`KEY=value` pairs; `KEY` alone removes a variable of the image.'
        Cmd: {type: [array, 'null'], items: {type: string}, description: The command; null selects the image's.}
        Healthcheck:
          $ref: '#/components/schemas/Healthcheck'
          description: The health check; absent selects the image's.
        ArgsEscaped: {type: boolean, description: Whether the command is already escaped for Windows.}
        Image: {type: string, description: The image reference as given by the user.}
        Volumes:
          type: object
          additionalProperties: {$ref: '#/components/schemas/EmptyObject'}
          description: The paths at which anonymous volumes are mounted.
        WorkingDir: {type: string}
        Entrypoint:
          type: [array, 'null']
          items: {type: string}
          description: The entrypoint; null selects the image's.
        NetworkDisabled: {type: boolean}
        MacAddress: {type: string, description: 'The MAC address, deprecated in favor of that in `EndpointSettings`.'}
        OnBuild: {type: [array, 'null'], items: {type: string}, description: '`ONBUILD` instructions of the image.'}
        Labels: {$ref: '#/components/schemas/StringMap'}
        StopSignal: {type: string}
        StopTimeout:
          type: integer
          description: The seconds between the stop signal and `SIGKILL`; negative values wait forever.
        Shell:
          type: array
          items: {type: string}
          description: The shell for the shell form of `CMD`, `ENTRYPOINT` and `HEALTHCHECK`.

    NetworkingConfig:
      type: object
      description: The endpoints of a new container.
      properties:
        EndpointsConfig:
          type: object
          additionalProperties: {$ref: '#/components/schemas/EndpointSettings'}
          description: The endpoints by network name.

    EndpointSettings:
      type: object
      description: "A container's endpoint on one network: the requested settings and the assigned addresses."
      properties:
        IPAMConfig:
          anyOf: [{$ref: '#/components/schemas/EndpointIpam'}, {type: 'null'}]
          description: The requested addresses.
        Links: {type: [array, 'null'], items: {type: string}, description: Legacy links to other containers.}
        Aliases:
          type: [array, 'null']
          items: {type: string}
          description: Additional DNS names of the container on this network.
        MacAddress: {type: string}
        DriverOpts: {type: [object, 'null'], additionalProperties: {type: string}}
        GwPriority:
          type: integer
          description: The priority for the choice of the default gateway; the highest value wins.
        NetworkID: {type: string}
        EndpointID: {type: string}
        Gateway: {type: string}
        IPAddress: {type: string}
        IPPrefixLen: {type: integer}
        IPv6Gateway: {type: string}
        GlobalIPv6Address: {type: string}
        GlobalIPv6PrefixLen: {type: integer}
        DNSNames:
          type: [array, 'null']
          items: {type: string}
          description: The DNS names that resolve to this endpoint.

    EndpointIpam:
      type: object
      description: The requested addresses of an endpoint.
      properties:
        IPv4Address: {type: string}
        IPv6Address: {type: string}
        LinkLocalIPs: {type: array, items: {type: string}}

    HostConfig:
      type: object
      description: The host-dependent part of a container's configuration.
      properties:
        Binds:
          type: [array, 'null']
          items: {type: string}
          description: Bind mounts and volumes in the short syntax `source:target[:options]`.
        ContainerIDFile: {type: string, description: A file to which the client writes the container's ID.}
        LogConfig: {$ref: '#/components/schemas/LogConfig'}
        NetworkMode:
          type: string
          description: '`default`, `bridge`, `host`, `none`, `container:NAME` or the name of a network.'
        PortBindings:
          type: object
          additionalProperties: {type: array, items: {$ref: '#/components/schemas/PortBinding'}}
          description: The host ports by container port, such as `80/tcp`.
        RestartPolicy: {$ref: '#/components/schemas/ContainerRestartPolicy'}
        AutoRemove: {type: boolean, description: Whether the container is removed when it exits.}
        VolumeDriver: {type: string, description: The driver for volumes created together with the container.}
        VolumesFrom:
          type: [array, 'null']
          items: {type: string}
          description: Containers whose volumes are mounted too, each as `NAME[:ro]`.
        ConsoleSize:
          type: array
          items: {type: integer}
          minItems: 2
          maxItems: 2
          description: The height and width of the client's terminal.
        Annotations: {$ref: '#/components/schemas/StringMap', description: Metadata for the OCI runtime.}
        CapAdd:
          type: [array, 'null']
          items: {type: string}
          description: The capabilities in addition to the default ones.
        CapDrop: {type: [array, 'null'], items: {type: string}, description: The default capabilities to drop.}
        CgroupnsMode: {type: string, description: '`host` or `private`; empty selects the default.'}
        Dns: {type: array, items: {type: string}}
        DnsOptions: {type: array, items: {type: string}}
        DnsSearch: {type: array, items: {type: string}}
        ExtraHosts:
          type: [array, 'null']
          items: {type: string}
          description: Additional entries of `/etc/hosts`, each as `NAME:ADDRESS`.
        GroupAdd: {type: [array, 'null'], items: {type: string}, description: The supplementary groups.}
        IpcMode:
          type: string
          description: '`none`, `private`, `shareable`, `host` or `container:NAME`; empty selects the default.'
        Cgroup: {type: string, description: The container whose cgroup is shared.}
        Links:
          type: [array, 'null']
          items: {type: string}
          description: Legacy links to other containers, each as `NAME:ALIAS`.
        OomScoreAdj: {type: integer, description: "The adjustment of the kernel's OOM score, from -1000 to 1000."}
        PidMode: {type: string, description: '`host` or `container:NAME`; empty selects a private PID namespace.'}
        Privileged:
          type: boolean
          description: >-
            Whether the container runs with extended privileges: all capabilities, and access to all devices.
        PublishAllPorts: {type: boolean, description: Whether all exposed ports are published on ephemeral host ports.}
        ReadonlyRootfs: {type: boolean, description: Whether the root file system is mounted read-only.}
        SecurityOpt:
          type: [array, 'null']
          items: {type: string}
          description: Options for AppArmor, seccomp and other security modules.
        StorageOpt: {$ref: '#/components/schemas/StringMap', description: Options of the storage driver.}
        Tmpfs: {$ref: '#/components/schemas/StringMap', description: 'tmpfs mounts: their options by path.'}
        UTSMode: {type: string, description: '`host`; empty selects a private UTS namespace.'}
        UsernsMode: {type: string, description: '`host`; empty selects the default.'}
        ShmSize: {type: integer, description: The size of `/dev/shm` in bytes; 0 selects the default.}
        Sysctls: {$ref: '#/components/schemas/StringMap', description: Kernel parameters in the container's namespaces.}
        Runtime: {type: string, description: The OCI runtime; empty selects the default.}
        Isolation: {type: string, description: Only for Windows.}
        CpuShares: {type: integer, description: The relative CPU weight.}
        Memory: {type: integer, description: The memory limit in bytes.}
        NanoCpus: {type: integer, description: The CPU limit in billionths of a CPU.}
        CgroupParent: {type: string, description: The parent of the container's cgroup.}
        BlkioWeight: {type: integer, description: The relative block I/O weight.}
        BlkioWeightDevice:
          type: array
          items: {$ref: '#/components/schemas/WeightDevice'}
          description: The relative block I/O weight by device.
        BlkioDeviceReadBps:
          type: array
          items: {$ref: '#/components/schemas/ThrottleDevice'}
          description: The read limits in bytes per second.
        BlkioDeviceWriteBps:
          type: array
          items: {$ref: '#/components/schemas/ThrottleDevice'}
          description: The write limits in bytes per second.
        BlkioDeviceReadIOps:
          type: array
          items: {$ref: '#/components/schemas/ThrottleDevice'}
          description: The read limits in operations per second.
        BlkioDeviceWriteIOps:
          type: array
          items: {$ref: '#/components/schemas/ThrottleDevice'}
          description: The write limits in operations per second.
        CpuPeriod: {type: integer, description: The CFS period in microseconds.}
        CpuQuota: {type: integer, description: The CFS quota in microseconds per period.}
        CpuRealtimePeriod: {type: integer, description: The period for real-time scheduling in microseconds.}
        CpuRealtimeRuntime:
          type: integer
          description: The runtime for real-time scheduling in microseconds per period.
        CpusetCpus: {type: string, description: 'The allowed CPUs, such as `0-2,7`.'}
        CpusetMems: {type: string, description: The allowed NUMA nodes.}
        Devices:
          type: array
          items: {$ref: '#/components/schemas/DeviceMapping'}
          description: The host devices to add.
        DeviceCgroupRules:
          type: [array, 'null']
          items: {type: string}
          description: Additional rules of the device cgroup, such as `c 13:* rwm`.
        DeviceRequests:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/DeviceRequest'}
          description: Devices requested from a device driver, such as GPUs.
        MemoryReservation:
          type: integer
          description: The soft memory limit in bytes, applied under memory pressure.
        MemorySwap: {type: integer, description: The limit of memory plus swap in bytes; -1 means unlimited.}
        MemorySwappiness: {type: [integer, 'null'], description: The swappiness from 0 to 100; -1 selects the host's.}
        OomKillDisable:
          type: [boolean, 'null']
          description: Whether processes are blocked instead of killed when the memory limit is reached.
        PidsLimit:
          type: [integer, 'null']
          description: The maximum number of processes and threads; 0 and -1 mean unlimited.
        Ulimits: {type: array, items: {$ref: '#/components/schemas/Ulimit'}}
        CpuCount: {type: integer, description: Only for Windows.}
        CpuPercent: {type: integer, description: Only for Windows.}
        IOMaximumIOps: {type: integer, description: Only for Windows.}
        IOMaximumBandwidth: {type: integer, description: Only for Windows.}
        Mounts: {type: array, items: {$ref: '#/components/schemas/Mount'}, description: Mounts in the long syntax.}
        MaskedPaths:
          type: [array, 'null']
          items: {type: string}
          description: Paths in `/proc` and `/sys` to hide; null selects the default ones.
        ReadonlyPaths:
          type: [array, 'null']
          items: {type: string}
          description: Paths in `/proc` and `/sys` to make read-only; null selects the default ones.
        Init:
          type: boolean
          description: Whether an init process forwards signals and reaps zombies; absent selects the default.

    LogConfig:
      type: object
      description: The logging driver and its options.
      properties:
        Type: {type: string, description: The driver; empty selects the default.}
        Config: {$ref: '#/components/schemas/StringMap'}

    PortBinding:
      type: object
      description: A host address and port to which a container port is published.
      properties:
        HostIp: {type: string, description: An address of the host; empty selects all addresses.}
        HostPort: {type: string, description: A port or a port range of the host; empty selects an ephemeral port.}

    ContainerRestartPolicy:
      type: object
      description: The policy for restarting a container after it exits.
      properties:
        Name: {type: string, description: '`no`, `always`, `unless-stopped` or `on-failure`; empty means `no`.'}
        MaximumRetryCount:
          type: integer
          description: The maximum number of restarts for `on-failure`; 0 means unlimited.

    ContainerResources:
      type: object
      description: The resource limits and devices of a container. 0 and empty values mean unlimited.
      properties:
        CpuShares: {type: integer, description: The relative CPU weight.}
        Memory: {type: integer, description: The memory limit in bytes.}
        NanoCpus: {type: integer, description: The CPU limit in billionths of a CPU.}
        CgroupParent: {type: string, description: The parent of the container's cgroup.}
        BlkioWeight: {type: integer, description: The relative block I/O weight.}
        BlkioWeightDevice:
          type: array
          items: {$ref: '#/components/schemas/WeightDevice'}
          description: The relative block I/O weight by device.
        BlkioDeviceReadBps:
          type: array
          items: {$ref: '#/components/schemas/ThrottleDevice'}
          description: The read limits in bytes per second.
        BlkioDeviceWriteBps:
          type: array
          items: {$ref: '#/components/schemas/ThrottleDevice'}
          description: The write limits in bytes per second.
        BlkioDeviceReadIOps:
          type: array
          items: {$ref: '#/components/schemas/ThrottleDevice'}
          description: The read limits in operations per second.
        BlkioDeviceWriteIOps:
          type: array
          items: {$ref: '#/components/schemas/ThrottleDevice'}
          description: The write limits in operations per second.
        CpuPeriod: {type: integer, description: The CFS period in microseconds.}
        CpuQuota: {type: integer, description: The CFS quota in microseconds per period.}
        CpuRealtimePeriod: {type: integer, description: The period for real-time scheduling in microseconds.}
        CpuRealtimeRuntime:
          type: integer
          description: The runtime for real-time scheduling in microseconds per period.
        CpusetCpus: {type: string, description: 'The allowed CPUs, such as `0-2,7`.'}
        CpusetMems: {type: string, description: The allowed NUMA nodes.}
        Devices:
          type: array
          items: {$ref: '#/components/schemas/DeviceMapping'}
          description: The host devices to add.
        DeviceCgroupRules:
          type: [array, 'null']
          items: {type: string}
          description: Additional rules of the device cgroup, such as `c 13:* rwm`.
        DeviceRequests:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/DeviceRequest'}
          description: Devices requested from a device driver, such as GPUs.
        MemoryReservation:
          type: integer
          description: The soft memory limit in bytes, applied under memory pressure.
        MemorySwap: {type: integer, description: The limit of memory plus swap in bytes; -1 means unlimited.}
        MemorySwappiness: {type: [integer, 'null'], description: The swappiness from 0 to 100; -1 selects the host's.}
        OomKillDisable:
          type: [boolean, 'null']
          description: Whether processes are blocked instead of killed when the memory limit is reached.
        PidsLimit:
          type: [integer, 'null']
          description: The maximum number of processes and threads; 0 and -1 mean unlimited.
        Ulimits: {type: array, items: {$ref: '#/components/schemas/Ulimit'}}
        CpuCount: {type: integer, description: Only for Windows.}
        CpuPercent: {type: integer, description: Only for Windows.}
        IOMaximumIOps: {type: integer, description: Only for Windows.}
        IOMaximumBandwidth: {type: integer, description: Only for Windows.}

    WeightDevice:
      type: object
      description: The block I/O weight of a device.
      properties:
        Path: {type: string, description: The path of the device node.}
        Weight: {type: integer, description: From 10 to 1000.}

    ThrottleDevice:
      type: object
      description: A block I/O limit of a device.
      properties:
        Path: {type: string, description: The path of the device node.}
        Rate: {type: integer, description: Bytes or operations per second.}

    DeviceMapping:
      type: object
      description: A host device that is available in the container.
      properties:
        PathOnHost: {type: string, description: The path of the device node on the host.}
        PathInContainer: {type: string, description: The path of the device node in the container.}
        CgroupPermissions:
          type: string
          description: 'The allowed operations: any of `r` (read), `w` (write) and `m` (mknod).'

    DeviceRequest:
      type: object
      description: A request for devices from a device driver.
      properties:
        Driver: {type: string}
        Count: {type: integer, description: The number of devices; -1 means all.}
        DeviceIDs:
          type: [array, 'null']
          items: {type: string}
          description: The requested device IDs, as an alternative to the count.
        Capabilities:
          type: [array, 'null']
          items: {type: array, items: {type: string}}
          description: 'The required capabilities: alternatives, each a list of capabilities that are all required.'
        Options: {$ref: '#/components/schemas/StringMap'}

components:
  schemas:
    ContainerSpec:
      type: object
      description: The container in the spec of a task.
      properties:
        Image: {type: string}
        Labels: {$ref: '#/components/schemas/StringMap'}
        Command: {type: array, items: {type: string}}
        Args: {type: array, items: {type: string}}
        Hostname: {type: string}
        Env: {type: array, items: {type: string}}
        Dir: {type: string}
        User: {type: string}
        Groups: {type: array, items: {type: string}}
        Privileges: {$ref: '#/components/schemas/Privileges'}
        Init: {type: boolean}
        StopSignal: {type: string}
        TTY: {type: boolean}
        OpenStdin: {type: boolean}
        ReadOnly: {type: boolean}
        Mounts: {type: array, items: {$ref: '#/components/schemas/Mount'}}
        StopGracePeriod: {type: integer, description: Nanoseconds.}
        Healthcheck: {$ref: '#/components/schemas/Healthcheck'}
        Hosts: {type: array, items: {type: string}}
        DNSConfig: {$ref: '#/components/schemas/DnsConfig'}
        Secrets: {type: array, items: {$ref: '#/components/schemas/SecretReference'}}
        Configs: {type: array, items: {$ref: '#/components/schemas/ConfigReference'}}
        Isolation: {type: string}
        Sysctls: {$ref: '#/components/schemas/StringMap'}
        CapabilityAdd: {type: array, items: {type: string}}
        CapabilityDrop: {type: array, items: {type: string}}
        Ulimits: {type: array, items: {$ref: '#/components/schemas/Ulimit'}}
        OomScoreAdj: {type: integer}

    Privileges:
      type: object
      description: Security settings of a container.
      properties:
        CredentialSpec:
          anyOf: [{$ref: '#/components/schemas/CredentialSpec'}, {type: 'null'}]
          description: A Windows credential.
        SELinuxContext: {description: SELinux labels.}
        Seccomp: {$ref: '#/components/schemas/Seccomp', description: The seccomp filter of system calls.}
        AppArmor: {$ref: '#/components/schemas/AppArmor'}
        NoNewPrivileges: {type: boolean, description: 'Sets `no_new_privs`, so that processes cannot gain privileges.'}

    CredentialSpec:
      type: object
      description: The source of a Windows credential spec; exactly one field is set.
      properties:
        Config: {type: string, description: The id of a config.}
        File: {type: string, description: A file of the host.}
        Registry: {type: string, description: A value of the host's registry.}

    Seccomp:
      type: object
      description: The seccomp filter of a container.
      properties:
        Mode: {type: string, description: '`default`, `unconfined` or `custom`.'}
        Profile: {type: string, description: 'The profile in base64, for `custom`.'}

    AppArmor:
      type: object
      description: The AppArmor profile of a container.
      properties:
        Mode: {type: string, description: '`default` or `disabled`.'}

    Healthcheck:
      type: object
      description: The health check of a container; durations are in nanoseconds.
      properties:
        Test:
          type: array
          items: {type: string}
          description: '`NONE`, or `CMD` with arguments, or `CMD-SHELL` with a line.'
        Interval: {type: integer, description: Interval between checks.}
        Timeout: {type: integer, description: Timeout of a check.}
        StartPeriod: {type: integer, description: Time after the start in which failures do not count.}
        StartInterval: {type: integer, description: Interval between checks in the start period.}
        Retries: {type: integer, description: Number of failures in a row until the container is unhealthy.}

    DnsConfig:
      type: object
      description: DNS configuration of a container.
      properties:
        Nameservers: {type: array, items: {type: string}, description: Addresses of nameservers.}
        Search: {type: array, items: {type: string}}
        Options: {type: array, items: {type: string}, description: Options of `resolv.conf`.}

    Ulimit:
      type: object
      description: A resource limit (ulimit) of a container's processes.
      properties:
        Name: {type: string, description: 'The name, such as `nofile`.'}
        Hard: {type: integer}
        Soft: {type: integer}

    Driver:
      type: object
      description: A driver and its options.
      properties:
        Name: {type: string}
        Options: {$ref: '#/components/schemas/StringMap'}

    Mount:
      type: object
      description: A mount in a container.
      properties:
        Type: {type: string, description: '`bind`, `volume`, `tmpfs` or `image`; empty means `bind`, as in Swarm.'}
        Source: {type: string, description: 'A host path, or the name of a volume or an image.'}
        Target: {type: string, description: The path inside the container.}
        ReadOnly: {type: boolean}
        Consistency: {type: string, description: A hint that Linux ignores.}
        BindOptions: {$ref: '#/components/schemas/BindOptions'}
        VolumeOptions: {$ref: '#/components/schemas/VolumeOptions'}
        ImageOptions: {$ref: '#/components/schemas/ImageOptions'}
        TmpfsOptions: {$ref: '#/components/schemas/TmpfsOptions'}

    BindOptions:
      type: object
      description: Options of a bind mount.
      properties:
        Propagation: {type: string, description: The propagation of mounts between the container and the host.}
        NonRecursive: {type: boolean, description: Excludes mounts below the source.}
        CreateMountpoint: {type: boolean, description: Creates a missing source.}
        ReadOnlyNonRecursive: {type: boolean, description: Keeps mounts below a read-only one writable.}
        ReadOnlyForceRecursive: {type: boolean, description: Fails if mounts below cannot be made read-only.}

    VolumeOptions:
      type: object
      description: Options of a volume.
      properties:
        NoCopy: {type: boolean, description: 'Keeps a new volume empty, instead of populating it from the image.'}
        Labels: {$ref: '#/components/schemas/StringMap', description: Labels of a new volume.}
        Subpath: {type: string, description: A path inside the volume.}
        DriverConfig: {$ref: '#/components/schemas/Driver', description: The driver of a new volume.}

    ImageOptions:
      type: object
      description: Options of an image mount.
      properties:
        Subpath: {type: string, description: A path inside the image.}

    TmpfsOptions:
      type: object
      description: Options of a tmpfs mount.
      properties:
        SizeBytes: {type: integer}
        Mode: {type: integer, description: The mode of its root directory.}
        Options: {type: array, items: {type: array, items: {type: string}}, description: Further mount options.}

    NetworkAttachmentConfig:
      type: object
      description: A network in the spec of a task.
      properties:
        Target: {type: string, description: The network's id or name.}
        Aliases: {type: array, items: {type: string}, description: Further DNS names on that network.}
        DriverOpts: {$ref: '#/components/schemas/StringMap'}

    TaskResources:
      type: object
      description: Limits and reservations of a task.
      properties:
        Limits: {$ref: '#/components/schemas/Limits'}
        Reservations: {$ref: '#/components/schemas/Reservations'}
        SwapBytes: {type: integer, description: Bytes of swap in addition to the memory limit; -1 means unlimited.}
        MemorySwappiness: {type: integer, description: From 0 to 100; -1 selects that of the node.}

    Limits:
      type: object
      description: Resource limits of a task; 0 means unlimited.
      properties:
        NanoCPUs: {type: integer, description: Billionths of a CPU.}
        MemoryBytes: {type: integer, description: Bytes of memory.}
        Pids: {type: integer, description: Number of processes and threads.}

    Reservations:
      type: object
      description: Resources that are reserved for a task.
      properties:
        NanoCPUs: {type: integer, description: Billionths of a CPU.}
        MemoryBytes: {type: integer, description: Bytes of memory.}
        GenericResources:
          type: array
          items: {$ref: '#/components/schemas/GenericResource'}
          description: Counted or named resources.

    GenericResource:
      type: object
      description: A generic resource of a node; exactly one field is set.
      properties:
        NamedResourceSpec: {$ref: '#/components/schemas/NamedResource', description: A resource with a name.}
        DiscreteResourceSpec: {$ref: '#/components/schemas/DiscreteResource', description: A counted resource.}

    NamedResource:
      type: object
      description: A generic resource with a name.
      properties:
        Kind: {type: string}
        Value: {type: string, description: The name of the resource.}

    DiscreteResource:
      type: object
      description: A counted generic resource.
      properties:
        Kind: {type: string}
        Value: {type: integer}

    Platform:
      type: object
      description: 'A platform as in Swarm: `linux`, `x86_64`.'
      properties:
        Architecture: {type: string}
        OS: {type: string}

    TaskSpec:
      type: object
      description: The spec of a service's tasks.
      properties:
        ContainerSpec: {$ref: '#/components/schemas/ContainerSpec'}
        Resources: {$ref: '#/components/schemas/TaskResources'}
        RestartPolicy:
          $ref: '#/components/schemas/TaskRestartPolicy'
          description: The policy for replacing exited tasks.
        Placement: {$ref: '#/components/schemas/Placement'}
        Networks: {type: array, items: {$ref: '#/components/schemas/NetworkAttachmentConfig'}}
        LogDriver: {$ref: '#/components/schemas/Driver'}
        ForceUpdate: {type: integer, description: 'A counter, whose increase replaces all tasks.'}
        Runtime: {type: string, description: '`container` in services; empty in tasks.'}

    TaskRestartPolicy:
      type: object
      description: The restart policy of tasks; durations are in nanoseconds.
      properties:
        Condition: {type: string, description: '`none`, `on-failure` or `any`; empty means `any`.'}
        Delay: {type: integer, description: The delay before a replacement starts.}
        MaxAttempts: {type: integer, description: The maximum of replacements within the window.}
        Window: {type: integer, description: The time over which replacements are counted.}

    Placement:
      type: object
      description: The placement of tasks on nodes.
      properties:
        Constraints: {type: array, items: {type: string}, description: Expressions that a node must match.}
        Preferences: {type: array, items: {$ref: '#/components/schemas/Preference'}}
        MaxReplicas: {type: integer, description: The maximum of tasks per node.}
        Platforms:
          type: array
          items: {$ref: '#/components/schemas/Platform'}
          description: The supported platforms; a node must have one of them.

    Preference:
      type: object
      description: A placement preference.
      properties:
        Spread:
          anyOf: [{$ref: '#/components/schemas/SpreadOver'}, {type: 'null'}]
          description: The only kind of preference.

    SpreadOver:
      type: object
      description: A label by whose values tasks are spread.
      properties:
        SpreadDescriptor: {type: string, description: Such as `node.labels.rack`.}

paths:
  /drover/openapi.json:
    get:
      operationId: getOpenApi
      summary: Get this document
      x-drover-extension: true
      responses:
        '200': {description: The document., content: {application/json: {schema: {type: object}}}}

  /_ping:
    get:
      operationId: ping
      summary: Check that the daemon responds
      responses:
        '200':
          description: '`OK`. The headers `Api-Version` and `Swarm` describe the daemon.'
          content: {text/plain: {}}
    head:
      operationId: pingHead
      summary: Check that the daemon responds, without a body
      responses:
        '200': {description: The headers of `GET /_ping`.}

  /version:
    get:
      operationId: getVersion
      summary: Get the versions of the daemon and the API
      responses:
        '200':
          description: The versions.
          content: {application/json: {schema: {$ref: '#/components/schemas/Version'}}}

  /info:
    get:
      operationId: getInfo
      summary: Describe the daemon and its host
      responses:
        '200':
          description: The description.
          content: {application/json: {schema: {$ref: '#/components/schemas/Info'}}}

  /system/df:
    get:
      operationId: getDiskUsage
      summary: Measure the disk usage
      parameters:
        - name: type
          in: query
          schema: {type: array, items: {type: string}}
          description: '`container`, `image`, `volume` or `build-cache`; by default all.'
        - {name: verbose, in: query, schema: {type: boolean}, description: Includes `Items`.}
      responses:
        '200':
          description: The usage.
          content: {application/json: {schema: {$ref: '#/components/schemas/DiskUsage'}}}

  /auth:
    post:
      operationId: login
      summary: Check credentials with a registry
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/RegistryAuth'}}}}
      responses:
        '200':
          description: The registry accepted them.
          content: {application/json: {schema: {$ref: '#/components/schemas/LoginResponse'}}}

  /plugins:
    get:
      operationId: listPlugins
      summary: List plugins
      responses:
        '200':
          description: 'An empty list: Drover has no plugins.'
          content: {application/json: {schema: {type: array, maxItems: 0}}}

  /plugins/{name}/json:
    get:
      operationId: inspectPlugin
      summary: Describe a plugin
      responses:
        '404':
          description: There is none. Clients that look for a name among all kinds of objects continue.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

components:
  schemas:
    RegistryAuth:
      type: object
      description: Credentials for a registry.
      properties:
        username: {type: string}
        password: {type: string}
        serveraddress: {type: string, description: The address of the registry.}
        identitytoken: {type: string, description: A refresh token in place of a password.}
        registrytoken: {type: string, description: A bearer token in place of both.}

    LoginResponse:
      type: object
      description: The response to valid credentials.
      required: [IdentityToken, Status]
      properties:
        IdentityToken: {type: string, description: A token to store in place of the password; usually empty.}
        Status: {type: string, description: A message for the user.}

    Version:
      type: object
      description: The response to `GET /version`.
      required: [Platform, Components, Version, ApiVersion, MinAPIVersion, GitCommit, GoVersion, Os, Arch]
      properties:
        Platform: {$ref: '#/components/schemas/PlatformName'}
        Components: {type: array, items: {$ref: '#/components/schemas/Component'}}
        Version: {type: string}
        ApiVersion: {type: string, description: The latest version of the API.}
        MinAPIVersion: {type: string, description: The earliest version of the API.}
        GitCommit: {type: string, description: The commit of the source code.}
        GoVersion: {type: string, description: The version of the compiler; the field has Go's in Docker.}
        Os: {type: string}
        Arch: {type: string}
        KernelVersion: {type: string}
        BuildTime: {type: string}

    PlatformName:
      type: object
      description: The product.
      required: [Name]
      properties:
        Name: {type: string}

    Component:
      type: object
      description: A component of the daemon.
      required: [Name, Version]
      properties:
        Name: {type: string}
        Version: {type: string}
        Details: {$ref: '#/components/schemas/StringMap', description: Further properties.}

    Info:
      type: object
      description: The response to `GET /info`.
      required: [ID, Containers, ContainersRunning, ContainersPaused, ContainersStopped, Images, Driver, DriverStatus,
        Plugins, MemoryLimit, SwapLimit, CpuCfsPeriod, CpuCfsQuota, CPUShares, CPUSet, PidsLimit, IPv4Forwarding, Debug,
        NFd, OomKillDisable, NGoroutines, SystemTime, LoggingDriver, CgroupDriver, NEventsListener, KernelVersion,
        OperatingSystem, OSVersion, OSType, Architecture, IndexServerAddress, RegistryConfig, NCPU, MemTotal,
        GenericResources, DockerRootDir, HttpProxy, HttpsProxy, NoProxy, Name, Labels, ExperimentalBuild, ServerVersion,
        Runtimes, DefaultRuntime, Swarm, LiveRestoreEnabled, Isolation, InitBinary, ContainerdCommit, RuncCommit,
        InitCommit, SecurityOptions, CDISpecDirs, Warnings]
      properties:
        ID: {type: string}
        Containers: {type: integer}
        ContainersRunning: {type: integer}
        ContainersPaused: {type: integer}
        ContainersStopped: {type: integer}
        Images: {type: integer}
        Driver: {type: string}
        DriverStatus: {type: array, items: {type: array, items: {type: string}, minItems: 2, maxItems: 2}}
        Plugins: {$ref: '#/components/schemas/Plugins'}
        MemoryLimit: {type: boolean}
        SwapLimit: {type: boolean}
        CpuCfsPeriod: {type: boolean}
        CpuCfsQuota: {type: boolean}
        CPUShares: {type: boolean}
        CPUSet: {type: boolean}
        PidsLimit: {type: boolean}
        IPv4Forwarding: {type: boolean}
        Debug: {type: boolean}
        NFd: {type: integer}
        OomKillDisable: {type: boolean}
        NGoroutines: {type: integer}
        SystemTime: {type: string}
        LoggingDriver: {type: string}
        CgroupDriver: {type: string}
        CgroupVersion: {type: string}
        NEventsListener: {type: integer}
        KernelVersion: {type: string}
        OperatingSystem: {type: string}
        OSVersion: {type: string}
        OSType: {type: string}
        Architecture: {type: string}
        IndexServerAddress: {type: string}
        RegistryConfig: {$ref: '#/components/schemas/RegistryConfig'}
        NCPU: {type: integer}
        MemTotal: {type: integer}
        GenericResources: {type: [array, 'null'], items: {$ref: '#/components/schemas/GenericResource'}}
        DockerRootDir: {type: string}
        HttpProxy: {type: string}
        HttpsProxy: {type: string}
        NoProxy: {type: string}
        Name: {type: string}
        Labels: {type: array, items: {type: string}}
        ExperimentalBuild: {type: boolean}
        ServerVersion: {type: string}
        Runtimes: {type: object, additionalProperties: {$ref: '#/components/schemas/Runtime'}}
        DefaultRuntime: {type: string}
        Swarm: {$ref: '#/components/schemas/SwarmInfo'}
        LiveRestoreEnabled: {type: boolean}
        Isolation: {type: string}
        InitBinary: {type: string}
        ContainerdCommit: {$ref: '#/components/schemas/Commit'}
        RuncCommit: {$ref: '#/components/schemas/Commit'}
        InitCommit: {$ref: '#/components/schemas/Commit'}
        SecurityOptions: {type: array, items: {type: string}}
        CDISpecDirs: {type: array, items: {type: string}}
        DiscoveredDevices: {type: array, items: {$ref: '#/components/schemas/DiscoveredDevice'}}
        DefaultAddressPools:
          type: array
          items: {type: object, properties: {Base: {type: string}, Size: {type: integer}}}
        FirewallBackend: {type: object, properties: {Driver: {type: string}}}
        Warnings: {type: [array, 'null'], items: {type: string}}

    DiscoveredDevice:
      type: object
      description: A device that containers can request.
      required: [Source, ID]
      properties:
        Source: {type: string, description: 'The device driver, such as `cdi`.'}
        ID: {type: string}

    Plugins:
      type: object
      description: The available drivers, by type.
      required: [Volume, Network, Authorization, Log]
      properties:
        Volume: {type: array, items: {type: string}}
        Network: {type: array, items: {type: string}}
        Authorization: {type: [array, 'null'], items: {type: string}}
        Log: {type: array, items: {type: string}}

    RegistryConfig:
      type: object
      description: The configuration of registries.
      required: [InsecureRegistryCIDRs, IndexConfigs, Mirrors]
      properties:
        InsecureRegistryCIDRs:
          type: array
          items: {type: string}
          description: Networks in which registries may use plain HTTP.
        IndexConfigs:
          type: object
          additionalProperties: {$ref: '#/components/schemas/RegistryIndex'}
          description: Settings by name.
        Mirrors: {type: [array, 'null'], items: {type: string}, description: The mirrors of Docker Hub.}

    Runtime:
      type: object
      description: A container runtime.
      properties:
        path: {type: string, description: The path of its program.}

    Commit:
      type: object
      description: The commit of a program's source code.
      required: [ID]
      properties:
        ID: {type: string}

    SwarmInfo:
      type: object
      description: The cluster membership of this node.
      required: [NodeID, NodeAddr, LocalNodeState, ControlAvailable, Error, RemoteManagers]
      properties:
        NodeID: {type: string}
        NodeAddr: {type: string}
        TranslatedAddr: {type: string, description: The address of this host to which NAT translates the data path address.}
        LocalNodeState: {type: string, description: '`inactive`, `pending`, `active`, `error` or `locked`.'}
        ControlAvailable: {type: boolean, description: Set if the node is a manager that can be used.}
        Error: {type: string, description: The reason if the node is not active or does not take its part in the cluster.}
        RemoteManagers:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/Peer'}
          description: The managers that it knows.
        Nodes: {type: integer, description: Number of nodes; only on managers.}
        Managers: {type: integer, description: Number of managers; only on managers.}
        Cluster:
          $ref: '#/components/schemas/Swarm'
          description: The cluster without its join tokens; only on managers.
        Warnings: {type: array, items: {type: string}, description: Messages for the user.}

    Peer:
      type: object
      description: A manager.
      required: [NodeID, Addr]
      properties:
        NodeID: {type: string}
        Addr: {type: string}

    UsageSummary:
      type: object
      description: The number and the size of the objects of one kind.
      required: [ActiveCount, TotalCount, Reclaimable, TotalSize]
      properties:
        ActiveCount: {type: integer, description: The number of objects in use.}
        TotalCount: {type: integer}
        Reclaimable: {type: integer, description: The bytes that the removal of unused objects would free.}
        TotalSize: {type: integer, description: Bytes.}
        Items:
          type: array
          items:
            anyOf:
              - {$ref: '#/components/schemas/ImageSummary'}
              - {$ref: '#/components/schemas/ContainerSummary'}
              - {$ref: '#/components/schemas/Volume'}
              - {$ref: '#/components/schemas/BuildCache'}

    DiskUsage:
      type: object
      description: >-
        The disk usage of the requested kinds of objects: as totals since API 1.52, and as lists with `LayersSize` up to
        that version.
      properties:
        ImageUsage: {$ref: '#/components/schemas/UsageSummary'}
        ContainerUsage: {$ref: '#/components/schemas/UsageSummary'}
        VolumeUsage: {$ref: '#/components/schemas/UsageSummary'}
        BuildCacheUsage: {$ref: '#/components/schemas/UsageSummary'}
        LayersSize: {type: integer, description: 'The total size of all layers in bytes, shared layers counted once.'}
        Registry:
          type: object
          x-drover-extension: true
          description: The blobs of the registry on this node, requested with the images. Absent if there are none.
          required: [TotalCount, ActiveCount, TotalSize, Reclaimable]
          properties:
            TotalCount: {type: integer}
            ActiveCount: {type: integer, description: The number of blobs that pruning keeps.}
            TotalSize: {type: integer, description: 'The size in bytes, including uploads in progress.'}
            Reclaimable: {type: integer, description: The bytes that pruning all unused images frees.}
        Images:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/ImageSummary'}
          description: The images, including their shared sizes and the number of containers that use them.
        Containers:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/ContainerSummary'}
          description: The containers, including the sizes of their writable layers.
        Volumes:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/Volume'}
          description: The volumes, including their usage.
        BuildCache: {type: [array, 'null'], items: {$ref: '#/components/schemas/BuildCache'}}

    BuildCache:
      type: object
      description: A record of the build cache.
      required: [ID, Type, Description, InUse, Shared, Size, CreatedAt, UsageCount]
      properties:
        ID: {type: string}
        Type: {type: string}
        Description: {type: string, description: The build step that created the record.}
        InUse: {type: boolean}
        Shared: {type: boolean, description: Whether several builds use the record.}
        Size: {type: integer, description: The size in bytes.}
        CreatedAt: {type: string, format: date-time}
        UsageCount: {type: integer}

    RegistryIndex:
      type: object
      description: The settings for one registry.
      required: [Name, Mirrors, Secure, Official]
      properties:
        Name: {type: string}
        Mirrors: {type: array, items: {type: string}}
        Secure: {type: boolean, description: The registry must use TLS.}
        Official: {type: boolean, description: The registry is Docker Hub.}

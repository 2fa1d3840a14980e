paths:
  /containers/json:
    get:
      operationId: listContainers
      summary: List containers
      parameters:
        - {name: all, in: query, schema: {type: boolean}, description: Includes those that are not running.}
        - name: limit
          in: query
          schema: {type: integer}
          description: The maximum number; includes those that are not running.
        - {$ref: '#/components/parameters/size'}
        - {name: before, in: query, schema: {type: string}, description: As the filter.}
        - {name: since, in: query, schema: {type: string}, description: As the filter.}
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: >-
            Keys are `ancestor`, `before`, `exited`, `expose`, `health`, `id`, `is-task`, `isolation`, `label`, `name`,
            `network`, `publish`, `since`, `status`, `volume`.
      responses:
        '200':
          description: The containers, latest first.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/ContainerSummary'}}}}

  /containers/create:
    post:
      operationId: createContainer
      summary: Create a container
      parameters:
        - {name: name, in: query, schema: {type: string}, description: The name; by default a generated one.}
        - {$ref: '#/components/parameters/platform'}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ContainerCreate'}}}
      responses:
        '201':
          description: The container exists, and is not started.
          content: {application/json: {schema: {$ref: '#/components/schemas/ContainerCreated'}}}

  /containers/prune:
    post:
      operationId: pruneContainers
      summary: Remove stopped containers
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `until`, `label`, `label!`.
      responses:
        '200':
          description: What was removed.
          content: {application/json: {schema: {$ref: '#/components/schemas/ContainersPruned'}}}

  /containers/{id}:
    delete:
      operationId: removeContainer
      summary: Remove a container
      parameters:
        - {name: force, in: query, schema: {type: boolean}, description: Kills it if it is running.}
        - {name: v, in: query, schema: {type: boolean}, description: Removes its anonymous volumes too.}
        - {name: link, in: query, schema: {type: boolean}, description: 'Is refused: links cannot be removed.'}
      responses:
        '204': {description: It was removed.}

  /containers/{id}/json:
    get:
      operationId: inspectContainer
      summary: Describe a container
      description: For the id of a task, a manager adds the fields of that task.
      parameters:
        - {$ref: '#/components/parameters/size'}
      responses:
        '200':
          description: The container.
          content: {application/json: {schema: {$ref: '#/components/schemas/ContainerInspect'}}}

  /containers/{id}/start:
    post:
      operationId: startContainer
      summary: Start a container
      responses:
        '204': {description: It was started.}
        '304': {description: It is running already.}

  /containers/{id}/stop:
    post:
      operationId: stopContainer
      summary: Stop a container
      parameters:
        - {$ref: '#/components/parameters/stopSignal'}
        - {$ref: '#/components/parameters/stopTimeout'}
      responses:
        '204': {description: It was stopped.}
        '304': {description: It is not running.}

  /containers/{id}/restart:
    post:
      operationId: restartContainer
      summary: Stop a container, and start it again
      parameters:
        - {$ref: '#/components/parameters/stopSignal'}
        - {$ref: '#/components/parameters/stopTimeout'}
      responses:
        '204': {description: It was restarted.}

  /containers/{id}/kill:
    post:
      operationId: killContainer
      summary: Send a signal to a container
      parameters:
        - {name: signal, in: query, schema: {type: string}, description: A name or number; by default `SIGKILL`.}
      responses:
        '204': {description: The signal was sent.}

  /containers/{id}/pause:
    post:
      operationId: pauseContainer
      summary: Freeze the processes of a container
      responses:
        '204': {description: It is paused.}

  /containers/{id}/unpause:
    post:
      operationId: unpauseContainer
      summary: Resume a paused container
      responses:
        '204': {description: It is running.}

  /containers/{id}/wait:
    post:
      operationId: waitForContainer
      summary: Wait for a container to exit
      parameters:
        - name: condition
          in: query
          schema: {type: string}
          description: '`not-running` (the default), `next-exit` or `removed`.'
      responses:
        '200':
          description: The headers are sent at once, the body when the condition is met.
          content: {application/json: {schema: {$ref: '#/components/schemas/WaitResponse'}}}

  /containers/{id}/rename:
    post:
      operationId: renameContainer
      summary: Rename a container
      parameters:
        - {name: name, in: query, required: true, schema: {type: string}, description: The new name.}
      responses:
        '204': {description: It was renamed.}

  /containers/{id}/update:
    post:
      operationId: updateContainer
      summary: Change the limits or the restart policy of a container
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ContainerUpdate'}}}
      responses:
        '200':
          description: The change is in effect.
          content: {application/json: {schema: {$ref: '#/components/schemas/ContainerUpdated'}}}

components:
  schemas:
    ContainerCreate:
      type: object
      description: The request to create a container.
      allOf: [{$ref: '#/components/schemas/ContainerConfig'}]
      properties:
        HostConfig: {$ref: '#/components/schemas/HostConfig'}
        NetworkingConfig: {$ref: '#/components/schemas/NetworkingConfig'}

    ContainerCreated:
      type: object
      description: The response to the creation of a container.
      required: [Id, Warnings]
      properties:
        Id: {type: string}
        Warnings: {type: array, items: {type: string}}

    NetworkSettings:
      type: object
      description: The network settings of a container. Since API 1.52, it has only the required fields.
      required: [SandboxID, SandboxKey, Ports, Networks]
      properties:
        Bridge: {type: string, description: 'Unused, always empty.'}
        SandboxID: {type: string, description: The ID of the network namespace.}
        SandboxKey: {type: string, description: The path of the network namespace.}
        Ports:
          type: object
          additionalProperties: {type: [array, 'null'], items: {$ref: '#/components/schemas/PortBinding'}}
          description: The ports and their bindings on the host; null for ports that are exposed but not published.
        HairpinMode: {type: boolean, description: 'Unused, always `false`.'}
        LinkLocalIPv6Address: {type: string, description: 'Unused, always empty.'}
        LinkLocalIPv6PrefixLen: {type: integer, description: 'Unused, always 0.'}
        SecondaryIPAddresses:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/Address'}
          description: Unused, always null.
        SecondaryIPv6Addresses:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/Address'}
          description: Unused, always null.
        EndpointID:
          type: string
          description: >-
            The ID of the endpoint on the default bridge network. The following fields describe the same endpoint.
        Gateway: {type: string}
        GlobalIPv6Address: {type: string}
        GlobalIPv6PrefixLen: {type: integer}
        IPAddress: {type: string}
        IPPrefixLen: {type: integer}
        IPv6Gateway: {type: string}
        MacAddress: {type: string}
        Networks:
          type: object
          additionalProperties: {$ref: '#/components/schemas/EndpointSettings'}
          description: The endpoints by network name.

    Address:
      type: object
      description: An IP address with its prefix length.
      required: [Addr, PrefixLen]
      properties:
        Addr: {type: string}
        PrefixLen: {type: integer}

    ContainerInspect:
      type: object
      description: The complete description of a container.
      required: [Id, Created, Path, Args, State, Image, ResolvConfPath, HostnamePath, HostsPath, LogPath, Name,
        RestartCount, Driver, Platform, MountLabel, ProcessLabel, AppArmorProfile, ExecIDs, HostConfig, GraphDriver,
        Mounts, Config, NetworkSettings]
      properties:
        Id: {type: string}
        Created: {type: string, format: date-time}
        Path: {type: string, description: The executable.}
        Args: {type: array, items: {type: string}}
        State: {$ref: '#/components/schemas/ContainerState'}
        Image: {type: string, description: The ID of the image.}
        ResolvConfPath: {type: string, description: The path on the host of the container's `/etc/resolv.conf`.}
        HostnamePath: {type: string, description: The path on the host of the container's `/etc/hostname`.}
        HostsPath: {type: string, description: The path on the host of the container's `/etc/hosts`.}
        LogPath: {type: string, description: The path of the log file.}
        Name: {type: string, description: The name with a leading slash.}
        RestartCount: {type: integer}
        Driver: {type: string, description: The storage driver.}
        Platform: {type: string, description: The operating system.}
        MountLabel: {type: string, description: 'Unused, always empty.'}
        ProcessLabel: {type: string, description: 'Unused, always empty.'}
        AppArmorProfile: {type: string, description: The AppArmor profile.}
        ExecIDs: {type: [array, 'null'], items: {type: string}, description: The IDs of running exec processes.}
        HostConfig: {$ref: '#/components/schemas/HostConfig'}
        GraphDriver: {$ref: '#/components/schemas/GraphDriver'}
        SizeRw: {type: integer, description: 'The size of the writable layer in bytes, only if requested.'}
        SizeRootFs:
          type: integer
          description: The total size of the image and the writable layer in bytes, only if requested.
        Mounts: {type: array, items: {$ref: '#/components/schemas/MountPoint'}}
        Config: {$ref: '#/components/schemas/ContainerConfig'}
        NetworkSettings: {$ref: '#/components/schemas/NetworkSettings'}
        ImageManifestDescriptor:
          $ref: '#/components/schemas/Descriptor'
          description: The manifest of the image; absent if the image has been removed.

    MountPoint:
      type: object
      description: A mount of a container.
      required: [Source, Destination, Mode, RW, Propagation]
      properties:
        Type: {type: string, description: '`bind`, `volume`, `tmpfs` or `image`.'}
        Name: {type: string, description: The name of the volume.}
        Source: {type: string, description: The path on the host.}
        Destination: {type: string, description: The path in the container.}
        Driver: {type: string}
        Mode: {type: string, description: The mount options as given by the user.}
        RW: {type: boolean}
        Propagation: {type: string, description: 'The mount propagation, such as `rprivate`.'}

    ContainersPruned:
      type: object
      description: The response to pruning containers.
      required: [ContainersDeleted, SpaceReclaimed]
      properties:
        ContainersDeleted:
          type: [array, 'null']
          items: {type: string}
          description: The IDs of the removed containers.
        SpaceReclaimed: {type: integer, description: The reclaimed disk space in bytes.}

    ContainerState:
      type: object
      description: The state of a container.
      required: [Status, Running, Paused, Restarting, OOMKilled, Dead, Pid, ExitCode, Error, StartedAt, FinishedAt]
      properties:
        Status:
          type: string
          description: '`created`, `running`, `paused`, `restarting`, `removing`, `exited` or `dead`.'
        Running: {type: boolean, description: 'Whether the container is running, paused or restarting.'}
        Paused: {type: boolean}
        Restarting: {type: boolean, description: Whether the container has exited and will be restarted.}
        OOMKilled: {type: boolean, description: Whether the kernel's OOM killer killed the container.}
        Dead: {type: boolean, description: 'Whether the container cannot be used, but still exists.'}
        Pid: {type: integer, description: The ID of the init process; 0 unless the container is running.}
        ExitCode: {type: integer}
        Error: {type: string, description: The error of the last failed start.}
        StartedAt: {type: string, format: date-time}
        FinishedAt: {type: string, format: date-time}
        Health: {$ref: '#/components/schemas/Health', description: The health; absent without a health check.}

    Health:
      type: object
      description: The health of a container.
      required: [Status, FailingStreak, Log]
      properties:
        Status: {type: string, description: '`none`, `starting`, `healthy` or `unhealthy`.'}
        FailingStreak: {type: integer, description: The number of consecutive failed checks.}
        Log:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/HealthcheckResult'}
          description: The results of the last checks, oldest first.

    HealthcheckResult:
      type: object
      description: The result of one health check.
      required: [Start, End, ExitCode, Output]
      properties:
        Start: {type: string, format: date-time}
        End: {type: string, format: date-time}
        ExitCode: {type: integer, description: 0 if the container is healthy.}
        Output: {type: string, description: The combined output of the check.}

    ContainerSummary:
      type: object
      description: The description of a container in a list.
      required: [Id, Names, Image, ImageID, Command, Created, Ports, Labels, State, Status, HostConfig, NetworkSettings,
        Mounts]
      properties:
        Id: {type: string}
        Names: {type: array, items: {type: string}, description: 'The names, each with a leading slash.'}
        Image: {type: string, description: The image reference as given by the user.}
        ImageID: {type: string, description: The ID of the image.}
        ImageManifestDescriptor:
          $ref: '#/components/schemas/Descriptor'
          description: The manifest of the image; absent if the image has been removed.
        Command: {type: string}
        Created: {type: integer, description: The creation time in seconds since the Unix epoch.}
        Ports: {type: array, items: {$ref: '#/components/schemas/ContainerPort'}}
        Health:
          type: object
          description: Since API 1.52.
          required: [Status, FailingStreak]
          properties:
            Status: {type: string, description: '`none`, `starting`, `healthy` or `unhealthy`.'}
            FailingStreak: {type: integer, description: The number of consecutive failed checks.}
        SizeRw: {type: integer, description: 'The size of the writable layer in bytes, only if requested.'}
        SizeRootFs:
          type: integer
          description: The total size of the image and the writable layer in bytes, only if requested.
        Labels: {$ref: '#/components/schemas/StringMap'}
        State:
          type: string
          description: '`created`, `running`, `paused`, `restarting`, `removing`, `exited` or `dead`.'
        Status: {type: string, description: 'The state in readable form, such as `Up 5 minutes`.'}
        HostConfig: {$ref: '#/components/schemas/SummaryHostConfig'}
        NetworkSettings: {$ref: '#/components/schemas/SummaryNetworks'}
        Mounts: {type: array, items: {$ref: '#/components/schemas/MountPoint'}}

    ContainerPort:
      type: object
      description: A port of a container.
      required: [PrivatePort, Type]
      properties:
        IP: {type: string, description: The host address to which the port is published.}
        PrivatePort: {type: integer, description: The port in the container.}
        PublicPort: {type: integer, description: The port on the host.}
        Type: {type: string, description: '`tcp`, `udp` or `sctp`.'}

    SummaryHostConfig:
      type: object
      description: The part of `HostConfig` that is included in lists.
      properties:
        NetworkMode: {type: string}
        Annotations: {$ref: '#/components/schemas/StringMap', description: Metadata for the OCI runtime.}

    SummaryNetworks:
      type: object
      description: The networks of a container in a list.
      required: [Networks]
      properties:
        Networks:
          type: object
          additionalProperties: {$ref: '#/components/schemas/EndpointSettings'}
          description: The endpoints by network name.

    ContainerUpdate:
      type: object
      description: The request to update a container. Fields that are 0, empty or null are left unchanged.
      allOf: [{$ref: '#/components/schemas/ContainerResources'}]
      properties:
        RestartPolicy: {$ref: '#/components/schemas/ContainerRestartPolicy'}

    ContainerUpdated:
      type: object
      description: The response to an update of a container.
      required: [Warnings]
      properties:
        Warnings: {type: [array, 'null'], items: {type: string}}

    WaitResponse:
      type: object
      description: The response to waiting for a container.
      required: [StatusCode]
      properties:
        Error: {$ref: '#/components/schemas/WaitError', description: The reason why there is no exit code.}
        StatusCode: {type: integer, description: The exit code.}

    WaitError:
      type: object
      description: The reason why there is no exit code.
      properties:
        Message: {type: string}

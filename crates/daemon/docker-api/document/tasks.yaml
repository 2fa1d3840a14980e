paths:
  /tasks:
    get:
      operationId: listTasks
      summary: List tasks
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `id`, `name`, `label`, `service`, `node`, `desired-state`, `runtime`, `_up-to-date`.
      responses:
        '200':
          description: The tasks.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Task'}}}}

  /tasks/{id}:
    get:
      operationId: inspectTask
      summary: Describe a task
      description: >-
        A deleted task is found for an hour after this socket has sent a log line with its details. It has the state
        `remove`, and only its ids, its slot and `TTY`.
      parameters:
        - {name: archived, in: query, schema: {type: boolean}, description: Also finds a deleted task whose log a node has. Docker lacks this parameter.}
      responses:
        '200': {description: The task., content: {application/json: {schema: {$ref: '#/components/schemas/Task'}}}}

  /tasks/{id}/logs:
    get:
      operationId: getTaskLogs
      summary: Read the log of a task
      parameters:
        - {$ref: '#/components/parameters/stdout'}
        - {$ref: '#/components/parameters/stderr'}
        - {$ref: '#/components/parameters/follow'}
        - {$ref: '#/components/parameters/since'}
        - {$ref: '#/components/parameters/until'}
        - {$ref: '#/components/parameters/tail'}
        - {$ref: '#/components/parameters/timestamps'}
        - {$ref: '#/components/parameters/details'}
        - {$ref: '#/components/parameters/text'}
        - {name: maskSecrets, in: query, schema: {type: boolean}, description: Replaces the secrets of the task with `***`. Docker lacks this parameter.}
      responses:
        '200':
          description: The lines; in frames unless the container has a terminal.
          content: {application/vnd.docker.multiplexed-stream: {}, application/vnd.docker.raw-stream: {}}

  /drover/archived-logs:
    get:
      operationId: listArchivedLogs
      summary: List the logs of ended tasks on this node
      x-drover-extension: true
      parameters:
        - {name: service, in: query, schema: {type: array, items: {type: string}}, description: The ids of services.}
        - {name: task, in: query, schema: {type: string}, description: The beginning of the id of the task.}
        - {$ref: '#/components/parameters/since'}
      responses:
        '200':
          description: The logs.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/ArchivedLog'}}}}

  /drover/archived-logs/{id}:
    get:
      operationId: getArchivedLog
      summary: Read the log of an ended task on this node
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/stdout'}
        - {$ref: '#/components/parameters/stderr'}
        - {$ref: '#/components/parameters/since'}
        - {$ref: '#/components/parameters/until'}
        - {$ref: '#/components/parameters/tail'}
        - {$ref: '#/components/parameters/text'}
      responses:
        '200':
          description: The lines with their times, in frames.
          content: {application/vnd.docker.multiplexed-stream: {}, application/vnd.docker.raw-stream: {}}

components:
  schemas:
    ArchivedLog:
      type: object
      description: The log of an ended task.
      required: [Task, Service, Slot, EndedAt, Failed, Tty, Attributes]
      properties:
        Task: {type: string}
        Service: {type: string}
        Slot: {type: integer}
        EndedAt: {type: string, format: date-time}
        Failed: {type: boolean, description: The task has failed. An update or a reboot is no failure.}
        Tty: {type: boolean}
        Attributes: {$ref: '#/components/schemas/StringMap', description: What log options add to each line.}

    Network:
      type: object
      description: A network in the attachment of a task.
      required: [ID, Version, CreatedAt, UpdatedAt, Spec, DriverState]
      properties:
        ID: {type: string}
        Version: {$ref: '#/components/schemas/ObjectVersion'}
        CreatedAt: {type: string, format: date-time}
        UpdatedAt: {type: string, format: date-time}
        Spec: {$ref: '#/components/schemas/NetworkSpec'}
        DriverState: {$ref: '#/components/schemas/Driver', description: The driver with its current options.}
        IPAMOptions: {$ref: '#/components/schemas/IpamOptions', description: The allocated subnet.}

    NetworkSpec:
      type: object
      description: The spec of a network.
      required: [Labels]
      properties:
        Name: {type: string, description: Unique in the cluster.}
        Labels: {$ref: '#/components/schemas/StringMap'}
        DriverConfiguration: {$ref: '#/components/schemas/Driver'}
        Internal: {type: boolean, description: Tasks have no route to external networks.}
        Attachable: {type: boolean, description: Standalone containers can be attached.}
        Ingress: {type: boolean, description: The network carries published ports.}
        IPAMOptions: {$ref: '#/components/schemas/IpamOptions', description: The requested address management (IPAM).}
        Scope: {type: string, description: Always `swarm`.}

    IpamOptions:
      type: object
      description: Address management (IPAM).
      required: [Driver]
      properties:
        Driver: {$ref: '#/components/schemas/Driver'}
        Configs: {type: array, items: {$ref: '#/components/schemas/IpamConfig'}}

    IpamConfig:
      type: object
      description: An address pool.
      properties:
        Subnet: {type: string}
        Range: {type: string, description: The part of the subnet from which addresses are allocated.}
        Gateway: {type: string}

    NetworkAttachment:
      type: object
      description: The attachment of a task to a network.
      required: [Network]
      properties:
        Network: {$ref: '#/components/schemas/Network'}
        Addresses: {type: array, items: {type: string}, description: Addresses with their prefix length.}

    Task:
      type: object
      description: A task of the cluster.
      required: [ID, Version, CreatedAt, UpdatedAt, Labels, Spec, Status]
      properties:
        ID: {type: string}
        Version: {$ref: '#/components/schemas/ObjectVersion'}
        CreatedAt: {type: string, format: date-time}
        UpdatedAt: {type: string, format: date-time}
        Name: {type: string, description: 'Never set, since clients compose the name of a task themselves.'}
        Labels: {$ref: '#/components/schemas/StringMap', description: Labels of the task itself.}
        Spec: {$ref: '#/components/schemas/TaskSpec'}
        ServiceID: {type: string}
        Slot: {type: integer, description: The slot in its service.}
        NodeID: {type: string, description: 'The node, once it is scheduled.'}
        Status: {$ref: '#/components/schemas/TaskStatus'}
        DesiredState: {type: string}
        NetworksAttachments: {type: array, items: {$ref: '#/components/schemas/NetworkAttachment'}}
        GenericResources:
          type: array
          items: {$ref: '#/components/schemas/GenericResource'}
          description: The generic resources that were assigned to it.
        JobIteration:
          $ref: '#/components/schemas/ObjectVersion'
          description: The iteration of its job; absent for other services.

    TaskStatus:
      type: object
      description: The status of a task.
      required: [Timestamp, PortStatus]
      properties:
        Timestamp: {type: string, format: date-time, description: The time at which the state was reached.}
        State: {type: string}
        Message: {type: string}
        Err: {type: string, description: The reason why it is pending or has failed.}
        ContainerStatus:
          $ref: '#/components/schemas/ContainerStatus'
          description: The container, once there is one.
        PortStatus: {$ref: '#/components/schemas/PortStatus', description: Host-mode ports.}
        AwaitedPorts: {type: array, items: {type: integer}, description: The ports that a running task has to listen on before it gets traffic. Docker lacks this field.}
        Cause:
          type: string
          enum: [exit, out-of-memory, unhealthy, image-unavailable, credentials-refused, not-executable, unknown-user, missing-bind-source, host-port-in-use, start-failed, user, cluster, fenced, host-shutdown]
          description: The cause of the end of the task. Docker lacks this field.

    ContainerStatus:
      type: object
      description: The container of a task.
      required: [ContainerID, PID, ExitCode]
      properties:
        ContainerID: {type: string}
        PID: {type: integer, description: The process id on its node.}
        ExitCode: {type: integer}

    PortStatus:
      type: object
      description: Host-mode ports of a task.
      properties:
        Ports:
          type: array
          items: {$ref: '#/components/schemas/PortConfig'}
          description: The ports as allocated by the node.

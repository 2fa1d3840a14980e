paths:
  /services:
    get:
      operationId: listServices
      summary: List services
      parameters:
        - {name: status, in: query, schema: {type: boolean}, description: Includes `ServiceStatus`.}
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `id`, `name`, `label`, `mode`, `runtime`.
      responses:
        '200':
          description: The services.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Service'}}}}

  /services/create:
    post:
      operationId: createService
      summary: Create a service
      parameters:
        - {$ref: '#/components/parameters/registryAuth'}
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ServiceSpec'}}}}
      responses:
        '201':
          description: The service is stored; its tasks start later.
          content: {application/json: {schema: {$ref: '#/components/schemas/ServiceCreated'}}}

  /services/{id}:
    get:
      operationId: inspectService
      summary: Describe a service
      parameters:
        - name: insertDefaults
          in: query
          schema: {type: boolean}
          description: Fills in the defaults of absent fields.
      responses:
        '200':
          description: The service.
          content: {application/json: {schema: {$ref: '#/components/schemas/Service'}}}
    delete:
      operationId: removeService
      summary: Remove a service
      parameters:
        - {name: acceptRisks, in: query, schema: {type: string}, description: An extension of Drover. Comma-separated names of risks to accept. Each other risk is a Warning header.}
      responses:
        '200': {description: It was removed; its tasks stop later.}

  /services/{id}/update:
    post:
      operationId: updateService
      summary: Replace the spec of a service
      parameters:
        - {$ref: '#/components/parameters/version'}
        - name: rollback
          in: query
          schema: {type: string}
          description: '`previous` restores the previous spec instead. `none` is an alias of `resolveImage=true`.'
        - {name: acceptRisks, in: query, schema: {type: string}, description: An extension of Drover. Comma-separated names of risks to accept.}
        - {name: skipRequestCheck, in: query, schema: {type: boolean}, description: An extension of Drover. The update does not fail if its version answers worse.}
        - name: resolveImage
          in: query
          schema: {type: boolean}
          description: 'An extension of Drover. `true` pins a changed tag of the container.'
        - {$ref: '#/components/parameters/registryAuth'}
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ServiceSpec'}}}}
      responses:
        '200':
          description: The spec is stored; the tasks follow later.
          content: {application/json: {schema: {$ref: '#/components/schemas/ServiceUpdated'}}}

  /services/{id}/logs:
    get:
      operationId: getServiceLogs
      summary: Read the logs of all tasks of a service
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
      responses:
        '200':
          description: The lines; in frames unless the container has a terminal.
          content: {application/vnd.docker.multiplexed-stream: {}, application/vnd.docker.raw-stream: {}}

  /drover/stacks/{name}/logs:
    get:
      operationId: getStackLogs
      summary: Read the logs of all tasks of a stack
      x-drover-extension: true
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
      responses:
        '200':
          description: The lines, in frames.
          content: {application/vnd.docker.multiplexed-stream: {}, application/vnd.docker.raw-stream: {}}

  /drover/services/{id}/registry-auth:
    post:
      operationId: renewRegistryAuth
      summary: Replace the registry credentials of a service, without updating it
      x-drover-extension: true
      parameters:
        - {name: X-Registry-Auth, in: header, required: true, schema: {type: string}, description: The credentials.}
      responses:
        '200': {description: Future tasks use the credentials.}

components:
  schemas:
    EndpointSpec:
      type: object
      description: The endpoint in the spec of a service.
      properties:
        Mode: {type: string, description: '`vip` or `dnsrr`; empty means `vip`.'}
        Ports: {type: array, items: {$ref: '#/components/schemas/PortConfig'}}

    PortConfig:
      type: object
      description: A published port.
      properties:
        Name: {type: string, description: An optional name.}
        Protocol: {type: string, description: '`tcp`, `udp` or `sctp`; empty means `tcp`.'}
        TargetPort: {type: integer, description: The port of the container.}
        PublishedPort: {type: integer, description: The published port; 0 means that one is allocated.}
        PublishMode: {type: string, description: '`ingress` or `host`; empty means `ingress`.'}
        HostIPs:
          type: array
          items: {type: string}
          x-drover-extension: true
          description: >-
            The addresses on which the port of an endpoint or a task is open; absent for all. A spec sets them with the label
            `drover.port.TARGET.host_ip`, and is refused if this field differs from it.

    Endpoint:
      type: object
      description: The allocated endpoint of a service.
      required: [Spec]
      properties:
        Spec: {$ref: '#/components/schemas/EndpointSpec', description: The spec for which it was allocated.}
        Ports:
          type: array
          items: {$ref: '#/components/schemas/PortConfig'}
          description: The ports, with all published ports allocated.
        VirtualIPs: {type: array, items: {$ref: '#/components/schemas/VirtualIp'}}

    VirtualIp:
      type: object
      description: The virtual IP of a service on one network.
      properties:
        NetworkID: {type: string}
        Addr: {type: string, description: The address with the prefix length of its subnet.}

    Service:
      type: object
      description: A service of the cluster.
      required: [ID, Version, CreatedAt, UpdatedAt, Spec, Endpoint]
      properties:
        ID: {type: string}
        Version: {$ref: '#/components/schemas/ObjectVersion', description: 'Its version, which an update must name.'}
        CreatedAt: {type: string, format: date-time}
        UpdatedAt: {type: string, format: date-time}
        Spec: {$ref: '#/components/schemas/ServiceSpec'}
        PreviousSpec: {$ref: '#/components/schemas/ServiceSpec', description: The spec before the last update.}
        Endpoint: {$ref: '#/components/schemas/Endpoint', description: The allocated ports and addresses.}
        UpdateStatus: {$ref: '#/components/schemas/UpdateStatus', description: The status of the last update.}
        PendingUpdate:
          $ref: '#/components/schemas/PendingUpdate'
          description: Present while the update to `Spec` waits for dependencies. `PreviousSpec` is in effect meanwhile.
        Verdict: {$ref: '#/components/schemas/RequestVerdict', description: The request check of the last update.}
        ServiceStatus: {$ref: '#/components/schemas/ServiceStatus', description: Numbers of tasks; only on request.}
        JobStatus:
          $ref: '#/components/schemas/JobStatus'
        ScheduleStatus:
          $ref: '#/components/schemas/ScheduleStatus'
          description: The status of a job. Clients recognize jobs by this field.

    RequestVerdict:
      type: object
      description: How the version of an update answers HTTP requests, compared with the previous one. An extension of Drover.
      required: [StartedAt, Result, Failing, Requests, Errors, PreviousRequests, PreviousErrors]
      properties:
        StartedAt: {type: string, format: date-time, description: The start of the update.}
        Result: {type: string, enum: [pending, passed, worse, too little evidence]}
        Failing: {type: boolean, description: Set while requests to the version fail.}
        Requests: {type: integer}
        Errors: {type: integer}
        PreviousRequests: {type: integer}
        PreviousErrors: {type: integer}
    PendingUpdate:
      type: object
      description: The direct and indirect dependencies that keep an update from starting. An extension of Drover.
      required: [WaitsFor, Failed]
      properties:
        WaitsFor: {type: array, items: {type: string}, description: The names of the services that are not ready yet.}
        Failed: {type: array, items: {type: string}, description: 'The names of the services that have failed, were rolled back, or do not exist.'}

    ServiceStatus:
      type: object
      description: Numbers of a service's tasks.
      required: [RunningTasks, DesiredTasks, CompletedTasks]
      properties:
        RunningTasks: {type: integer, description: 'Tasks that are running, whatever their desired state.'}
        DesiredTasks: {type: integer, description: Tasks that should be running.}
        CompletedTasks: {type: integer, description: Tasks of a job that completed.}

    JobStatus:
      type: object
      description: The status of a job.
      required: [JobIteration, LastExecution]
      properties:
        JobIteration: {$ref: '#/components/schemas/ObjectVersion', description: The current iteration of the job.}
        LastExecution: {type: string, format: date-time, description: The start of the current iteration.}

    ServiceSpec:
      type: object
      description: The spec of a service.
      properties:
        Name: {type: string, description: Unique in the cluster.}
        Labels: {$ref: '#/components/schemas/StringMap', description: Labels of the service itself.}
        TaskTemplate: {$ref: '#/components/schemas/TaskSpec', description: The spec of its tasks.}
        Mode:
          $ref: '#/components/schemas/ServiceMode'
          description: The number of tasks, and whether they run to completion.
        UpdateConfig: {$ref: '#/components/schemas/UpdateConfig', description: The configuration of rolling updates.}
        RollbackConfig: {$ref: '#/components/schemas/UpdateConfig', description: The configuration of rollbacks.}
        Networks:
          type: array
          items: {$ref: '#/components/schemas/NetworkAttachmentConfig'}
          description: The legacy field for the networks of tasks, which is read but never written.
        EndpointSpec: {$ref: '#/components/schemas/EndpointSpec', description: Published ports and endpoint mode.}

    ServiceMode:
      type: object
      description: The mode of a service; exactly one field is set.
      properties:
        Replicated: {$ref: '#/components/schemas/Replicated', description: A number of tasks that run forever.}
        Global: {$ref: '#/components/schemas/EmptyObject', description: One task on every eligible node.}
        ReplicatedJob:
          $ref: '#/components/schemas/ReplicatedJob'
          description: A number of tasks that run to completion.
        GlobalJob:
          $ref: '#/components/schemas/EmptyObject'
          description: One task to completion on every eligible node.

    Replicated:
      type: object
      description: The mode with a number of tasks that run forever.
      properties:
        Replicas: {type: integer, description: The number of tasks; absent means one.}

    ReplicatedJob:
      type: object
      description: The mode with a number of tasks that run to completion.
      properties:
        MaxConcurrent: {type: integer, description: The number of concurrent tasks; absent means one.}
        TotalCompletions:
          type: integer
          description: The number of tasks that must complete; absent means the number of concurrent tasks.

    ServiceCreated:
      type: object
      description: The response to a request to create a service.
      required: [Warnings]
      properties:
        ID: {type: string}
        Warnings: {type: [array, 'null'], items: {type: string}, description: Messages for the user.}

    ServiceUpdated:
      type: object
      description: The response to a request to update a service.
      required: [Warnings]
      properties:
        Warnings: {type: [array, 'null'], items: {type: string}, description: Messages for the user.}

    UpdateConfig:
      type: object
      description: The configuration of a rolling update or a rollback.
      properties:
        Parallelism: {type: integer, description: Number of slots that are updated concurrently; 0 means all.}
        DefaultParallelism:
          type: boolean
          description: >-
            An extension. `true` beside a `Parallelism` of 1 omits that, so that batches grow. An update without the field
            keeps an omitted parallelism.
        Delay: {type: integer, description: 'The delay between two slots, in nanoseconds.'}
        FailureAction: {type: string, description: '`pause`, `continue` or `rollback`; empty means `rollback`, and `pause` for a rollback.'}
        Monitor:
          type: integer
          description: The time for which a new task must keep running, in nanoseconds; 0 means 5 s.
        MaxFailureRatio: {type: number, description: The accepted ratio of failed tasks.}
        Order: {type: string, description: '`stop-first` or `start-first`; empty lets the managers choose.'}

    UpdateStatus:
      type: object
      description: The status of an update.
      properties:
        State: {type: string, description: 'The state, such as `updating`.'}
        StartedAt: {type: string, format: date-time}
        CompletedAt: {type: string, format: date-time}
        Message: {type: string}

paths:
  /metrics:
    get:
      operationId: getMetrics
      summary: Read the metrics of this node
      x-drover-extension: true
      responses:
        '200': {description: The text format of Prometheus., content: {text/plain: {}}}

  /drover/usage:
    get:
      operationId: getUsage
      summary: Read the resource usage of nodes and tasks
      x-drover-extension: true
      parameters:
        - {name: node, in: query, schema: {type: string}, description: 'Selects a node, with its last hour.'}
        - {name: service, in: query, schema: {type: string}, description: 'Selects a service, with its last hour.'}
        - {name: task, in: query, schema: {type: string}, description: 'Selects a task, with its last hour.'}
      responses:
        '200':
          description: The usage.
          content: {application/json: {schema: {$ref: '#/components/schemas/UsageReport'}}}

  /drover/usage/node:
    get:
      operationId: getNodeUsage
      summary: Read the resource usage of this node and its tasks
      x-drover-extension: true
      parameters:
        - name: series
          in: query
          schema: {type: string}
          description: Includes the last hour of the `node`, a `task` or a `service`.
        - {name: id, in: query, schema: {type: string}, description: The id of that task or service.}
        - {name: name, in: query, schema: {type: string}, description: The name of that service.}
      responses:
        '200':
          description: The usage.
          content: {application/json: {schema: {$ref: '#/components/schemas/UsageReport'}}}

  /drover/load:
    post:
      operationId: watchLoad
      summary: Stream the load of services on this node
      x-drover-extension: true
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/LoadQuery'}}}
      responses:
        '200':
          description: Reports, one per line, after each change and at least every 2 s.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/LoadReport'}}}

  /drover/responses/node:
    post:
      operationId: getNodeResponses
      summary: Read the HTTP responses of each version of services on this node, and start probes
      x-drover-extension: true
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ResponseQuery'}}}
      responses:
        '200':
          description: The responses.
          content: {application/json: {schema: {$ref: '#/components/schemas/ResponseReport'}}}

  /drover/watch:
    get:
      operationId: watchState
      summary: Stream the cluster state and its changes
      description: Like logs, it is also served over a WebSocket. A text message has the media type, and binary ones have the body.
      x-drover-extension: true
      parameters:
        - name: since
          in: query
          schema: {type: string}
          description: Sends the past states from this time on instead, and ends.
      responses:
        '200':
          description: Messages, one per line.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/WatchEvent'}}}

  /ui:
    get:
      operationId: getWebInterface
      summary: Get the page of the web interface
      x-drover-extension: true
      responses:
        '200': {description: The page., content: {text/html: {}}}

  /ui/{file}:
    get:
      operationId: getWebInterfaceFile
      summary: Get a file of the web interface
      x-drover-extension: true
      responses:
        '200': {description: The file., content: {'*/*': {}}}
        '304': {description: It has the `ETag` of `If-None-Match`.}

components:
  schemas:
    LoadQuery:
      type: object
      description: What a node is asked to measure.
      properties:
        Services:
          type: object
          additionalProperties: {$ref: '#/components/schemas/LoadSources'}
          description: By the ids of services.

    LoadSources:
      type: object
      description: The sources of the load of a service.
      properties:
        Proxy: {type: boolean, description: Measures its traffic through the proxy.}
        Sockets: {type: boolean, description: Measures the connections of its tasks.}
        ActiveConnections: {type: boolean, description: Measures the connections of its tasks that are not idle.}
        Cgroups: {type: boolean, description: Measures the CPU and memory of its tasks.}

    LoadReport:
      type: object
      description: The present load on one node.
      required: [Tasks]
      properties:
        Proxy:
          type: object
          additionalProperties: {$ref: '#/components/schemas/ProxyLoad'}
          description: The services that have traffic, by id; absent if the proxy does not answer.
        Tasks:
          type: object
          additionalProperties: {$ref: '#/components/schemas/TaskLoad'}
          description: By the ids of tasks.

    ProxyLoad:
      type: object
      description: The traffic of a service through one proxy.
      required: [Requests, HeldConnections, HasBacklog]
      properties:
        Requests: {type: number, description: 'Requests in flight or queued, and those that would be if none were rejected.'}
        HeldConnections: {type: number, description: Connections that wait for a replica.}
        HasBacklog: {type: boolean, description: Clients wait for a replica or were rejected.}

    TaskLoad:
      type: object
      description: The load of a task. Values that were not measured are absent.
      properties:
        Connections: {type: number}
        ActiveConnections: {type: integer, description: Connections that await a response or carry data.}
        IsReceiving: {type: boolean, description: A client has just sent data to a port.}
        Cpu: {type: number, description: Number of busy CPUs.}
        MemoryBytes: {type: number}

    ResponseQuery:
      type: object
      description: What a node is asked to report and to probe.
      properties:
        Services:
          type: object
          additionalProperties: {$ref: '#/components/schemas/ServiceResponseQuery'}
          description: By the ids of services.

    ServiceResponseQuery:
      type: object
      description: The part of a query for one service.
      properties:
        Versions: {type: array, items: {type: integer}, description: Versions of the task template.}
        Probes: {type: array, items: {type: string}, description: Paths that are requested once from each of these versions.}

    ResponseReport:
      type: object
      description: The responses on one node.
      required: [Services]
      properties:
        Services:
          type: object
          additionalProperties: {type: array, items: {$ref: '#/components/schemas/VersionResponses'}}
          description: By the ids of services. Versions and services without responses are absent.

    VersionResponses:
      type: object
      description: The responses of one version of a service, with the first and the latest samples.
      required: [Version, Requests, Errors, OpenRequests, Samples, Probes]
      properties:
        Version: {type: integer}
        Requests: {type: integer, description: 'The attempts that have reached a replica, without probes.'}
        Errors: {type: integer, description: 'Those with an error response, a timeout or a broken connection.'}
        OpenRequests: {type: integer, description: 'The requests since the last success that have no result.'}
        Samples: {type: array, items: {$ref: '#/components/schemas/ResponseSample'}}
        Probes: {type: array, items: {$ref: '#/components/schemas/ResponseSample'}}

    ResponseSample:
      type: object
      description: The result of one attempt or probe.
      required: [AgeMs, Source, IsError]
      properties:
        AgeMs: {type: integer}
        Source: {type: integer, description: 'A hash of the address of the client, the method and the path.'}
        IsError: {type: boolean}

    UsageReport:
      type: object
      description: Current and past resource usage.
      required: [Objects, Series, Ingress]
      properties:
        Objects:
          type: array
          items: {$ref: '#/components/schemas/ObjectUsage'}
          description: The current usage of nodes and tasks.
        Series:
          type: object
          additionalProperties: {$ref: '#/components/schemas/UsagePoint'}
          description: The past usage of the requested object, by time slot (seconds since 1970, divided by 10).
        Ingress:
          type: object
          additionalProperties: {$ref: '#/components/schemas/IngressPoint'}
          description: The past traffic of the requested service at its published ports, by time slot.
        Traffic:
          type: object
          additionalProperties: {$ref: '#/components/schemas/IngressPoint'}
          description: The traffic in the last complete time slot, by the names of services.
        RecentTraffic:
          type: object
          additionalProperties: {$ref: '#/components/schemas/RecentTraffic'}
          description: The traffic of the last two minutes, by the names of the services that have had HTTP requests.
        Disks:
          type: object
          additionalProperties: {$ref: '#/components/schemas/DiskSpace'}
          description: By the ids of nodes.
        DurationBounds: {type: array, items: {type: number}, description: 'The bounds of `Durations`, in seconds.'}
        MissingNodes: {type: array, items: {type: string}, description: The names of nodes that did not answer.}

    RecentTraffic:
      type: object
      description: The sum of the latest time slots of a service.
      required: [Seconds, Sum]
      properties:
        Seconds: {type: integer, description: The length of these time slots.}
        Sum: {$ref: '#/components/schemas/IngressPoint'}

    DiskSpace:
      type: object
      description: The file system of a data root, without its reserved blocks.
      required: [FreeBytes, TotalBytes]
      properties:
        FreeBytes: {type: integer}
        TotalBytes: {type: integer}

    ObjectUsage:
      type: object
      description: The current usage of an object.
      required: [Kind, ID, CPU, MemoryBytes, Received, Sent]
      properties:
        Kind: {type: string, enum: [node, task]}
        ID: {type: string, description: The id of the task or the node.}
        CPU: {type: number, description: The number of busy CPUs.}
        MemoryBytes: {type: integer, description: 'Memory in use, without caches that the kernel can drop.'}
        Received: {type: integer, description: Bytes per second from and to other hosts and containers.}
        Sent: {type: integer}

    UsagePoint:
      type: object
      description: Resource usage at a point in time, or on average over an interval.
      required: [CPU, MemoryBytes, Received, Sent]
      properties:
        CPU: {type: number, description: The number of busy CPUs.}
        MemoryBytes: {type: integer, description: 'Memory in use, without caches that the kernel can drop.'}
        Received: {type: integer, description: Bytes per second from and to other hosts and containers.}
        Sent: {type: integer}

    IngressPoint:
      type: object
      description: The traffic of a service in one interval.
      required: [Requests, Errors]
      properties:
        Requests:
          type: integer
          description: The number of requests of HTTP ports, otherwise of connections and flows.
        Errors: {type: integer, description: 'Responses with a status from 500, and connections without a backend.'}
        Durations:
          type: array
          items: {type: integer}
          description: >-
            The number of requests with a duration up to each of `DurationBounds` and above the previous one, and
            finally of longer ones; empty for ports without HTTP.
        Statuses:
          type: object
          additionalProperties: {type: integer}
          description: The number of HTTP requests by status; 499 if the client left before the response.

    WatchEvent:
      type: object
      description: >-
        A message of `/drover/watch`: a complete state, or the objects that changed since the previous message.
      required: [Time]
      properties:
        Time: {type: integer, description: Milliseconds since 1970-01-01 UTC.}
        IsSnapshot: {type: boolean, description: 'The message has all objects, and replaces earlier ones.'}
        Leader: {type: string, description: The id of the leader; absent if it is unknown or has not changed.}
        AppliedVersion:
          type: integer
          description: >-
            The version up to which all nodes have applied network changes: a running task with a version up to this one
            receives traffic from all nodes. Absent if it has not changed.
        Problems: {$ref: '#/components/schemas/ProblemList'}
        Nodes: {type: array, items: {$ref: '#/components/schemas/NodeEntry'}}
        Services: {type: array, items: {$ref: '#/components/schemas/ServiceEntry'}}
        Tasks: {type: array, items: {$ref: '#/components/schemas/TaskEntry'}}
        Removed: {type: array, items: {type: string}, description: The ids of removed objects.}

    NodeEntry:
      type: object
      description: A node.
      required: [ID, Name, Role, Availability, State, CPUs, MemoryBytes]
      properties:
        ID: {type: string}
        Name: {type: string}
        Role: {type: string, description: '`manager` or `worker`.'}
        Availability: {type: string, description: '`active`, `pause` or `drain`.'}
        State: {type: string, description: '`ready`, `down`, `unknown` or `disconnected`.'}
        Message: {type: string}
        Address: {type: string}
        CPUs: {type: number}
        MemoryBytes: {type: integer}
        EngineVersion: {type: string, description: Drover's version.}

    ServiceEntry:
      type: object
      description: A service.
      required: [ID, Name, Mode, Image, SpecVersion]
      properties:
        ID: {type: string}
        Name: {type: string}
        Stack: {type: string, description: The stack; empty if it belongs to none.}
        Mode: {type: string, description: '`replicated`, `global`, `replicated-job` or `global-job`.'}
        Replicas:
          type: integer
          description: The desired number of replicas, or of completions of a job; absent for a global service.
        Image: {type: string}
        SpecVersion: {type: integer, description: 'The version of the task template, which new tasks have.'}
        Ports: {type: array, items: {$ref: '#/components/schemas/PortEntry'}}
        UpdateState:
          type: string
          description: The state of the last update or rollback, as in the Engine API; empty if there was none.
        UpdateMessage: {type: string}
        ScheduleState: {type: string, enum: [scheduled, schedule_paused, last_run_failed], description: 'Only for a scheduled job, which has no `Replicas`.'}
        State:
          type: string
          enum: [healthy, deploying, degraded, crashing, unreachable, pending, stopped, running, completed, failed, scheduled, paused]
          description: The state by its tasks and open problems. Absent in past states, like the next two fields.
        Restarts: {type: integer, description: The restarts of its replicas since their last update.}
        FinishedAt: {type: integer, description: 'The end of a job or of its last run, in milliseconds since 1970-01-01 UTC.'}
        HasPrevious: {type: boolean, description: The service has a former specification for a rollback.}

    PortEntry:
      type: object
      description: A published port.
      required: [Published, Target, Protocol]
      properties:
        HostIPs: {type: array, items: {type: string}, description: The addresses on which it is open; absent for all.}
        Published: {type: integer}
        Target: {type: integer}
        Protocol: {type: string, description: '`tcp`, `udp` or `sctp`.'}

    TaskEntry:
      type: object
      description: A task.
      required: [ID, Service, State, DesiredState, Since, Version, SpecVersion]
      properties:
        ID: {type: string}
        Service: {type: string}
        Slot: {type: integer, description: 0 if the mode has no slots.}
        Node: {type: string}
        State: {type: string}
        DesiredState: {type: string}
        Restarts: {type: integer, description: 'The restarts of this version in the slot, up to this task.'}
        Since: {type: integer, description: 'The time of the state, in milliseconds since 1970-01-01 UTC.'}
        Version: {type: integer, description: The log index at which the task was written.}
        SpecVersion: {type: integer}
        Error: {type: string, description: The reason why the task waits or failed.}

paths:
  /nodes:
    get:
      operationId: listNodes
      summary: List nodes
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `id`, `name`, `label`, `node.label`, `role`, `membership`.
      responses:
        '200':
          description: The nodes.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Node'}}}}

  /nodes/{id}:
    get:
      operationId: inspectNode
      summary: Describe a node
      responses:
        '200': {description: The node., content: {application/json: {schema: {$ref: '#/components/schemas/Node'}}}}
    delete:
      operationId: removeNode
      summary: Remove a node
      parameters:
        - {name: force, in: query, schema: {type: boolean}, description: 'Also if it is not down, or replicas are bound to its volumes.'}
      responses:
        '200': {description: 'It was removed. If data is left behind, the body is an object whose `Warnings` name it.'}

  /nodes/{id}/update:
    post:
      operationId: updateNode
      summary: Change the role, availability or labels of a node
      parameters:
        - {$ref: '#/components/parameters/version'}
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/NodeSpec'}}}}
      responses:
        '200': {description: The change is stored.}

  /drover/nodes/{id}/drain:
    post:
      operationId: drainNode
      summary: Start to drain a node, or change the mode of its drain
      x-drover-extension: true
      parameters:
        - {name: immediate, in: query, schema: {type: boolean}, description: Stop tasks without waiting for jobs and replacements.}
        - {name: balancer-delay, in: query, schema: {type: string}, description: 'The time, such as `60s`, for which replicas with bound volumes still serve if the cluster has routes or a health port.'}
      responses:
        '200': {description: The availability is `drain`.}
    get:
      operationId: inspectDrain
      summary: Return the progress of a drain
      x-drover-extension: true
      responses:
        '200': {description: The progress., content: {application/json: {schema: {$ref: '#/components/schemas/DrainProgress'}}}}

  /drover/nodes/{id}/drain/forecast:
    get:
      operationId: forecastDrain
      summary: Return the effects of a drain and a reboot
      x-drover-extension: true
      parameters:
        - {name: immediate, in: query, schema: {type: boolean}, description: Stop tasks without waiting for jobs and replacements.}
      responses:
        '200': {description: The effects., content: {application/json: {schema: {$ref: '#/components/schemas/DrainForecast'}}}}

  /drover/nodes/{id}/retirement:
    get:
      operationId: planRetirement
      summary: Return what has to happen to the data and the services of a node before its removal
      x-drover-extension: true
      parameters:
        - {name: immediate, in: query, schema: {type: boolean}, description: Stop tasks without waiting for jobs and replacements.}
      responses:
        '200': {description: The plan., content: {application/json: {schema: {$ref: '#/components/schemas/RetirementPlan'}}}}

  /drover/nodes/{id}/leave:
    post:
      operationId: leaveOnNode
      summary: Make a worker leave the cluster
      x-drover-extension: true
      responses:
        '200': {description: 'The node has left. Its entry and its volumes stay.'}

  /drover/host-probe:
    get:
      operationId: probeHost
      summary: Try for 1.5 s whether this host reaches another one, as a step of a takeover
      x-drover-extension: true
      parameters:
        - {name: address, in: query, required: true, schema: {type: string}, description: An IP address with a TCP port.}
      responses:
        '200': {description: The result., content: {application/json: {schema: {$ref: '#/components/schemas/HostProbe'}}}}

components:
  schemas:
    DrainForecast:
      type: object
      description: The effects of a drain and a reboot.
      required: [Warnings, Changes]
      properties:
        Warnings: {type: array, items: {type: string}, description: What becomes unavailable.}
        Changes: {type: array, items: {type: string}, description: What happens to the other services on the node.}
        Moves: {type: array, items: {$ref: '#/components/schemas/VolumeMove'}, description: 'The moves to the nodes of standbys, to request before the drain. The other fields assume them.'}

    DrainProgress:
      type: object
      description: The progress of a drain. It is complete once the node is drained and ready, and `Waiting` is empty.
      required: [Availability, State, Waiting, HealthCheck]
      properties:
        Availability: {type: string, description: As in the spec of the node.}
        State: {type: string, description: As in the status of the node.}
        Waiting: {type: array, items: {type: string}, description: What has to happen before the host can be rebooted.}
        HealthCheck: {type: string, description: 'What load balancers see: `passing`, `failing`, or empty if no port answers them.'}
        Warnings: {type: array, items: {type: string}, description: 'What still leads visitors to the host, and is not waited for.'}
        Error: {type: string, description: Present if the drain cannot complete until an administrator acts.}

    RetirementPlan:
      type: object
      description: What has to happen to the data and the services of a node before its removal.
      required: [Waiting, Moves, Changes, Losses, Warnings]
      properties:
        Waiting: {type: array, items: {type: string}, description: What has to end before the plan is final.}
        Moves: {type: array, items: {$ref: '#/components/schemas/VolumeMove'}, description: The moves in their order.}
        Takeovers: {type: array, items: {$ref: '#/components/schemas/VolumeTakeover'}, description: The standbys that take over from a node that is down.}
        Changes: {type: array, items: {type: string}, description: What happens to the services that keep their replicas.}
        Losses: {type: array, items: {type: string}, description: The data and the replicas that the cluster would lose.}
        Warnings: {type: array, items: {type: string}, description: 'Other effects, such as unused volumes that stay on the host.'}

    VolumeTakeover:
      type: object
      description: The volumes that one standby takes over.
      required: [Volume, Standby]
      properties:
        Volume: {type: string, description: 'The volume to name in the restore, with the parameter `retire`.'}
        Standby: {type: string, description: A text with its node and the ages of its volumes.}

    HostProbe:
      type: object
      description: The result of an attempt to connect to another host.
      required: [IsReached]
      properties:
        IsReached: {type: boolean, description: Whether the host has accepted or refused the connection.}

    VolumeMove:
      type: object
      description: The volumes that one move takes to another node.
      required: [Volume, OtherVolumes, Node, NodeID, Fallbacks]
      properties:
        Volume: {type: string, description: The volume to name in the request.}
        OtherVolumes: {type: array, items: {type: string}, description: The other volumes of its replicas.}
        Node: {type: string, description: The name of the destination.}
        NodeID: {type: string, description: Its id.}
        Fallbacks: {type: array, items: {type: string}, description: 'The ids of up to eight further destinations, for the parameter `fallback` of the move.'}

    Node:
      type: object
      description: A node of the cluster.
      required: [ID, Version, CreatedAt, UpdatedAt, Spec, Description, Status]
      properties:
        ID: {type: string}
        Version: {$ref: '#/components/schemas/ObjectVersion', description: 'Its version, which an update must name.'}
        CreatedAt: {type: string, format: date-time, description: The time of its admission.}
        UpdatedAt: {type: string, format: date-time}
        Spec: {$ref: '#/components/schemas/NodeSpec'}
        Description: {$ref: '#/components/schemas/NodeDescription'}
        Status: {$ref: '#/components/schemas/NodeStatus'}
        ManagerStatus:
          $ref: '#/components/schemas/ManagerStatus'
          description: The status as a manager; absent for workers.

    NodeSpec:
      type: object
      description: The spec of a node.
      properties:
        Name: {type: string, description: An optional name.}
        Labels: {$ref: '#/components/schemas/StringMap', description: Labels for placement constraints and preferences.}
        Role: {type: string, description: '`worker` or `manager`.'}
        Availability: {type: string, description: '`active`, `pause` or `drain`.'}

    NodeDescription:
      type: object
      description: The description that a node reports of itself.
      required: [Platform, Resources, Engine, TLSInfo]
      properties:
        Hostname: {type: string}
        Platform: {$ref: '#/components/schemas/Platform'}
        Resources: {$ref: '#/components/schemas/NodeResources'}
        Engine: {$ref: '#/components/schemas/EngineDescription'}
        TLSInfo: {$ref: '#/components/schemas/TlsInfo', description: The issuer of its certificate.}
        Tunnel: {$ref: '#/components/schemas/NodeTunnel', x-drover-extension: true}

    NodeTunnel:
      type: object
      description: The WireGuard tunnel of a node; absent without encryption.
      properties:
        Implementation: {type: string, enum: [kernel, userspace]}
        PublicKey: {type: string, description: The key in use as base64.}
        Error: {type: string, description: The reason why the tunnel does not work.}

    NodeResources:
      type: object
      description: The resources of a node.
      properties:
        NanoCPUs: {type: integer, description: Billionths of a CPU.}
        MemoryBytes: {type: integer, description: Bytes of memory.}
        GenericResources:
          type: array
          items: {$ref: '#/components/schemas/GenericResource'}
          description: Generic resources from the daemon's configuration.

    EngineDescription:
      type: object
      description: The engine of a node.
      properties:
        EngineVersion: {type: string}
        Labels: {$ref: '#/components/schemas/StringMap', description: Labels of the daemon's configuration.}
        Plugins: {type: array, items: {$ref: '#/components/schemas/Plugin'}}

    Plugin:
      type: object
      description: A driver of an engine.
      properties:
        Type: {type: string, description: '`Network`, `Volume` or `Log`.'}
        Name: {type: string}

    TlsInfo:
      type: object
      description: The issuer of a certificate.
      properties:
        TrustRoot: {type: string, description: 'The root certificate, PEM.'}
        CertIssuerSubject: {type: string, description: "The issuer's subject, DER in base64."}
        CertIssuerPublicKey: {type: string, description: "The issuer's public key, DER in base64."}

    NodeStatus:
      type: object
      description: The status of a node.
      properties:
        State: {type: string, description: '`unknown`, `down`, `ready` or `disconnected`.'}
        Message: {type: string, description: The reason of the state.}
        Addr: {type: string}

    ManagerStatus:
      type: object
      description: The status of a manager in the Raft group.
      properties:
        Leader: {type: boolean}
        Reachability: {type: string, description: '`unknown`, `unreachable` or `reachable`.'}
        Addr: {type: string, description: The address for other managers.}

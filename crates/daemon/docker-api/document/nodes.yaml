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

components:
  schemas:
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

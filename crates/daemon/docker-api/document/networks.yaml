paths:
  /networks:
    get:
      operationId: listNetworks
      summary: List networks
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `name`, `id`, `driver`, `label`, `scope`, `type`, `dangling`.
      responses:
        '200':
          description: The networks of this host and of the cluster.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/NetworkInspect'}}}}

  /networks/create:
    post:
      operationId: createNetwork
      summary: Create a network
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/NetworkCreate'}}}}
      responses:
        '201':
          description: The network exists.
          content: {application/json: {schema: {$ref: '#/components/schemas/NetworkCreated'}}}

  /networks/prune:
    post:
      operationId: pruneNetworks
      summary: Remove unused networks
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `until`, `label`, `label!`.
      responses:
        '200':
          description: What was removed.
          content: {application/json: {schema: {$ref: '#/components/schemas/NetworksPruned'}}}

  /networks/{id}:
    get:
      operationId: inspectNetwork
      summary: Describe a network
      parameters:
        - {name: verbose, in: query, schema: {type: boolean}, description: Includes services and nodes.}
        - name: scope
          in: query
          schema: {type: string}
          description: '`local` or `swarm`; by default both are searched.'
      responses:
        '200':
          description: The network.
          content: {application/json: {schema: {$ref: '#/components/schemas/NetworkInspect'}}}
    delete:
      operationId: removeNetwork
      summary: Remove a network
      responses:
        '204': {description: It was removed.}

  /networks/{id}/connect:
    post:
      operationId: connectNetwork
      summary: Connect a container to a network
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NetworkConnect'}}}
      responses:
        '200': {description: It is connected.}

  /networks/{id}/disconnect:
    post:
      operationId: disconnectNetwork
      summary: Disconnect a container from a network
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NetworkDisconnect'}}}
      responses:
        '200': {description: It is disconnected.}

  /drover/networks/report:
    get:
      operationId: reportNetworks
      summary: Compare the networks of hosts with their desired state
      x-drover-extension: true
      responses:
        '200':
          description: A report per host.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/NetworkReport'}}}}

components:
  schemas:
    SubnetStatus:
      type: object
      description: The numbers of addresses in a subnet.
      required: [IPsInUse, DynamicIPsAvailable]
      properties:
        IPsInUse: {type: integer, description: Includes the reserved addresses.}
        DynamicIPsAvailable: {type: integer, description: The free addresses in the range for allocation.}

    NetworkInspect:
      type: object
      description: A network in the routes for networks.
      required: [Name, Id, Created, Scope, Driver, EnableIPv4, EnableIPv6, IPAM, Internal, Attachable, Ingress,
        ConfigFrom, ConfigOnly, Containers, Options, Labels]
      properties:
        Name: {type: string}
        Id: {type: string}
        Created: {type: string, format: date-time}
        Scope: {type: string, description: '`swarm` or `local`.'}
        Driver: {type: string}
        EnableIPv4: {type: boolean}
        EnableIPv6: {type: boolean}
        IPAM: {$ref: '#/components/schemas/NetworkIpam'}
        Internal: {type: boolean, description: Containers have no route to external networks.}
        Attachable: {type: boolean, description: Standalone containers can be attached.}
        Ingress: {type: boolean, description: The network carries published ports.}
        ConfigFrom:
          $ref: '#/components/schemas/ConfigFrom'
          description: A network from which the configuration is taken.
        ConfigOnly: {type: boolean, description: The network only holds configuration for others.}
        Status:
          type: object
          description: Since API 1.52, and not in lists. Only managers report it for networks of the cluster.
          properties:
            IPAM:
              type: object
              properties:
                Subnets: {type: object, additionalProperties: {$ref: '#/components/schemas/SubnetStatus'}}
        Containers:
          type: object
          additionalProperties: {$ref: '#/components/schemas/NetworkContainer'}
          description: Containers of this host on it, by id.
        Options: {$ref: '#/components/schemas/StringMap'}
        Labels: {$ref: '#/components/schemas/StringMap'}
        Peers:
          type: array
          items: {$ref: '#/components/schemas/NetworkPeer'}
          description: The participating nodes; only on request.
        Services:
          type: object
          additionalProperties: {$ref: '#/components/schemas/NetworkService'}
          description: The services on it, by name; only on request.

    ConfigFrom:
      type: object
      description: A network from which another takes its configuration.
      properties:
        Network: {type: string}

    NetworkIpam:
      type: object
      description: Address management (IPAM) in the routes for networks.
      properties:
        Driver: {type: string}
        Options: {type: [object, 'null'], additionalProperties: {type: string}}
        Config: {type: array, items: {$ref: '#/components/schemas/NetworkIpamConfig'}}

    NetworkIpamConfig:
      type: object
      description: An address pool in the routes for networks.
      properties:
        Subnet: {type: string}
        IPRange: {type: string, description: The part of the subnet from which addresses are allocated.}
        Gateway: {type: string}
        AuxiliaryAddresses:
          $ref: '#/components/schemas/StringMap'
          description: Addresses that are never allocated, by name.

    NetworkCreate:
      type: object
      description: The body of a request to create a network.
      properties:
        Name: {type: string}
        Driver: {type: string, description: The driver; empty means `bridge`.}
        Scope: {type: string, description: '`local` or `swarm`; empty means that of the driver.'}
        EnableIPv4: {type: boolean, description: Enables IPv4; absent means `true`.}
        EnableIPv6: {type: boolean, description: Enables IPv6; absent means `false`.}
        IPAM: {anyOf: [{$ref: '#/components/schemas/NetworkIpam'}, {type: 'null'}]}
        Internal: {type: boolean, description: Containers have no route to external networks.}
        Attachable: {type: boolean, description: Standalone containers can be attached.}
        Ingress: {type: boolean, description: The network carries published ports.}
        ConfigOnly: {type: boolean, description: The network only holds configuration for others.}
        ConfigFrom:
          anyOf: [{$ref: '#/components/schemas/ConfigFrom'}, {type: 'null'}]
          description: A network from which the configuration is taken.
        Options: {$ref: '#/components/schemas/StringMap'}
        Labels: {$ref: '#/components/schemas/StringMap'}

    NetworkCreated:
      type: object
      description: The response to a request to create a network.
      required: [Id, Warning]
      properties:
        Id: {type: string}
        Warning: {type: string, description: A message for the user.}

    NetworkContainer:
      type: object
      description: A container of this host on a network.
      required: [Name, EndpointID, MacAddress, IPv4Address, IPv6Address]
      properties:
        Name: {type: string}
        EndpointID: {type: string}
        MacAddress: {type: string}
        IPv4Address: {type: string, description: The address with its prefix length.}
        IPv6Address: {type: string, description: The IPv6 address with its prefix length.}

    NetworkPeer:
      type: object
      description: A node that participates in a network.
      required: [Name, IP]
      properties:
        Name: {type: string}
        IP: {type: string}

    NetworkService:
      type: object
      description: A service on a network.
      required: [VIP, Ports, LocalLBIndex, Tasks]
      properties:
        VIP: {type: string, description: The virtual IP; empty if it has none.}
        Ports: {type: array, items: {type: string}, description: The published ports as text.}
        LocalLBIndex: {type: integer, description: The index of Docker's load balancer.}
        Tasks: {type: array, items: {$ref: '#/components/schemas/NetworkTask'}}

    NetworkTask:
      type: object
      description: A task on a network.
      required: [Name, EndpointID, EndpointIP, Info]
      properties:
        Name: {type: string}
        EndpointID: {type: string}
        EndpointIP: {type: string}
        Info: {$ref: '#/components/schemas/StringMap', description: 'Further properties, such as `Host IP`.'}

    NetworkConnect:
      type: object
      description: The request to connect a container to a network.
      properties:
        Container: {type: string}
        EndpointConfig: {anyOf: [{$ref: '#/components/schemas/EndpointSettings'}, {type: 'null'}]}

    NetworkDisconnect:
      type: object
      description: The request to disconnect a container from a network.
      properties:
        Container: {type: string}
        Force: {type: boolean, description: Whether to disconnect even if the container cannot be updated.}

    NetworkReport:
      type: object
      description: The state of the networks of one host.
      required: [Node, Revision, Error, Parts]
      properties:
        Node: {type: string, description: The name of the host.}
        Revision:
          type: integer
          description: The revision of the cluster's networks that is applied on the host; 0 outside of a cluster.
        Error: {type: string, description: The reason why the host's state is unknown; empty otherwise.}
        Parts:
          type: array
          items: {$ref: '#/components/schemas/NetworkReportItem'}
          description: The host itself, its networks and its containers.

    NetworkReportItem:
      type: object
      description: The network state of the host itself, of one network or of one container.
      required: [Kind, ID, Name, Differences, Repairs, Failures, LastAt, Last]
      properties:
        Kind:
          type: string
          description: '`host`, `network`, `container`, or `port` for a published port on which the host cannot listen.'
        ID: {type: string, description: The ID of the network or container.}
        Name: {type: string, description: 'The name, if it is known only on the host.'}
        Differences:
          type: array
          items: {type: string}
          description: Descriptions of the current differences from the desired state.
        Repairs: {type: integer, description: The number of repairs since the start of the daemon.}
        Failures: {type: integer, description: The number of repairs whose first attempt failed.}
        LastAt:
          type: string
          format: date-time
          description: The time of the last difference; empty if there was none.
        Last: {type: array, items: {type: string}, description: Descriptions of the differences at that time.}

    NetworksPruned:
      type: object
      description: The response to pruning networks.
      required: [NetworksDeleted]
      properties:
        NetworksDeleted: {type: [array, 'null'], items: {type: string}, description: The names of the removed networks.}

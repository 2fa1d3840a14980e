paths:
  /swarm:
    get:
      operationId: inspectSwarm
      summary: Describe the cluster
      responses:
        '200': {description: The cluster., content: {application/json: {schema: {$ref: '#/components/schemas/Swarm'}}}}

  /swarm/init:
    post:
      operationId: initSwarm
      summary: Create a cluster with this host as its manager
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/InitRequest'}}}}
      responses:
        '200': {description: The id of this node., content: {application/json: {schema: {type: string}}}}

  /swarm/join:
    post:
      operationId: joinSwarm
      summary: Join a cluster
      description: >-
        A node of the same cluster that reports an error in `GET /info` reconnects with these addresses, and keeps its id, its
        role and its containers.
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/JoinRequest'}}}}
      responses:
        '200': {description: This host is a node.}

  /swarm/leave:
    post:
      operationId: leaveSwarm
      summary: Leave the cluster
      parameters:
        - {name: force, in: query, schema: {type: boolean}, description: Also as a manager.}
      responses:
        '200': {description: This host is no longer a node.}

  /drover/swarm/settings:
    get:
      operationId: inspectSettings
      summary: Read the settings of the cluster
      x-drover-extension: true
      parameters:
        - {name: defaults, in: query, schema: {type: boolean}, description: Returns the value in effect for a setting that is not stored.}
      responses:
        '200':
          description: All settings, with credentials masked.
          content: {application/json: {schema: {$ref: '#/components/schemas/ClusterSettings'}}}
    post:
      operationId: updateSettings
      summary: Change some settings of the cluster
      description: Takes a merge patch (RFC 7396). Unknown keys and values of another type are errors.
      x-drover-extension: true
      parameters:
        - {name: version, in: query, schema: {type: integer}, description: Fails unless the cluster has this version.}
        - {name: production, in: query, schema: {type: boolean}, description: Turns encryption on and chooses a private proxy subnet where these have no value.}
        - {name: acceptRisks, in: query, schema: {type: string}, description: Comma-separated names of risks to accept.}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ClusterSettings'}}}
      responses:
        '200':
          description: The settings are stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/SettingsUpdated'}}}

  /swarm/update:
    post:
      operationId: updateSwarm
      summary: Change the configuration of the cluster
      parameters:
        - {$ref: '#/components/parameters/version'}
        - name: rotateWorkerToken
          in: query
          schema: {type: boolean}
          description: Replaces the join token of workers.
        - name: rotateManagerToken
          in: query
          schema: {type: boolean}
          description: Replaces the join token of managers.
        - {name: rotateManagerUnlockKey, in: query, schema: {type: boolean}, description: Replaces the unlock key.}
        - name: rotateDataPathKeys
          in: query
          x-drover-extension: true
          schema: {type: boolean}
          description: Lets all nodes replace the keys of their tunnels.
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SwarmSpec'}}}}
      responses:
        '200': {description: The change is stored.}

  /swarm/unlockkey:
    get:
      operationId: getUnlockKey
      summary: Get the unlock key
      responses:
        '200':
          description: The key; empty without autolock.
          content: {application/json: {schema: {$ref: '#/components/schemas/UnlockKey'}}}

  /swarm/unlock:
    post:
      operationId: unlockSwarm
      summary: Unlock this manager
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/UnlockKey'}}}}
      responses:
        '200': {description: It is unlocked.}

components:
  schemas:
    ObjectVersion:
      type: object
      description: The version of an object, which an update must name (optimistic concurrency).
      required: [Index]
      properties:
        Index: {type: integer, description: The index of the log entry that wrote it last.}

    Swarm:
      type: object
      description: The cluster.
      required: [ID, Version, CreatedAt, UpdatedAt, Spec, TLSInfo, RootRotationInProgress, DefaultAddrPool, SubnetSize,
        DataPathPort]
      properties:
        ID: {type: string}
        Version: {$ref: '#/components/schemas/ObjectVersion', description: 'Its version, which an update must name.'}
        CreatedAt: {type: string, format: date-time, description: The time of its initialization.}
        UpdatedAt: {type: string, format: date-time, description: When it was last written.}
        Spec: {$ref: '#/components/schemas/SwarmSpec'}
        TLSInfo: {$ref: '#/components/schemas/TlsInfo', description: The root certificate.}
        RootRotationInProgress: {type: boolean, description: Set while the root certificate is rotated.}
        DefaultAddrPool:
          type: array
          items: {type: string}
          description: Address pools from which subnets are allocated.
        SubnetSize: {type: integer, description: The prefix length of a subnet.}
        DataPathPort: {type: integer, description: The UDP port of VXLAN.}
        JoinTokens: {$ref: '#/components/schemas/JoinTokens', description: The join tokens; absent in `GET /info`.}
        DataPathEncryption: {$ref: '#/components/schemas/DataPathEncryption', x-drover-extension: true}
        Format: {$ref: '#/components/schemas/FormatStatus', x-drover-extension: true}

    FormatStatus:
      type: object
      description: The active format of the cluster, and what keeps it from rising.
      required: [Active, Supported, Held, WaitingFor]
      properties:
        Active: {type: integer, description: The format that every node supports.}
        Supported: {type: integer, description: 'The format version of this manager, to which the active format rises.'}
        Held: {type: boolean, description: Set if the label `drover-hold-format` of the cluster holds the active format.}
        WaitingFor: {type: array, items: {type: string}, description: 'The first ten older nodes, and an upgrade in progress.'}

    DataPathEncryption:
      type: object
      description: The encryption of traffic between nodes, which a label of the cluster requests; absent while it is off.
      required: [State, Port, KeyRotationInProgress, PendingNodes, DownNodes, Errors]
      properties:
        State: {type: string, enum: [enabling, enabled, disabling]}
        Phase: {type: string, enum: [prepared, probing, sending, enforced], description: The step of the switch.}
        Port: {type: integer, description: The UDP port of WireGuard.}
        KeyRotationInProgress: {type: boolean}
        PendingNodes: {type: array, items: {type: string}, description: The nodes for which the step waits.}
        DownNodes: {type: array, items: {type: string}, description: The nodes that are down and may send clear text or lack the current keys.}
        Errors: {type: array, items: {type: string}, description: The first ten failures of nodes and pairs of nodes.}

    JoinTokens:
      type: object
      description: The join tokens of a cluster.
      required: [Worker, Manager]
      properties:
        Worker: {type: string, description: For workers.}
        Manager: {type: string, description: For managers.}

    InitRequest:
      type: object
      description: The body of a request to initialize a cluster.
      properties:
        ListenAddr: {type: string, description: The address on which the manager listens.}
        AdvertiseAddr: {type: string, description: The address that other nodes use.}
        DataPathAddr: {type: string, description: The address of container traffic.}
        DataPathPort: {type: integer, description: The UDP port of VXLAN; 0 means the default.}
        ForceNewCluster:
          type: boolean
          description: Recovers the cluster from the state on disk, with this manager as the only one.
        Spec: {$ref: '#/components/schemas/SwarmSpec'}
        AutoLockManagers: {type: boolean, description: Enables autolock of managers.}
        Availability: {type: string, description: The availability of this node for tasks.}
        DefaultAddrPool:
          type: array
          items: {type: string}
          description: Address pools from which subnets are allocated.
        SubnetSize: {type: integer, description: The prefix length of a subnet; 0 means the default.}

    JoinRequest:
      type: object
      description: The body of a request to join a cluster.
      properties:
        ListenAddr: {type: string, description: The address on which the manager listens.}
        AdvertiseAddr: {type: string, description: The address that other nodes use.}
        DataPathAddr: {type: string, description: The address of container traffic.}
        RemoteAddrs: {type: array, items: {type: string}, description: The addresses of managers.}
        JoinToken: {type: string}
        Availability: {type: string, description: The availability of this node for tasks.}

    UnlockKey:
      type: object
      description: The key that unlocks a manager.
      properties:
        UnlockKey: {type: string}

    SwarmSpec:
      type: object
      description: The configuration of the cluster; durations are in nanoseconds.
      properties:
        Name: {type: string, description: Always `default`.}
        Labels: {$ref: '#/components/schemas/StringMap'}
        Orchestration: {$ref: '#/components/schemas/OrchestrationConfig'}
        Raft: {$ref: '#/components/schemas/RaftConfig'}
        Dispatcher: {$ref: '#/components/schemas/DispatcherConfig'}
        CAConfig: {$ref: '#/components/schemas/CaConfig'}
        TaskDefaults: {$ref: '#/components/schemas/TaskDefaults', description: Defaults for tasks.}
        EncryptionConfig: {$ref: '#/components/schemas/EncryptionConfig'}

    OrchestrationConfig:
      type: object
      description: The retention of former tasks.
      properties:
        TaskHistoryRetentionLimit:
          type: integer
          description: Number of former tasks that are kept per slot; a negative number keeps all.

    RaftConfig:
      type: object
      description: The configuration of the Raft log.
      properties:
        SnapshotInterval: {type: integer, description: Number of entries between two snapshots.}
        KeepOldSnapshots: {type: integer, description: Number of snapshots that are kept beside the latest.}
        LogEntriesForSlowFollowers: {type: integer, description: Number of entries that are kept for slow followers.}
        ElectionTick: {type: integer, description: Has no effect; an update cannot change it.}
        HeartbeatTick: {type: integer, description: Has no effect; an update cannot change it.}

    DispatcherConfig:
      type: object
      description: The configuration of the agents' heartbeats.
      properties:
        HeartbeatPeriod: {type: integer, description: Interval between two heartbeats of an agent.}

    CaConfig:
      type: object
      description: The configuration of certificates.
      properties:
        NodeCertExpiry: {type: integer, description: The validity of node certificates.}
        ExternalCAs:
          type: array
          items: {$ref: '#/components/schemas/ExternalCa'}
          description: External certificate authorities.
        SigningCACert: {type: string, description: A new root certificate; never returned.}
        SigningCAKey: {type: string, description: The key of the new root certificate; never returned.}
        ForceRotate: {type: integer, description: 'A counter, whose increase rotates the root certificate.'}

    ExternalCa:
      type: object
      description: An external certificate authority.
      properties:
        Protocol: {type: string, description: Always `cfssl`.}
        URL: {type: string}
        Options: {$ref: '#/components/schemas/StringMap'}
        CACert: {type: string}

    TaskDefaults:
      type: object
      description: Defaults for tasks.
      properties:
        LogDriver: {$ref: '#/components/schemas/Driver'}

    ClusterSettings:
      type: object
      description: The settings of the cluster. `null` stands for the default.
      properties:
        Autolock: {type: [boolean, 'null'], description: Managers need the unlock key after a restart.}
        CertExpiry: {type: [integer, 'null'], description: The validity of node certificates in nanoseconds.}
        DispatcherHeartbeat: {type: [integer, 'null'], description: The heartbeat period of nodes in nanoseconds.}
        MaxSnapshots: {type: [integer, 'null'], description: The number of old snapshots that are kept.}
        SnapshotInterval: {type: [integer, 'null'], description: The number of log entries between snapshots.}
        TaskHistoryLimit: {type: [integer, 'null'], description: The number of former tasks that are kept per slot.}
        OptionSets:
          type: [object, 'null']
          description: The texts of options, by set and option.
          additionalProperties: {type: [object, 'null'], additionalProperties: {type: [string, 'null']}}
      additionalProperties:
        type: [boolean, integer, string, array, 'null']
        items: {type: string}
        description: A key for each label of the cluster, such as `HealthPort` for `drover.health_port`, with its type.

    EncryptionConfig:
      type: object
      description: The encryption of the managers' state.
      properties:
        AutoLockManagers: {type: boolean, description: Managers need the unlock key after a restart.}

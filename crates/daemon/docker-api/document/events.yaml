paths:
  /events:
    get:
      operationId: streamEvents
      summary: Stream events
      parameters:
        - {$ref: '#/components/parameters/since'}
        - {$ref: '#/components/parameters/until'}
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: >-
            Keys are `type`, `event`, `scope`, `label`, `image`, `container`, `network`, `volume`, `plugin`, `daemon`,
            `service`, `node`, `secret`, `config`.
      responses:
        '200':
          description: Events of this host and of the cluster, one per line. Since API 1.52, `Accept` selects the type.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Event'}}
            application/jsonl: {schema: {$ref: '#/components/schemas/Event'}}
            application/x-ndjson: {schema: {$ref: '#/components/schemas/Event'}}
            application/json-seq: {schema: {$ref: '#/components/schemas/Event'}}

  /drover/activity:
    get:
      operationId: listActivity
      summary: List the latest changes of the cluster
      x-drover-extension: true
      parameters:
        - {name: limit, in: query, schema: {type: integer}, description: The number of changes; by default and at most 1000.}
      responses:
        '200':
          description: Events, oldest first. Those of a revision also have the attributes `revision` and `user`.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Event'}}}}

  /drover/audit:
    get:
      operationId: listAuditRecords
      summary: Read the audit log
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/since'}
        - {name: limit, in: query, schema: {type: integer}, description: Only this many of the latest records of each host.}
        - name: managers
          in: query
          schema: {type: boolean}
          description: A manager adds the records of the others, sets `Drover-All-Managers`, and warns of missing ones.
      responses:
        '200':
          description: The records, oldest first.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/AuditRecord'}}}}

components:
  schemas:
    AuditRecord:
      type: object
      description: A change, or an access to a container, that a client has requested.
      required: [Time, User, Source, Action, Object, Status, Error, LogIndex]
      properties:
        Time: {type: string, format: date-time}
        User: {type: string, description: The user of the client's process; empty for a client on another host.}
        Source: {type: string, description: The process or the address of the client.}
        Action: {type: string, description: 'The kind of object and the operation, such as `service update`.'}
        Object:
          type: string
          description: The name or id of the object, as the client wrote it; the id of a new object.
        Name: {type: string, description: 'The name of an object of the cluster, if `Object` is its id.'}
        Details: {type: string, description: 'The changed settings, the role of a new user, or the program of `exec`.'}
        Node: {type: string, description: 'The node that has the record, with `managers`.'}
        Status: {type: integer, description: The HTTP status; 0 if the daemon ended before its response.}
        Error: {type: string, description: 'The error, if there was one.'}
        LogIndex: {type: [integer, 'null'], description: The index of the cluster's log after a change of the cluster.}

    Event:
      type: object
      description: An event.
      required: [Type, Action, Actor]
      properties:
        status: {type: string, description: 'The legacy field of the action, for containers and images.'}
        id: {type: string, description: 'The legacy field of the id, for containers and images.'}
        from: {type: string, description: 'The image, for containers.'}
        Type: {type: string, description: 'The kind of object, such as `service`, or `problem` with the actions `open` and `close`.'}
        Action: {type: string, description: 'The action, such as `create`.'}
        Actor: {$ref: '#/components/schemas/Actor'}
        scope: {type: string, description: '`swarm` or `local`.'}
        time: {type: integer, description: Seconds since 1970.}
        timeNano: {type: integer, description: Nanoseconds since 1970.}

    Actor:
      type: object
      description: The object of an event.
      required: [ID, Attributes]
      properties:
        ID: {type: string}
        Attributes:
          $ref: '#/components/schemas/StringMap'
          description: Further properties of the object, such as its name.

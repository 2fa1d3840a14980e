paths:
  /drover/standbys:
    get:
      operationId: listStandbys
      summary: List the standbys on this node
      x-drover-extension: true
      responses:
        '200':
          description: Those whose first round is complete.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/StandbyStatus'}}}}

  /drover/standbys/{id}:
    delete:
      operationId: removeStandby
      summary: Delete what this node has of a standby
      x-drover-extension: true
      responses:
        '204': {description: It was deleted. The volumes of a promoted standby stay.}

  /drover/standbys/{id}/index:
    get:
      operationId: readStandbyIndex
      summary: Read the index of the files of a standby on this node
      x-drover-extension: true
      responses:
        '200': {description: The index in an internal format., content: {application/octet-stream: {}}}
    post:
      operationId: loadStandbyIndex
      summary: Pass the index of a standby to the node of its primary
      x-drover-extension: true
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        '204': {description: It was loaded.}

  /drover/standbys/{id}/prepare:
    post:
      operationId: prepareStandbyRound
      summary: Prepare a round on the node of the primary
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/RoundRequest'}}}}
      responses:
        '200': {description: Whether it can be sent., content: {application/json: {schema: {$ref: '#/components/schemas/RoundPreparation'}}}}

  /drover/standbys/{id}/send:
    post:
      operationId: sendStandbyRound
      summary: Read a prepared round from the node of the primary
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/RoundRequest'}}}}
      responses:
        '200': {description: The round in an internal format., content: {application/octet-stream: {}}}

  /drover/standbys/{id}/receive:
    post:
      operationId: receiveStandbyRound
      summary: Apply a round to a standby on this node
      x-drover-extension: true
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        '200': {description: The new status., content: {application/json: {schema: {$ref: '#/components/schemas/StandbyStatus'}}}}

  /drover/standbys/{id}/promote:
    post:
      operationId: promoteStandby
      summary: Turn a standby on this node into inactive copies of its volumes
      x-drover-extension: true
      responses:
        '200': {description: The last status., content: {application/json: {schema: {$ref: '#/components/schemas/StandbyStatus'}}}}

components:
  schemas:
    RoundRequest:
      type: object
      description: The request for a round to the node of the primary.
      properties:
        Kind: {type: string, enum: [files, log], description: 'The changed files, or the new write-ahead log of PostgreSQL.'}
        Volumes: {type: array, items: {$ref: '#/components/schemas/StandbyVolume'}}
        Status: {$ref: '#/components/schemas/StandbyStatus', description: What the standby has; absent before the first round.}

    StandbyVolume:
      type: object
      description: A volume of a standby.
      properties:
        Name: {type: string}
        SourceId: {type: string, description: The id of the copy of the primary.}
        Id: {type: string, description: The id that the copy of the standby gets in a takeover.}

    RoundPreparation:
      type: object
      description: Whether the node of the primary can send a round.
      required: [Readiness, Reason]
      properties:
        Readiness: {type: string, enum: [ready, needs-index, later, diverged]}
        Reason: {type: string, description: Why the standby has diverged.}

    StandbyStatus:
      type: object
      description: A standby whose first round is complete.
      required: [Id, Volumes, Files, IsPromoted, ReplayError, UnappliedBytes]
      properties:
        Id: {type: string}
        Volumes: {type: array, items: {type: string}}
        Files: {$ref: '#/components/schemas/FilesPosition'}
        Log: {$ref: '#/components/schemas/LogPosition', description: Present if it follows the log of a PostgreSQL server.}
        IsPromoted: {type: boolean, description: Set once a takeover has turned it into volumes.}
        ReplayError: {type: string, description: Why the log is not being replayed; empty if it is.}
        UnappliedBytes: {type: integer, description: The size of the segments that it has beyond the one that is being replayed.}

    FilesPosition:
      type: object
      description: The last round of files.
      required: [Token, Instant, PauseMs, ReceivedBytes]
      properties:
        Token: {type: string, description: Identifies the files after that round.}
        Instant: {type: string, format: date-time}
        PauseMs: {type: integer, description: The time for which it has paused the writers.}
        ReceivedBytes: {type: integer, description: In all rounds.}
        Server: {$ref: '#/components/schemas/StandbyServer'}

    StandbyServer:
      type: object
      description: What is needed to replay the log of a PostgreSQL server.
      required: [Volume, Directory, Uid, Gid, Image, Program]
      properties:
        Volume: {type: string}
        Directory: {type: string, description: 'The data directory, relative to the volume.'}
        Uid: {type: integer}
        Gid: {type: integer}
        Image: {type: string, description: The id of the image.}
        Program: {type: string, description: The path of `postgres` in that image.}

    LogPosition:
      type: object
      description: The end of the write-ahead log that a standby has.
      required: [Volume, System, Timeline, SegmentBytes, End, Instant, ReceivedBytes]
      properties:
        Volume: {type: string}
        System: {type: string, description: The system identifier of the database.}
        Timeline: {type: integer}
        SegmentBytes: {type: integer}
        End: {type: integer, description: The log sequence number.}
        Instant: {type: string, format: date-time}
        ReceivedBytes: {type: integer, description: In all rounds.}

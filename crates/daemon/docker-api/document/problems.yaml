paths:
  /drover/problems:
    get:
      operationId: listProblems
      summary: List everything that is wrong in the cluster
      description: Every manager answers, also without a quorum.
      x-drover-extension: true
      parameters:
        - {name: service, in: query, schema: {type: string}, description: Only those of the service with this name or id.}
        - {name: orStackOrNode, in: query, schema: {type: boolean}, description: Lets `service` also name a stack or a node.}
        - {name: risks, in: query, schema: {type: boolean}, description: Includes the problems of the kind `risk`.}
      responses:
        '200':
          description: The problems.
          content: {application/json: {schema: {$ref: '#/components/schemas/ProblemList'}}}

  /drover/problems/silences:
    get:
      operationId: listSilences
      summary: List the silences that have not expired
      x-drover-extension: true
      responses:
        '200':
          description: The silences.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/SilenceEntry'}}}}
    post:
      operationId: createSilence
      summary: Silence an open problem, or replace its silence
      x-drover-extension: true
      parameters:
        - {name: id, in: query, required: true, schema: {type: string}, description: The id of the problem.}
        - {name: for, in: query, required: true, schema: {type: string}, description: A duration from `1s` to `365d`.}
        - {name: severity, in: query, schema: {type: string, enum: [warning, critical]}, description: The highest severity that it covers; by default the present one.}
        - {name: comment, in: query, schema: {type: string}, description: A line of up to 200 bytes for all roles.}
      responses:
        '200':
          description: The silence is stored. It applies from the next check on.
          content: {application/json: {schema: {$ref: '#/components/schemas/SilenceEntry'}}}
    delete:
      operationId: removeSilence
      summary: End a silence
      x-drover-extension: true
      parameters:
        - {name: id, in: query, required: true, schema: {type: string}, description: The id of the problem.}
      responses:
        '200': {description: The silence is removed.}

  /drover/problems/trial:
    post:
      operationId: testWebhook
      summary: Send a trial notification from this manager
      x-drover-extension: true
      responses:
        '200':
          description: The result, which may be a failure.
          content: {application/json: {schema: {$ref: '#/components/schemas/TrialResult'}}}

  /drover/problems/report:
    get:
      operationId: getNodeReport
      summary: Read the observations of this node, as the leader does
      x-drover-extension: true
      responses:
        '200':
          description: The report, whose fields are part of the protocol between nodes.
          content: {application/json: {schema: {type: object, additionalProperties: {}}}}

  /drover/problems/state:
    get:
      operationId: getProblemState
      summary: Read the state of problems, as followers do
      x-drover-extension: true
      parameters:
        - {name: known, in: query, schema: {type: integer}, description: Waits up to 1 s for another version than this one.}
      responses:
        '200':
          description: The state, whose fields are part of the protocol between nodes; null if it has not changed.
          content: {application/json: {schema: {type: [object, 'null'], additionalProperties: {}}}}

components:
  schemas:
    ProblemList:
      type: object
      description: The open problems, and how much the answering manager knows.
      required: [Problems, Omitted, Incomplete, IsQuorumLost, Manager, Managers]
      properties:
        Problems: {type: array, items: {$ref: '#/components/schemas/Problem'}, description: Critical ones come first.}
        Silenced: {type: array, items: {$ref: '#/components/schemas/SilencedProblem'}}
        Omitted: {type: integer, description: The number of problems for which the list has no room.}
        Incomplete: {type: string, description: Why the list may lack problems or have outdated ones; empty if it is current.}
        IsQuorumLost: {type: boolean}
        Manager: {type: string, description: The name of the answering manager.}
        Managers: {type: array, items: {$ref: '#/components/schemas/ManagerEntry'}}
        LastBackup: {type: integer, description: 'The newest scheduled backup, in milliseconds since 1970-01-01 UTC.'}

    SilencedProblem:
      type: object
      description: An open problem that does not count.
      required: [Problem, Comment]
      properties:
        Problem: {$ref: '#/components/schemas/Problem'}
        Until: {type: integer, description: Milliseconds since 1970-01-01 UTC; absent if a label of its service silences it.}
        Comment: {type: string}

    SilenceEntry:
      type: object
      description: The decision that a problem does not count for some time.
      required: [ID, Until, Comment]
      properties:
        Severity: {type: string, enum: [warning, critical], description: The highest severity that it covers.}
        Object: {type: string, description: The object of the problem while that is open.}
        ID: {type: string, description: The id of the problem.}
        Until: {type: integer, description: Milliseconds since 1970-01-01 UTC.}
        Comment: {type: string}

    TrialResult:
      type: object
      description: The result of a trial notification.
      required: [Manager, Error]
      properties:
        Manager: {type: string}
        Error: {type: string, description: Empty if the receiver has accepted it.}

    ManagerEntry:
      type: object
      description: A member of the Raft group.
      required: [ID, Name, IsReachable]
      properties:
        ID: {type: string}
        Name: {type: string}
        IsReachable: {type: boolean}

    Problem:
      type: object
      description: Something that is wrong with one object, for one cause.
      required: [ID, Kind, Severity, Object, Related, Since, Cause, Evidence, Output, Remedy]
      properties:
        ID: {type: string, description: The same whenever the problem occurs.}
        Kind: {type: string, description: 'The kind of the cause, such as `node-down`.'}
        Severity: {type: string, enum: [critical, warning]}
        Object: {$ref: '#/components/schemas/ProblemObject'}
        Related: {type: array, items: {$ref: '#/components/schemas/ProblemObject'}}
        Since: {type: integer, description: Milliseconds since 1970-01-01 UTC.}
        Cause: {type: string}
        Evidence: {type: array, items: {type: string}}
        Output: {type: array, items: {type: string}, description: Lines of the program or of its health check.}
        Remedy: {$ref: '#/components/schemas/Remedy'}

    ProblemObject:
      type: object
      description: An object that has a problem.
      required: [Kind, ID, Name, Stack]
      properties:
        Kind: {type: string, enum: [cluster, node, network, volume, service, route]}
        ID: {type: string}
        Name: {type: string}
        Stack: {type: string}

    Remedy:
      type: object
      description: The next step, and what it may cost.
      required: [Text, Command, Node, Risk]
      properties:
        Text: {type: string}
        Command: {type: string, description: A line for a POSIX shell; empty if there is none.}
        Node: {type: string, description: The node on which the command has to run; empty for any manager.}
        Risk: {type: string}

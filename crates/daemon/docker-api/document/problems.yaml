paths:
  /drover/problems:
    get:
      operationId: listProblems
      summary: List everything that is wrong in the cluster
      description: Every manager answers, also without a quorum.
      x-drover-extension: true
      parameters:
        - {name: service, in: query, schema: {type: string}, description: Only those of the service with this name or id.}
        - {name: risks, in: query, schema: {type: boolean}, description: Includes the problems of the kind `risk`.}
      responses:
        '200':
          description: The problems.
          content: {application/json: {schema: {$ref: '#/components/schemas/ProblemList'}}}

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
        Omitted: {type: integer, description: The number of problems for which the list has no room.}
        Incomplete: {type: string, description: Why the list may lack problems or have outdated ones; empty if it is current.}
        IsQuorumLost: {type: boolean}
        Manager: {type: string, description: The name of the answering manager.}
        Managers: {type: array, items: {$ref: '#/components/schemas/ManagerEntry'}}
        LastBackup: {type: integer, description: 'The newest scheduled backup, in milliseconds since 1970-01-01 UTC.'}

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

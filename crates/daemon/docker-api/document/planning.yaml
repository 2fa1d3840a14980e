paths:
  /drover/services/{id}/why:
    get:
      operationId: explainService
      summary: Explain why a service is not in its desired state
      x-drover-extension: true
      parameters:
        - {name: risks, in: query, schema: {type: boolean}, description: Includes the problems of the kind `risk`.}
      responses:
        '200':
          description: The explanation.
          content: {application/json: {schema: {$ref: '#/components/schemas/Explanation'}}}

  /drover/services/{id}/progress:
    get:
      operationId: inspectServiceProgress
      summary: Return the progress and the outcome of a command that has written a service
      description: >-
        Read `Baseline` before the write, and repeat the request with it afterwards, until the phase is `succeeded` or `failed`.
      x-drover-extension: true
      parameters:
        - {name: since, in: query, schema: {type: string, format: date-time}, description: The baseline; omit it after a creation.}
        - {name: operation, in: query, schema: {type: string, enum: [update, retry, rollback, scale]}, description: 'What the command has asked for; by default, `update`. `retry` is an update that changes nothing.'}
      responses:
        '200':
          description: The progress.
          content: {application/json: {schema: {$ref: '#/components/schemas/ServiceProgress'}}}

  /drover/stacks/{name}/progress:
    get:
      operationId: listStackProgress
      summary: Return the progress of each service of a stack
      description: The outcome of a deployment is that of its release.
      x-drover-extension: true
      parameters:
        - {name: since, in: query, schema: {type: string, format: date-time}, description: The creation of a release.}
      responses:
        '200':
          description: The progress.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/ServiceProgress'}}}}

  /drover/services/{id}/rebalance:
    post:
      operationId: rebalanceService
      summary: Start to move the surplus tasks of a service to nodes that have fewer
      x-drover-extension: true
      responses:
        '200': {description: 'Rebalancing has started, or was in progress.'}
    get:
      operationId: inspectRebalance
      summary: Return the progress of the latest rebalancing of a service
      x-drover-extension: true
      responses:
        '200':
          description: The progress.
          content: {application/json: {schema: {$ref: '#/components/schemas/Rebalance'}}}

  /drover/services/{id}/run:
    post:
      operationId: runService
      summary: Request a run of a scheduled job, subject to its overlap policy
      x-drover-extension: true
      responses:
        '201':
          description: The run is queued.
          content: {application/json: {schema: {$ref: '#/components/schemas/RunCreated'}}}

  /drover/services/{id}/exec:
    post:
      operationId: createOneOffTask
      summary: Create a one-off task with the settings of a service
      description: Wait for the task's state `ready`, attach to its container, and start it. It expires after a minute unless it is renewed.
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/OneOffRequest'}}}}
      responses:
        '201':
          description: The task is created.
          content: {application/json: {schema: {$ref: '#/components/schemas/OneOffCreated'}}}

  /drover/tasks/{id}/start:
    post:
      operationId: startOneOffTask
      summary: Start a one-off task
      x-drover-extension: true
      responses:
        '204': {description: The task may start.}

  /drover/tasks/{id}/renew:
    post:
      operationId: renewOneOffTask
      summary: Keep a one-off task for another minute
      x-drover-extension: true
      responses:
        '204': {description: The task is renewed.}

  /drover/tasks/{id}:
    delete:
      operationId: removeOneOffTask
      summary: Stop and remove a one-off task
      x-drover-extension: true
      responses:
        '204': {description: The removal has begun.}

  /drover/services/{id}/runs:
    get:
      operationId: listRuns
      summary: List the runs of a scheduled job
      x-drover-extension: true
      responses:
        '200':
          description: The unfinished runs and the latest finished ones, newest first; none for other services.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Run'}}}}

  /drover/services/{id}/scaling-decisions:
    get:
      operationId: listScalingDecisions
      summary: List the latest decisions of the autoscaler
      x-drover-extension: true
      responses:
        '200':
          description: Up to eight decisions, newest first; none for a service that is not autoscaled.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/ScalingDecision'}}}}

  /drover/stacks/{name}/project:
    get:
      operationId: inspectStackProject
      summary: Return the compose files from which the services of a stack come
      x-drover-extension: true
      responses:
        '200':
          description: The record of the stack.
          content: {application/json: {schema: {$ref: '#/components/schemas/StackProject'}}}

  /drover/risks:
    post:
      operationId: assessRisks
      summary: Return the risks of changes to services that are not accepted
      x-drover-extension: true
      parameters:
        - {name: rollback, in: query, schema: {type: boolean}, description: Add the risks of a return to earlier specs.}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/DryRunRequest'}}}
      responses:
        '200':
          description: The risks of `Services`, after `Removed` and `Networks`.
          content: {application/json: {schema: {$ref: '#/components/schemas/RiskAssessment'}}}

  /drover/services/{id}/risks:
    post:
      operationId: reportRisks
      summary: Record the risks of a service that only a client can see
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ReportedRisks'}}}}
      responses:
        '200': {description: The risks are problems until they end or are accepted.}

  /drover/forecast:
    post:
      operationId: dryRun
      summary: Compute where tasks would run after a change, without making it
      x-drover-extension: true
      parameters:
        - {name: ignoreRisks, in: query, schema: {type: boolean}, description: Also computes a change that its risks would prevent.}
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/DryRunRequest'}}}}
      responses:
        '200':
          description: A result per requested service, and per service with tasks on a node of `Availability`.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/DryRunResult'}}}}

components:
  schemas:
    ScheduleStatus:
      type: object
      description: The schedule of a job as it takes effect, and its progress. Docker does not have it.
      properties:
        Expression: {type: string}
        TimeZone: {type: string}
        Overlap: {type: string, enum: [skip, queue, replace]}
        Deadline: {type: integer, description: 'The deadline for late starts, in nanoseconds.'}
        Timeout: {type: integer, description: 'The time limit of a run, in nanoseconds.'}
        Paused: {type: boolean}
        NextRunAt: {type: string, format: date-time, description: Absent while the schedule is paused.}
        LastResult: {type: string, enum: [completed, failed, timed_out]}
        LastSuccessAt: {type: string, format: date-time}

    ReportedRisks:
      type: object
      description: The risks to record, and the recorded ones that have ended.
      properties:
        Found: {type: array, items: {$ref: '#/components/schemas/ReportedRisk'}}
        Abandoned: {type: array, items: {type: string}, description: The locations of the stack whose risk the user has seen.}
        Ended: {type: array, items: {$ref: '#/components/schemas/ReportedRisk'}}

    ReportedRisk:
      type: object
      description: A risk that only a client can see.
      properties:
        Name: {type: string}
        Text: {type: string}
        Remedy: {type: string}

    ScalingDecision:
      type: object
      description: A change of the number of replicas by the autoscaler.
      properties:
        At: {type: string, format: date-time}
        From: {type: integer}
        To: {type: integer}
        Reason: {type: string}

    Run:
      type: object
      description: One execution of a scheduled job, or consecutive due times that were skipped for the same reason.
      properties:
        Number: {type: integer}
        DueAt: {type: string, format: date-time, description: 'The due time, or that of a manual request.'}
        LastDueAt: {type: string, format: date-time, description: The last of several skipped due times.}
        Count: {type: integer, description: The number of due times; a lower bound from 1000 on.}
        Manual: {type: boolean}
        State: {type: string, enum: [queued, running, stopping, completed, failed, timed_out, replaced, skipped]}
        StartedAt: {type: string, format: date-time}
        FinishedAt: {type: string, format: date-time}
        ExitCode: {type: integer, description: '0, or that of the first task that did not complete.'}
        Message: {type: string, description: 'The reason for the state, or what a task waits for.'}
        Tasks: {type: array, items: {type: string}, description: 'The ids of the tasks, completed ones last.'}

    OneOffRequest:
      type: object
      description: The settings in which a one-off task differs from its service.
      properties:
        Cmd: {type: array, items: {type: string}}
        Entrypoint: {type: string, description: An empty one removes the entrypoint.}
        Env: {type: array, items: {type: string}}
        User: {type: string}
        WorkingDir: {type: string}
        Tty: {type: boolean}
        OpenStdin: {type: boolean}
        Slot: {type: integer, description: The replica whose volumes the task gets; by default the first.}

    OneOffCreated:
      type: object
      description: A new one-off task.
      properties:
        ID: {type: string}

    RunCreated:
      type: object
      description: A requested run.
      properties:
        Number: {type: integer}

    Rebalance:
      type: object
      description: The progress of rebalancing.
      properties:
        State: {type: string, enum: [running, completed, failed]}
        StartedAt: {type: string, format: date-time}
        Message: {type: string, description: 'What it waits for, why it has failed, or why no further task can move.'}
        Moving: {type: array, items: {$ref: '#/components/schemas/TaskMove'}, description: The moves in progress.}
        Moved: {type: array, items: {$ref: '#/components/schemas/TaskMove'}, description: 'The last 100 moves, oldest first.'}
        MovedCount: {type: integer, description: The number of all finished moves.}

    TaskMove:
      type: object
      description: The move of a replica, with the names of its task and of both nodes.
      properties:
        Task: {type: string}
        From: {type: string}
        To: {type: string}

    DryRunRequest:
      type: object
      description: The changes of a dry run.
      properties:
        Removed: {type: array, items: {type: string}, description: Names or ids of services to remove.}
        Networks: {type: array, items: {$ref: '#/components/schemas/NetworkCreate'}, description: Networks to create.}
        Services:
          type: array
          items: {$ref: '#/components/schemas/ServiceSpec'}
          description: Services to create or to update.
        Availability:
          type: object
          additionalProperties: {type: string, enum: [active, pause, drain]}
          description: >-
            The new availability of nodes, by their names or ids. The response then starts with the services that have
            tasks on them: first those that would have no running replica, then those with fewer replicas.
        Deployment: {$ref: '#/components/schemas/DeploymentFacts'}
        RemovedNodes:
          type: array
          items: {type: string}
          description: >-
            Names or ids of workers to remove by force. The response has the affected services as for `Availability`,
            with a warning for each volume whose data they would leave behind.
        Names: {type: array, items: {type: string}, description: Names of the services whose result is returned.}

    StackProject:
      type: object
      description: The record of a stack.
      properties:
        Files: {type: array, items: {type: string}, description: 'The compose files of the last deployment that has named any, by their paths in the project.'}
        OtherServices: {type: object, additionalProperties: {type: array, items: {type: string}}, description: 'The services that come from files unrelated to `Files`, each with its files if they are known.'}
        HasServices: {type: boolean}
        EnvFiles: {type: array, items: {type: string}, description: 'The files of `--env-file` of the last deployment, by their paths in the project.'}

    DeploymentFacts:
      type: object
      description: What only the client knows about the deployment of a whole stack.
      properties:
        Services: {type: array, items: {type: string}, description: 'The names of all services of the files.'}
        Written: {type: array, items: {type: string}, description: 'The locations of their writable mounts.'}
        HostData: {type: array, items: {type: string}, description: 'The recorded host paths at which a node may have content.'}

    RiskAssessment:
      type: object
      description: The risks of planned changes.
      properties:
        Risks: {type: array, items: {$ref: '#/components/schemas/ServiceRisk'}}
        Notes: {type: array, items: {type: string}, description: Lines about effects that are never refused.}
        SecondWriters: {type: array, items: {type: string}, description: The services in which an acceptance of two-writers belongs.}
        Reports:
          type: object
          additionalProperties: {$ref: '#/components/schemas/ReportedRisks'}
          description: What the client reports once it has written the services, by their names.
        RefusesRisks: {type: boolean, description: Always set.}
        StoresAcceptance: {type: boolean, description: Always set.}

    ServiceRisk:
      type: object
      description: A risk of a service that is not accepted.
      properties:
        Service: {type: string}
        Name: {type: string}
        Warning: {type: string, description: The effect and the remedy.}
        IsNew: {type: boolean, description: Set if the service does not have it without the change.}

    DryRunResult:
      type: object
      description: 'The result of a dry run for one service: the nodes on which its tasks would be scheduled.'
      required: [Name, Nodes, Waiting]
      properties:
        Name: {type: string}
        PlacementUnknown: {type: boolean, description: 'The forecast has exceeded its budget. Nodes and Waiting are empty, and a warning says why.'}
        Nodes:
          type: object
          additionalProperties: {type: integer}
          description: Number of tasks that would run, or have completed, by the name of their node.
        Waiting:
          type: object
          additionalProperties: {type: integer}
          description: Number of tasks that would be pending, by the reason.
        Warnings:
          type: array
          items: {type: string}
          description: The warnings about the volumes of a changed service, and about replicas that it would lose with a node.

    Explanation:
      type: object
      description: The state of a service, and what keeps it from its desired state.
      required: [ID, Name, Running, Wanted, Findings]
      properties:
        ID: {type: string}
        Name: {type: string}
        Running: {type: integer, description: Number of tasks in their desired state.}
        Wanted: {type: integer, description: Number of desired tasks.}
        ScheduleStatus:
          $ref: '#/components/schemas/ScheduleStatus'
        Conditions: {type: array, items: {type: string}, description: 'The ids that the conditions behind the findings have as problems, once they last.'}
        Problems: {type: array, items: {$ref: '#/components/schemas/Problem'}}
        Silenced: {type: array, items: {$ref: '#/components/schemas/SilencedProblem'}}
        Incomplete: {type: string, description: The reason why problems may be missing.}
        Autoscaling: {type: string, description: 'The load of an autoscaled service, and the last decision.'}
        Findings:
          type: array
          items: {$ref: '#/components/schemas/Finding'}
          description: The reasons for the difference.
        Unobserved: {type: string, description: A note on published ports whose requests are not observed.}
        MissingCopies:
          type: array
          items: {$ref: '#/components/schemas/MissingCopy'}
          description: The images of the spec that too few nodes hold.

    ServiceProgress:
      type: object
      description: The report on a creation, an update, a rollback or a scaling.
      required: [Name, Phase, Baseline, IsJob, HasUnfinishedUpdate, Done, Wanted, Tasks, Message, Reason, RemainingMilliseconds, FailedTask, Notes]
      properties:
        Name: {type: string}
        Phase: {type: string, enum: [waiting, starting, rolling-back, verifying, awaiting-ports, succeeded, failed]}
        Baseline: {type: string, format: date-time, description: The parameter `since` for a command that writes after this report.}
        IsJob: {type: boolean}
        HasUnfinishedUpdate: {type: boolean, description: 'Set while an update or a rollback waits, runs or is paused.'}
        Done: {type: integer, description: The number of replicas that run or have finished.}
        Wanted: {type: integer}
        Tasks:
          type: array
          items: {$ref: '#/components/schemas/TaskProgress'}
          description: All tasks of a small service, and otherwise some of those with an error.
        Message: {type: string, description: 'What the command waits for, or its outcome.'}
        Reason: {type: string, description: The reason of a failure.}
        RemainingMilliseconds: {type: integer, description: The least time for which the replicas are still watched.}
        FailedTask: {type: string, description: The id of the task whose log may explain a failure. It may belong to a dependency.}
        Notes: {type: array, items: {type: string}, description: The consequences and remedies of a failure; otherwise warnings.}

    TaskProgress:
      type: object
      description: The progress of one replica.
      required: [Label, State, Error]
      properties:
        Label: {type: string, description: 'Its position or node, such as `1/3`.'}
        State: {type: string, description: Empty if it has no task yet.}
        Error: {type: string, description: The reason why it has failed or waits.}

    MissingCopy:
      type: object
      description: An image that too few nodes hold.
      required: [Image, InProgress, Reason]
      properties:
        Image: {type: string}
        InProgress: {type: boolean, description: Set while a node makes its first attempt to get the image.}
        Reason: {type: string}

    Finding:
      type: object
      description: A reason, with all tasks that it applies to.
      required: [Tasks, State, Since, Reason, Help, Nodes]
      properties:
        Tasks:
          type: array
          items: {type: string}
          description: The names of the tasks; empty if the reason applies to the whole service.
        State: {type: string, description: 'The state of the tasks, such as `pending`.'}
        Since:
          type: string
          format: date-time
          description: The time since which the longest waiting task is in this state.
        Reason: {type: string}
        Help: {type: string, description: Advice for the user; empty if it is enough to wait.}
        Nodes:
          type: array
          items: {$ref: '#/components/schemas/NodeFinding'}
          description: The reasons of the nodes that reject the tasks.

    NodeFinding:
      type: object
      description: The reason why a node rejects a task.
      required: [ID, Name, Reason, Help]
      properties:
        ID: {type: string}
        Name: {type: string, description: The name that users see.}
        Reason: {type: string, description: 'The reason, as a phrase that follows the name of the node.'}
        Help: {type: string, description: Advice for the user.}

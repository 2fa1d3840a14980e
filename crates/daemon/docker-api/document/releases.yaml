paths:
  /drover/stacks/{name}/releases:
    get:
      operationId: listReleases
      summary: List the releases of a stack
      x-drover-extension: true
      responses:
        '200':
          description: The releases, oldest first.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Release'}}}}
    post:
      operationId: createRelease
      summary: Check and commit all changes of the services of a stack
      description: The body may have 16 MiB.
      x-drover-extension: true
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/ReleaseRequest'}}}
      responses:
        '201':
          description: The release. One that neither changes nor awaits a service has succeeded, and is not stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/Release'}}}

  /drover/stacks/{name}/releases/{id}:
    get:
      operationId: inspectRelease
      summary: Inspect a release
      x-drover-extension: true
      responses:
        '200':
          description: The release.
          content: {application/json: {schema: {$ref: '#/components/schemas/Release'}}}

  /drover/stacks/{name}/releases/{id}/cancel:
    post:
      operationId: cancelRelease
      summary: End a release, so that nothing further of it starts
      x-drover-extension: true
      responses:
        '200':
          description: The release. One that had ended keeps its outcome.
          content: {application/json: {schema: {$ref: '#/components/schemas/Release'}}}

  /drover/stacks/{name}/jobs/stop:
    post:
      operationId: stopJobs
      summary: Stop the running jobs of a stack that have no schedule
      description: A release that waits for one of them fails, unless it was cancelled before.
      x-drover-extension: true
      responses:
        '200':
          description: The names of the stopped jobs.
          content: {application/json: {schema: {type: array, items: {type: string}}}}

components:
  schemas:
    ReleaseRequest:
      type: object
      description: A deployment of a stack.
      properties:
        ID: {type: string, description: 'A random 128-bit number, as 25 digits of base 36. A request with a known one returns that release.'}
        Message: {type: string}
        Commit: {type: string}
        FailureAction: {type: string, enum: ['', pause, rollback], description: 'Empty for the setting of the cluster, or else the default rollback.'}
        SkipRequestCheck: {type: boolean}
        Services: {type: array, items: {$ref: '#/components/schemas/ReleaseServiceRequest'}, description: Also the unchanged ones.}
        Remove: {type: array, items: {type: string}, description: The names of the services to remove.}
        RemoveFirst: {type: boolean, description: Remove them without waiting for migrations.}
        StopJobs: {type: boolean, description: 'Supersede all earlier releases, and stop running migrations and the jobs that this one changes.'}

    ReleaseServiceRequest:
      type: object
      description: A service to create, update or keep.
      properties:
        Spec: {$ref: '#/components/schemas/ServiceSpec'}
        RegistryAuth: {type: string, description: Encoded as the header `X-Registry-Auth`.}
        KeepReplicas: {type: boolean, description: An existing service keeps its number of replicas.}
        UnchangedAt: {type: integer, description: 'A version of the service. If it still has that spec, the spec is used instead of `Spec`.'}

    Release:
      type: object
      description: A deployment or rollback of a stack.
      properties:
        ID: {type: string}
        Stack: {type: string}
        CreatedAt: {type: string, format: date-time}
        User: {type: string}
        Message: {type: string}
        Commit: {type: string}
        Kind: {type: string, enum: [deploy, rollback, automatic-rollback]}
        RestoredRevision: {type: integer}
        FailureAction: {type: string, enum: [pause, rollback]}
        IsDefaultAction: {type: boolean, description: 'Set if nobody has named the failure action, so that a rollback downgrades no data.'}
        State: {type: string, enum: [queued, running, succeeded, failed, cancelled, superseded]}
        Revision: {type: integer, description: 'The revision of the stack, once the release has made one.'}
        FailedService: {type: string}
        FailedTask: {type: string, description: The ID of the task whose log may explain the failure.}
        Reason: {type: string, description: Why it has failed or was superseded.}
        WaitsFor: {type: string, description: What delays its start or its next step.}
        Remedy: {type: string, description: The commands that end the wait for an unfinished release.}
        Visitors: {type: string, description: What visitors get now. Only the inspection of a failed release has it.}
        RollbackID: {type: string, description: The automatic rollback that followed its failure.}
        Services: {type: array, items: {$ref: '#/components/schemas/ReleaseService'}}

    ReleaseService:
      type: object
      description: What a release does with one service.
      properties:
        Name: {type: string}
        ID: {type: string}
        Action: {type: string, enum: [create, update, keep, remove, cancel, undecided]}
        Warnings: {type: array, items: {type: string}, description: Only in the response to the creation.}

paths:
  /drover/services/{id}/revisions:
    get:
      operationId: listServiceRevisions
      summary: List the revisions of a service
      x-drover-extension: true
      responses:
        '200':
          description: The revisions, oldest first.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Revision'}}}}

  /drover/services/{id}/rollback:
    get:
      operationId: planServiceRollback
      summary: Check the rollback of a service to a revision, and return its steps
      x-drover-extension: true
      parameters:
        - {name: to, in: query, schema: {type: integer}, description: 'The number of the revision; by default, that with `IsRollbackTarget`, with the present tuning, and an image that a default rollback keeps.'}
        - {name: acceptRisks, in: query, schema: {type: string}, description: Comma-separated names of risks to accept.}
      responses:
        '200':
          description: The plan.
          content: {application/json: {schema: {$ref: '#/components/schemas/RollbackPlan'}}}
    post:
      operationId: rollBackService
      summary: Restore a revision of a service
      x-drover-extension: true
      parameters:
        - {name: to, in: query, schema: {type: integer}, description: 'The number of the revision; by default, that with `IsRollbackTarget`, with the present tuning, and an image that a default rollback keeps.'}
        - {name: acceptRisks, in: query, schema: {type: string}, description: Comma-separated names of risks to accept.}
        - {name: latest, in: query, schema: {type: integer}, description: Refuse the rollback unless this is the latest revision.}
      responses:
        '200': {description: The rollback has started.}

  /drover/stacks/{name}/revisions:
    get:
      operationId: listStackRevisions
      summary: List the revisions of the present and removed services of a stack
      x-drover-extension: true
      responses:
        '200':
          description: The revisions, oldest first.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Revision'}}}}

  /drover/stacks/{name}/rollback:
    get:
      operationId: planStackRollback
      summary: Check the rollback of a stack to a revision, and return its steps
      x-drover-extension: true
      parameters:
        - {name: to, in: query, schema: {type: integer}, description: 'The number of the revision; by default, the last earlier release that has succeeded, with the images that a default rollback keeps.'}
        - {name: allImages, in: query, schema: {type: boolean}, description: 'If `to` is the default target, also restore the images that a default rollback keeps.'}
        - {name: imagesOnly, in: query, schema: {type: boolean}, description: Restore only the images of the present services.}
        - {name: acceptRisks, in: query, schema: {type: string}, description: Comma-separated names of risks to accept.}
      responses:
        '200':
          description: The plan.
          content: {application/json: {schema: {$ref: '#/components/schemas/RollbackPlan'}}}
    post:
      operationId: rollBackStack
      summary: Restore a revision of a stack
      x-drover-extension: true
      parameters:
        - {name: to, in: query, schema: {type: integer}, description: 'The number of the revision; by default, the last earlier release that has succeeded, with the images that a default rollback keeps.'}
        - {name: allImages, in: query, schema: {type: boolean}, description: 'If `to` is the default target, also restore the images that a default rollback keeps.'}
        - {name: imagesOnly, in: query, schema: {type: boolean}, description: Restore only the images of the present services.}
        - {name: acceptRisks, in: query, schema: {type: string}, description: Comma-separated names of risks to accept.}
        - {name: latest, in: query, schema: {type: integer}, description: Refuse the rollback unless this is the latest revision.}
        - {name: release, in: query, schema: {type: boolean}, description: Return the id of its release.}
      responses:
        '200': {description: The rollback has started.}
        '201':
          description: The same, with `release`.
          content: {application/json: {schema: {$ref: '#/components/schemas/RollbackStarted'}}}

components:
  schemas:
    RollbackStarted:
      type: object
      description: The response to a rollback.
      properties:
        ReleaseID: {type: string, description: The release that carries it out; absent if there is none to wait for.}

    Revision:
      type: object
      description: A spec that a service has had. Writes with the same header `X-Drover-Deployment` form one revision of their stack.
      properties:
        ServiceID: {type: string}
        Number: {type: integer}
        StackRevision: {type: integer, description: 'The revision of the stack that introduced it, as long as that one is kept.'}
        Verdict: {$ref: '#/components/schemas/RequestVerdict', description: The request check of its latest update.}
        RestoredStackRevision: {type: integer, description: The target of the rollback of the stack that introduced it.}
        CreatedAt: {type: string, format: date-time}
        User: {type: string, description: Empty if it is unknown.}
        Action: {type: string, enum: [create, update, rollback, automatic rollback, remove]}
        IsRollbackTarget: {type: boolean, description: 'Set in the last good revision of a service, to which it returns by default.'}
        Outcome: {type: string, enum: [pending, succeeded, failed, superseded]}
        Reason: {type: string, description: Why it has failed.}
        Spec: {$ref: '#/components/schemas/ServiceSpec'}

    RollbackPlan:
      type: object
      description: The changes that restore a revision.
      properties:
        To: {type: integer}
        Latest: {type: integer, description: The revision on which the plan is based.}
        IsImagesOnly: {type: boolean}
        Steps: {type: array, items: {$ref: '#/components/schemas/RollbackStep'}}

    RollbackStep:
      type: object
      description: What a rollback does with one service.
      properties:
        Name: {type: string}
        Action: {type: string, enum: [create, update, remove, cancel, keep, skip]}
        RunsOnce: {type: boolean, description: Set if the service runs to completion whenever it is changed.}
        CurrentSpec: {$ref: '#/components/schemas/ServiceSpec'}
        Spec: {$ref: '#/components/schemas/ServiceSpec'}
        Warnings: {type: array, items: {type: string}}

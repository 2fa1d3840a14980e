paths:
  /drover/stacks/{name}/plan:
    post:
      operationId: planStack
      summary: Return what the deployment of a stack would change
      description: While the response has `Queries`, add the answers to the request, and send it again.
      x-drover-extension: true
      parameters:
        - {name: forecast, in: query, schema: {type: boolean}, description: Add the nodes on which tasks would run.}
        - {name: all_queries, in: query, schema: {type: boolean}, description: 'The client answers `Data`, `ExtraFiles` and `ComposeFiles`. Otherwise a plan that needs them is refused.'}
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/StackRequest'}}}}
      responses:
        '200':
          description: The plan, its refusals, or the queries that precede it.
          content: {application/json: {schema: {$ref: '#/components/schemas/StackPlan'}}}

  /drover/stacks/{name}/adopt:
    post:
      operationId: adoptStackData
      summary: Copy the paths of nodes that the `Adoptions` of a plan name into project volumes
      description: Request the plan again afterwards. Closing the connection cancels an unfinished copy.
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/StackRequest'}}}}
      responses:
        '200':
          description: Lines of progress, and then the lines for the user.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

  /drover/stacks/{name}/deploy:
    post:
      operationId: deployStack
      summary: Plan a stack, write its networks, secrets and configs, and commit its release
      description: Upload the `Archives` of the plan first. After the status 409, request the plan again.
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/StackRequest'}}}}
      responses:
        '201':
          description: The release is committed, by this request or by an earlier one with its id.
          content: {application/json: {schema: {$ref: '#/components/schemas/StackDeployment'}}}

  /drover/stacks/{name}/env:
    get:
      operationId: listStackVariables
      summary: Return the variables that replace the `.env` of a stack, also before its deployment and after its removal
      x-drover-extension: true
      responses:
        '200':
          description: The variables, for a user who may deploy the stack.
          content: {application/json: {schema: {$ref: '#/components/schemas/StackEnv'}}}
    post:
      operationId: updateStackVariables
      summary: Set and remove variables of a stack
      description: No service changes. Clients read the variables when they load the compose files of a deployment.
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/StackEnvUpdate'}}}}
      responses:
        '200':
          description: The variables after the change.
          content: {application/json: {schema: {$ref: '#/components/schemas/StackEnv'}}}

components:
  schemas:
    StackEnv:
      type: object
      description: The stored variables of a stack.
      properties:
        Variables: {type: object, additionalProperties: {type: string}, description: The literal values by name.}
        EnvFileGroup: {type: integer, description: 'The group that could read the imported `.env`, or 4294967295 for everybody. Absent without such a file.'}

    StackEnvUpdate:
      type: object
      description: A change of the stored variables of a stack.
      properties:
        Set: {type: object, additionalProperties: {type: string}, description: The literal values by name. No name starts with `COMPOSE_`.}
        Unset: {type: array, items: {type: string}, description: 'The names to remove, all of which must exist.'}
        EnvFileGroup: {type: integer, description: 'The group that could read the imported `.env`, or 4294967295 for everybody. Absent without such a file.'}
        IsImport: {type: boolean, description: 'Whether `Set` has a whole env file. Otherwise the first variables of a stack that has read a `.env` are refused.'}

    StackRequest:
      type: object
      description: The objects of the compose files of a stack, and what only the client knows about them.
      properties:
        Release: {$ref: '#/components/schemas/ReleaseRequest'}
        Networks: {type: array, items: {type: object}, description: 'Each has its `Name` and, unless it is external, a `NetworkCreate` as its `Spec`.'}
        Secrets: {type: array, items: {type: object}, description: 'Each has its `Name` and, unless it is external, a `SecretSpec` as its `Spec`.'}
        Configs: {type: array, items: {type: object}, description: Like `Secrets`.}
        Definitions: {type: object, additionalProperties: {type: string}, description: 'The place of each object in the files, by a key such as `secret shop_key`. `Prune` keeps these objects.'}
        InterpretedVariables: {type: array, items: {type: array, items: {type: string}}, description: 'The lines of env files whose value is not literal, each with its result.'}
        Variables: {type: object, description: 'The `EnvFiles` that had variables, and the `Unset` ones, each with its `Service`, `Field`, `Name`, `Effect` and `Location`. `NamedEnvFiles` are those of `--env-file`. `UntrackedFiles` has the `Kind`, the `Digest` and the dependent `Settings` (`Service` and `Field`) of each file that gives services values and that Git does not track, by its path in the directory `Checkout`. Without Git, that is empty, and the paths are those in the project.'}
        MissingSecrets: {type: object, additionalProperties: {type: string}, description: 'The secrets that keep their stored value, each with the error to report if there is none.'}
        Warnings: {type: array, items: {type: string}, description: The lines that the client prints about the files.}
        OmittedFiles: {type: object, description: 'The services of each compose file that the plan asks for; null if the checkout lacks the file.'}
        Images: {type: object, description: '`Resolve` is `always`, `changed` or `never`. `Resolved` and `Built` map names to an `Image` with its `Platforms`, or to null. `Buildable` lists names, and `DefaultNames` those that only a build or a running service can provide. Unless `ForcesBuilds` is set, the plan may skip the builds of `Pullable` names, and those that another `Checkout` has made of the same `Sources`. `LfsPointers` lists the pointers of Git LFS in the context of each build.'}
        Project: {type: object, description: 'The bind mounts, what the client has at their sources, the archives that it has made of them, and the `LfsPointers` in these.'}
        Origin: {type: object, nullable: true, description: 'The Git remote or directory of the `Project`, the paths of the compose `Files` in it, and the `InactiveServices` of other profiles.'}
        PlainServices: {type: array, items: {type: string}, description: 'The services without `restart`, `deploy`, ports and routes. New ones get the restart condition `on-failure`.'}
        Prune: {type: boolean, description: 'Whether all objects that the files do not define are removed. If absent, only the services that the same `Origin` has defined before are removed.'}
        AcceptRisks: {type: array, items: {type: string}}
        CheckIndex: {type: string, nullable: true, description: 'The `Index` of an earlier plan, which the stack must still have.'}
        Expected: {type: object, nullable: true, description: 'The `Changes` of an earlier plan and the names of its `Archives`. A deployment with others has the status 409.'}

    StackPlan:
      type: object
      description: The plan of a deployment. Its texts are lines for the user.
      properties:
        Queries: {type: object, description: 'What the client has to find out first: `Images` to resolve, `Sources` to pack, with their `RunningArchives`, and the `Files` of archives.'}
        Refusals: {type: array, items: {type: string}}
        MissingBuilds: {type: array, items: {type: string}, description: The services that cannot be deployed without their builds.}
        PulledImages: {type: array, items: {type: string}, description: 'The names whose builds are skipped, since their registry provides the image.'}
        ReusedImages: {type: object, description: 'The results of the builds that another checkout has made of the same sources, as in `Built`.'}
        Warnings: {type: array, items: {type: string}}
        UnresolvedImages: {type: array, items: {type: array}, description: 'Each name that is not resolved, with the image that a service keeps instead.'}
        Index: {type: string, description: It changes with any object of the stack.}
        Steps: {type: array, items: {$ref: '#/components/schemas/PlanStep'}}
        Changes: {type: array, items: {type: string}, description: 'What changes, without the values of variables.'}
        Schedules: {type: array, items: {type: string}, description: The next runs of new and changed schedules.}
        Risks: {type: array, items: {$ref: '#/components/schemas/ServiceRisk'}}
        Notes: {type: array, items: {type: string}, description: 'The effects that are never refused, then the risks.'}
        Repeated: {type: array, items: {type: string}, description: The warnings and notes that the previous deployment had too.}
        Archives: {type: object, additionalProperties: {type: string}, description: 'The archives that the deployment needs, with their paths in the project.'}
        Adoptions: {type: array, items: {type: object}, description: 'Each `Path` of a node that has to be copied into a `Volume` first.'}
        Running: {$ref: '#/components/schemas/Release'}

    PlanStep:
      type: object
      description: What a deployment does with one object.
      properties:
        Action: {type: string, enum: [create, update, keep, remove]}
        Kind: {type: string, enum: [service, network, secret, config]}
        Name: {type: string}
        Fields: {type: array, items: {type: object}, description: 'Each changed `Field`, with its values `From` and `To`.'}
        Settings: {type: array, items: {type: string}, description: 'The image, routes, ports and volumes of a new service, a line for each kind.'}
        Restarts: {type: array, items: {type: string}, description: The tasks that are replaced.}
        Rollout: {type: string, description: 'The order, pace and failure action with which they are replaced.'}
        ProjectMounts: {type: array, items: {type: object}, description: 'Each has `Source`, `Target`, `Description` and `Changes`.'}
        Nodes: {type: object, additionalProperties: {type: integer}}
        Waiting: {type: object, additionalProperties: {type: integer}}
        PlacementUnknown: {type: boolean}
        Warnings: {type: array, items: {type: string}}
        Notes: {type: array, items: {type: string}, description: The risks and notes of this write.}

    StackDeployment:
      type: object
      description: The result of a deployment.
      properties:
        Written: {type: array, items: {$ref: '#/components/schemas/PlanStep'}, description: 'Networks, secrets and configs.'}
        Release: {$ref: '#/components/schemas/Release'}
        Warnings: {type: array, items: {type: string}}
        Pruned: {type: array, items: {$ref: '#/components/schemas/PlanStep'}, description: One that is kept has the reason as its warning.}

paths:
  /drover/backups:
    get:
      operationId: getBackupOverview
      summary: Show the target, the newest backup of each volume, and what is not covered
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/backupStack'}
      responses:
        '200':
          description: What the cluster state says. The target is not contacted.
          content: {application/json: {schema: {$ref: '#/components/schemas/BackupOverview'}}}

  /drover/backups/history:
    get:
      operationId: listBackups
      summary: List all backups in the target
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/backupStack'}
      responses:
        '200':
          description: The newest first. Volumes that were saved at one instant have the same id.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/BackupEntry'}}}}

  /drover/backups/target:
    post:
      operationId: setBackupTarget
      summary: Try a target, and store it
      x-drover-extension: true
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/BackupTargetUpdate'}}}
      responses:
        '200':
          description: The target is stored. It is read-only if it belongs to another cluster.
          content: {application/json: {schema: {$ref: '#/components/schemas/BackupTargetSummary'}}}
    delete:
      operationId: removeBackupTarget
      summary: Stop making backups
      x-drover-extension: true
      responses:
        '204':
          description: The cluster has no target. The backups stay where they are.

  /drover/backups/passphrase:
    post:
      operationId: changeBackupPassphrase
      summary: Change the passphrase of all backups in the target
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/PassphraseChange'}}}}
      responses:
        '200':
          description: Progress, and an empty result. A repetition completes an interrupted change.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

  /drover/backups/resume:
    post:
      operationId: resumeBackups
      summary: End the confinement of a restored cluster, and take over a read-only target
      x-drover-extension: true
      parameters:
        - {name: force, in: query, schema: {type: boolean}, description: Takes it over even if another cluster has written later backups.}
      responses:
        '200':
          description: The cluster is resumed, and owns its target if it has one. The warnings name the volumes that are not restored.
          content:
            application/json:
              schema:
                type: object
                properties:
                  Warnings: {type: array, items: {type: string}}

  /drover/backups/run:
    post:
      operationId: runBackups
      summary: Back up volumes, images and the cluster state now
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/backupStack'}
        - {name: run, in: query, schema: {type: boolean}, description: 'End the result with `run ID`.'}
      responses:
        '200':
          description: The result is an array with the names of what was saved. The run continues without the client.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

  /drover/backups/verify:
    post:
      operationId: verifyBackups
      summary: Read the backups, and check them for damage
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/backupStack'}
      responses:
        '200':
          description: The result is an array with the names of what was verified. Damage is an error.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

  /drover/backups/remove:
    post:
      operationId: removeBackups
      summary: Delete all backups of volumes that are no longer covered
      x-drover-extension: true
      parameters:
        - {name: volume, in: query, schema: {type: array, items: {type: string}}, description: The names of the volumes.}
      responses:
        '200':
          description: The result is an array with these names. The removal continues without the client.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

components:
  parameters:
    backupStack: {name: stack, in: query, schema: {type: string}, description: Only the volumes of this stack.}

  schemas:
    OperationLine:
      type: object
      description: A line with one field. The last has `Error` or `Result`; without it, the outcome is unknown.
      properties:
        Progress:
          type: object
          required: [Subject, Action, DoneBytes, TotalBytes]
          properties:
            Subject: {type: string}
            Action: {type: string}
            DoneBytes: {type: integer}
            TotalBytes: {type: integer, description: Zero if it is unknown.}
        Error: {type: string}
        Result: {description: A value that depends on the operation.}

    BackupTarget:
      type: object
      description: A target with all that opens it.
      required: [Location, Passphrase]
      properties:
        Location: {type: string, description: '`s3://BUCKET/PREFIX`, or the absolute path of a directory on the nodes.'}
        Endpoint: {type: string, description: The URL of the S3 server. The default is AWS.}
        Region: {type: string}
        AccessKeyID: {type: string}
        SecretAccessKey: {type: string}
        CACertificate: {type: string, description: The CA of the S3 server in PEM.}
        Passphrase: {type: string, description: White space around the passphrase is not part of it.}

    BackupTargetUpdate:
      type: object
      description: A target with the default policy. An absent part of the policy stays as it is.
      required: [Target]
      properties:
        Target: {$ref: '#/components/schemas/BackupTarget'}
        Schedule: {type: string, description: A cron expression in UTC.}
        Keep: {type: string, description: 'The retention, such as `3 24h 14d 8w`.'}

    BackupTargetSummary:
      type: object
      description: A target without its credentials.
      required: [Location, Endpoint, Region, Schedule, Keep, ReadOnly, Restored]
      properties:
        Location: {type: string}
        Endpoint: {type: string}
        Region: {type: string}
        Schedule: {type: string}
        Keep: {type: string}
        ReadOnly: {type: boolean, description: Whether the cluster makes no backups until they are resumed.}
        Restored: {type: boolean, description: Whether scheduled jobs wait for that too.}

    BackupOverview:
      type: object
      description: What the cluster saves, and what it does not.
      required: [Subjects]
      properties:
        Target: {$ref: '#/components/schemas/BackupTargetSummary'}
        Subjects: {type: array, items: {$ref: '#/components/schemas/BackupEntry'}}

    BackupEntry:
      type: object
      description: A subject with one of its backups. The history has no policy, and no status other than `damaged` and `other cluster`.
      required: [Name, Stack, Node, ID, SizeBytes, Status, Details, Mode, Schedule, Keep]
      properties:
        Name: {type: string, description: 'A volume, a path, `(state and images)` or `(verification)`.'}
        Stack: {type: string}
        Node: {type: string, description: The name of the node.}
        ID: {type: string, description: The id of the backup.}
        Run: {type: string, description: 'In the history, the id of the backups that were requested together.'}
        Time: {type: string, format: date-time, description: The instant of the backup. Absent if there is none.}
        SizeBytes: {type: integer}
        Status: {type: string, enum: ['', ok, pending, overdue, failed, damaged, other cluster, lost, read-only, no target, not covered]}
        Details: {type: string, description: 'The last error, the time of an unfinished request, or why the subject is not covered.'}
        Mode: {type: string, enum: ['', freeze, live, command]}
        Schedule: {type: string}
        Keep: {type: string}

paths:
  /drover/swarm/backup:
    post:
      operationId: backUpSwarm
      summary: Create an encrypted backup of the cluster state
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/backupPassphrase'}
      responses:
        '200':
          description: The backup, with all changes that were acknowledged before the request.
          content: {application/octet-stream: {}}

  /drover/swarm/restore:
    post:
      operationId: restoreSwarm
      summary: Restore a cluster from a backup, with this host as its only manager
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/backupPassphrase'}
        - {name: listenAddr, in: query, schema: {type: string}, description: As `ListenAddr` of `InitRequest`.}
        - {name: advertiseAddr, in: query, schema: {type: string}, description: As `AdvertiseAddr` of `InitRequest`.}
        - {name: dataPathAddr, in: query, schema: {type: string}, description: As `DataPathAddr` of `InitRequest`.}
        - {name: availability, in: query, schema: {type: string}, description: As `Availability` of `InitRequest`.}
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        '200':
          description: This host is the manager.
          content: {application/json: {schema: {$ref: '#/components/schemas/RestoredSwarm'}}}

  /drover/backups/restore-state:
    post:
      operationId: restoreSwarmFromTarget
      summary: Restore a cluster from a target, with this host as its only manager
      x-drover-extension: true
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/StateRestoreRequest'}}}
      responses:
        '200':
          description: Progress. The result is a `RestoredSwarm`.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

  /drover/backups/restore:
    get:
      operationId: previewBackupRestore
      summary: List what a restore would replace
      x-drover-extension: true
      parameters:
        - {name: stack, in: query, schema: {type: string}, description: As in the restore.}
        - {$ref: '#/components/parameters/restoreAt'}
      responses:
        '200':
          description: The volumes with their backups. An entry without a time has a note in `Details`.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/BackupEntry'}}}}
    post:
      operationId: restoreBackups
      summary: Restore the images and the unavailable volumes, or the volumes of a stack
      x-drover-extension: true
      parameters:
        - {name: stack, in: query, schema: {type: string}, description: 'Replace the volumes that this stack mounts, and create its services if it was removed.'}
        - {name: at, in: query, schema: {type: string}, description: As `At` of `StateRestoreRequest`.}
      responses:
        '200':
          description: >-
            Progress. The result has the texts `Notes` and `Remaining`, and is complete if the latter are empty.
            `Rehearsal` is true until backups are resumed.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

components:
  parameters:
    backupPassphrase:
      name: X-Backup-Passphrase
      in: header
      required: true
      schema: {type: string}
      description: The passphrase in UTF-8 and base64. White space around the passphrase is not part of it.
    restoreAt: {name: at, in: query, schema: {type: string}, description: 'An age, a time or the id of a backup; by default, the newest.'}
    restoreNode: {name: node, in: query, schema: {type: string}, description: The destination.}
    restoreFrom: {name: from, in: query, schema: {type: string}, description: The node whose copy was saved.}
    restoreAs: {name: as, in: query, schema: {type: string}, description: 'The name of a new volume, which no replica uses.'}
    restoreInto: {name: into, in: query, schema: {type: string}, description: Another bound volume that gets the content.}
    restoreOnly: {name: only, in: query, schema: {type: boolean}, description: Leaves the volumes that were saved with it.}

  schemas:
    VolumeRevert:
      type: object
      description: A request to return to the copies that a restore has replaced.
      properties:
        Node: {type: string, description: The node that has the copies.}
        Copies: {type: array, items: {type: string}, description: 'Their names, such as `data.copy-ID`.'}

    PassphraseChange:
      type: object
      description: A request to change the passphrase of the target.
      properties:
        Passphrase: {type: string, description: The new passphrase.}

    StateRestoreRequest:
      type: object
      description: A request to restore the cluster state from a target.
      properties:
        Target: {$ref: '#/components/schemas/BackupTarget'}
        At: {type: string, description: 'An age, a time or the id of a backup. The default is the newest backup.'}
        Name: {type: string, description: Replaces the name of the cluster.}
        ClusterID: {type: string, description: The backup of another cluster is refused.}
        ListenAddr: {type: string, description: As in `InitRequest`.}
        AdvertiseAddr: {type: string, description: As in `InitRequest`.}
        DataPathAddr: {type: string, description: As in `InitRequest`.}
        Availability: {type: string, description: As in `InitRequest`.}

    RestoredSwarm:
      type: object
      description: The response to a restore.
      required: [NodeID, Backup]
      properties:
        NodeID: {type: string, description: The id of this node.}
        Backup: {$ref: '#/components/schemas/BackupSummary'}

    BackupSummary:
      type: object
      description: The origin of a backup, and the numbers of its objects.
      required:
        [CreatedAt, Version, ClusterID, Autolock, Nodes, Services, Tasks, Networks, Secrets, Configs, Users, Repositories]
      properties:
        CreatedAt: {type: string, format: date-time}
        Version: {type: string, description: The version of Drover that wrote it.}
        ClusterID: {type: string}
        Autolock: {type: boolean, description: Whether managers need the unlock key after a restart.}
        Nodes: {type: integer}
        Services: {type: integer}
        Tasks: {type: integer}
        Networks: {type: integer}
        Secrets: {type: integer}
        Configs: {type: integer}
        Users: {type: integer}
        Repositories: {type: integer, description: The repositories of the image registry.}

paths:
  /volumes:
    get:
      operationId: listVolumes
      summary: List volumes
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `dangling`, `driver`, `label`, `name`.
      responses:
        '200':
          description: The volumes of this host.
          content: {application/json: {schema: {$ref: '#/components/schemas/VolumeList'}}}

  /volumes/create:
    post:
      operationId: createVolume
      summary: Create a volume
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/VolumeCreate'}}}}
      responses:
        '201': {description: The volume., content: {application/json: {schema: {$ref: '#/components/schemas/Volume'}}}}

  /volumes/prune:
    post:
      operationId: pruneVolumes
      summary: Remove unused volumes
      description: From API 1.42 on, named volumes are removed only with the filter `all`.
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `all`, `label`, `label!`.
      responses:
        '200':
          description: What was removed.
          content: {application/json: {schema: {$ref: '#/components/schemas/VolumesPruned'}}}

  /volumes/{name}:
    get:
      operationId: inspectVolume
      summary: Describe a volume
      responses:
        '200': {description: The volume., content: {application/json: {schema: {$ref: '#/components/schemas/Volume'}}}}
    delete:
      operationId: removeVolume
      summary: Remove a volume
      parameters:
        - {name: force, in: query, schema: {type: boolean}, description: Succeeds even if it does not exist.}
        - {name: discard, in: query, schema: {type: boolean}, description: Also if a service uses it.}
        - {name: locate, in: query, schema: {type: boolean}, description: 'On a manager, the same as `POST /drover/volumes/{name}/remove`.'}
      responses:
        '200': {description: 'It was removed, with `locate`.', content: {application/json: {schema: {$ref: '#/components/schemas/VolumesRemoved'}}}}
        '204': {description: It was removed.}

  /drover/volumes/{name}/remove:
    post:
      operationId: removeClusterVolume
      summary: Remove a volume of any node, or discard its binding if that node is down or removed
      x-drover-extension: true
      parameters:
        - {name: node, in: query, schema: {type: string}, description: 'The node; by default, the only one that has the volume.'}
        - {name: force, in: query, schema: {type: boolean}, description: Succeeds even if it does not exist.}
        - {name: discard, in: query, schema: {type: boolean}, description: Also if a service uses it.}
      responses:
        '200': {description: It was removed., content: {application/json: {schema: {$ref: '#/components/schemas/VolumesRemoved'}}}}

  /drover/stacks/{name}/remove-volumes:
    post:
      operationId: removeStackVolumes
      summary: Remove the volumes that a removed stack has created, on all nodes
      x-drover-extension: true
      responses:
        '200': {description: The outcome for each copy., content: {application/json: {schema: {$ref: '#/components/schemas/VolumesRemoved'}}}}

  /drover/volume-space:
    get:
      operationId: inspectVolumeSpace
      summary: Get the free space for volumes on this node
      x-drover-extension: true
      parameters:
        - {name: name, in: query, schema: {type: array, items: {type: string}}, description: The volumes to measure.}
      responses:
        '200': {description: The space., content: {application/json: {schema: {$ref: '#/components/schemas/VolumeSpace'}}}}

  /drover/volumes:
    get:
      operationId: listVolumeCopies
      summary: List the volumes of all nodes, as the managers know them
      x-drover-extension: true
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: The only key is `name`.
      responses:
        '200':
          description: The copies, ordered by name and node.
          content: {application/json: {schema: {$ref: '#/components/schemas/VolumeCopyList'}}}

  /drover/volumes/{name}/export:
    get:
      operationId: exportVolume
      summary: Export the files of a volume
      x-drover-extension: true
      parameters:
        - name: node
          in: query
          schema: {type: string}
          description: The node that has the volume; by default this one.
        - name: locate
          in: query
          schema: {type: boolean}
          description: Without `node`, a manager that lacks the volume exports the bound copy, or the only one.
      responses:
        '200':
          description: The files. The header `Drover-Warning` says if replicas use another copy, or if the archive may be inconsistent.
          content: {application/x-tar: {}}

  /drover/volumes/{name}/transfer/seed:
    post:
      operationId: seedVolumeTransfer
      summary: Begin a transfer to this node with the files of a standby
      x-drover-extension: true
      parameters:
        - {name: transfer, in: query, required: true, schema: {type: string}, description: The id of the new copy.}
        - {name: standby, in: query, required: true, schema: {type: string}, description: The id of a standby on this node.}
      responses:
        '200': {description: The index of these files in an internal format., content: {application/octet-stream: {}}}

  /drover/volumes/{name}/transfer/index:
    post:
      operationId: loadVolumeTransferIndex
      summary: Tell this node which files the destination of a transfer has already
      x-drover-extension: true
      parameters:
        - {name: transfer, in: query, required: true, schema: {type: string}, description: The id of the new copy.}
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        '204': {description: It was loaded.}

  /drover/volumes/{name}/transfer/send:
    post:
      operationId: sendVolumeChanges
      summary: Read the changes of a volume of this node since the previous pass of a transfer
      x-drover-extension: true
      parameters:
        - {name: transfer, in: query, required: true, schema: {type: string}, description: The id of the new copy.}
        - {name: last, in: query, schema: {type: boolean}, description: 'The last pass, which allows no writers and creates the volume.'}
        - {name: id, in: query, required: true, schema: {type: string}, description: The id of this copy.}
      responses:
        '200': {description: The changes in an internal format., content: {application/octet-stream: {}}}

  /drover/volumes/{name}/transfer/receive:
    post:
      operationId: receiveVolumeChanges
      summary: Apply a pass of a transfer on this node
      x-drover-extension: true
      parameters:
        - {name: transfer, in: query, required: true, schema: {type: string}, description: The id of the new copy.}
        - {name: last, in: query, schema: {type: boolean}, description: 'The last pass, which allows no writers and creates the volume.'}
        - name: labels
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/StringMap'}}}
          description: The labels of the new copy.
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        '200': {description: It was applied., content: {application/json: {schema: {$ref: '#/components/schemas/VolumeImported'}}}}

  /drover/volumes/{name}/transfer:
    delete:
      operationId: cancelVolumeTransfer
      summary: Discard an unfinished transfer on this node
      x-drover-extension: true
      parameters:
        - {name: transfer, in: query, required: true, schema: {type: string}, description: The id of the new copy.}
      responses:
        '204': {description: It was discarded.}

  /drover/volumes/{name}/state:
    get:
      operationId: inspectVolumeState
      summary: Get the id and the generation of a volume of this node
      x-drover-extension: true
      responses:
        '200': {description: The state., content: {application/json: {schema: {$ref: '#/components/schemas/VolumeState'}}}}

  /drover/volumes/{name}:
    delete:
      operationId: removeVolumeCopy
      summary: Remove an unused volume of this node, if it is a certain copy
      x-drover-extension: true
      parameters:
        - {name: id, in: query, required: true, schema: {type: string}, description: 'The id; with another one, the status is 404.'}
        - {name: generation, in: query, schema: {type: string}, description: 'The generation; with another one, the status is 409.'}
      responses:
        '204': {description: It was removed.}

  /drover/volumes/{name}/import:
    post:
      operationId: importVolume
      summary: Import files into a volume
      x-drover-extension: true
      parameters:
        - name: node
          in: query
          schema: {type: string}
          description: The node that has the volume; by default this one.
        - {name: merge, in: query, schema: {type: boolean}, description: Also if the volume is not empty.}
        - name: labels
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/StringMap'}}}
          description: The labels of a new volume. An existing one must have them.
        - {name: id, in: query, schema: {type: string}, description: 'The id of the volume, which must not exist.'}
      requestBody: {required: true, content: {application/x-tar: {}}}
      responses:
        '200':
          description: The archive was extracted. Releases that ignore `labels` and `id` send no body.
          content: {application/json: {schema: {$ref: '#/components/schemas/VolumeImported'}}}

  /drover/volumes/{name}/move:
    post:
      operationId: moveVolume
      summary: Move a volume to another node
      x-drover-extension: true
      parameters:
        - {name: node, in: query, required: true, schema: {type: string}, description: The destination.}
        - {name: from, in: query, schema: {type: string}, description: 'The source; by default, the node with the bound copy or the only one.'}
        - {name: fallback, in: query, schema: {type: array, items: {type: string}}, description: 'Further destinations, tried in order while the move is refused before it has copied a volume.'}
        - {name: progress, in: query, schema: {type: boolean}, description: 'Respond at once, with lines of progress and then the outcome.'}
      responses:
        '200': {description: 'It was moved, with the other volumes of its replicas. With `progress`, the body has an `OperationLine` per line instead.'}

  /drover/volumes/revert:
    post:
      operationId: revertVolumes
      summary: Return to the copies that a restore has replaced
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/VolumeRevert'}}}}
      responses:
        '200':
          description: As that of a restore.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

  /drover/volumes/{name}/backup-file:
    get:
      operationId: readBackupFile
      summary: Read one file of a backup
      x-drover-extension: true
      parameters:
        - {name: path, in: query, schema: {type: string}, description: The path within the volume; empty for a dump.}
        - {$ref: '#/components/parameters/restoreAt'}
        - {$ref: '#/components/parameters/restoreFrom'}
      responses:
        '200': {description: The content. An error aborts the response., content: {application/octet-stream: {}}}

  /drover/volumes/{name}/restore:
    get:
      operationId: previewVolumeRestore
      summary: List what a restore would replace
      x-drover-extension: true
      parameters:
        - {$ref: '#/components/parameters/restoreAt'}
        - {$ref: '#/components/parameters/restoreNode'}
        - {$ref: '#/components/parameters/restoreFrom'}
        - {$ref: '#/components/parameters/restoreAs'}
        - {$ref: '#/components/parameters/restoreInto'}
        - {$ref: '#/components/parameters/restoreOnly'}
      responses:
        '200':
          description: The volumes with their backups. `Details` has the effect.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/BackupEntry'}}}}
    post:
      operationId: restoreVolume
      summary: Restore a volume, and those that were saved with it
      description: Without `at`, `as` and `into`, the standby of an unavailable volume takes over if it is newer than the backup.
      x-drover-extension: true
      parameters:
        - {name: retire, in: query, schema: {type: boolean}, description: 'Accept only a standby, and omit the command that returns to the former node.'}
        - {$ref: '#/components/parameters/restoreAt'}
        - {$ref: '#/components/parameters/restoreNode'}
        - {$ref: '#/components/parameters/restoreFrom'}
        - {$ref: '#/components/parameters/restoreAs'}
        - {$ref: '#/components/parameters/restoreInto'}
        - {$ref: '#/components/parameters/restoreOnly'}
      responses:
        '200':
          description: The progress. The result is a list of messages, and follows the start of the replicas. A disconnect cancels an unfinished restore.
          content: {application/x-ndjson: {schema: {$ref: '#/components/schemas/OperationLine'}}}

  /drover/volumes/{name}/standby:
    post:
      operationId: changeStandbyCopy
      summary: Rename a copy of a volume on this host, as a step of a restore
      x-drover-extension: true
      parameters:
        - {name: id, in: query, required: true, schema: {type: string}, description: The id of the copy.}
        - {name: action, in: query, required: true, schema: {type: string, enum: [check, activate, deactivate]}, description: Only the active copy has the name of the volume.}
      responses:
        '204': {description: It was done.}

  /drover/volumes/{name}/adopt:
    post:
      operationId: adoptHostPath
      summary: Create a project volume with a copy of a path of this host, as a step of an adoption
      x-drover-extension: true
      parameters:
        - {name: id, in: query, required: true, schema: {type: string}, description: The id of the copy.}
        - {name: stack, in: query, required: true, schema: {type: string}, description: The stack of the volume.}
        - {name: path, in: query, required: true, schema: {type: string}, description: The directory or file.}
      responses:
        '204': {description: The volume has the copy.}

  /drover/volumes/{name}/bind:
    post:
      operationId: bindVolume
      summary: Choose the node whose copy of a volume replicas use
      x-drover-extension: true
      parameters:
        - {name: node, in: query, required: true, schema: {type: string}, description: The node with the copy.}
        - {name: from, in: query, schema: {type: string}, description: 'The present node of the replicas, if several copies are bound.'}
        - {name: force, in: query, schema: {type: boolean}, description: 'Also if data is left behind, or the node has no copy.'}
      responses:
        '200':
          description: The replicas are bound to the copy.
          content:
            application/json:
              schema:
                type: object
                required: [Warnings]
                properties:
                  Warnings: {type: array, items: {type: string}, description: The data that is left behind.}

  /drover/host-paths/node:
    post:
      operationId: inspectNodePaths
      summary: Inspect the sources of bind mounts on this node
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/NodePathsRequest'}}}}
      responses:
        '200':
          description: The status of each path.
          content: {application/json: {schema: {$ref: '#/components/schemas/PathStatuses'}}}

components:
  schemas:
    NodePathsRequest:
      type: object
      description: Absolute paths of one node.
      properties:
        Paths: {type: array, items: {type: string}}

    PathStatuses:
      type: object
      description: What a node has at each path; `unknown` if it has not answered.
      additionalProperties:
        type: object
        required: [Kind, Storage]
        properties:
          Kind: {type: string, enum: [unknown, missing, file, directory, other]}
          Storage: {type: string, enum: [unknown, local, network]}
          HasContent: {type: boolean, description: Set unless the file is empty or the directory has only directories.}
          HasData: {type: boolean, description: Set if that content is more than the files that a Git checkout tracks.}
          Identity: {type: string, description: The same only for the same file or directory of the same computer.}

    VolumeCopyList:
      type: object
      description: The response to listing the volumes of all nodes.
      required: [Volumes, Warnings]
      properties:
        Volumes: {type: array, items: {$ref: '#/components/schemas/VolumeCopy'}}
        Warnings:
          type: array
          items: {type: string}
          description: A warning for each name with copies that could be mistaken for each other.

    VolumeCopy:
      type: object
      description: The volume of a name on one node.
      required: [Name, ID, Node, NodeID, NodeState, Status, Replicas]
      properties:
        Name: {type: string}
        ID: {type: string, description: Empty if the node has not reported one.}
        Node: {type: string, description: The name of the node.}
        NodeID: {type: string}
        NodeState: {type: string, description: 'The state of the node, such as `ready` or `down`, or `removed`. `Node` then is its id.'}
        Status: {type: string, enum: [bound, pending, lost, unbound, empty, unfinished move, mount options]}
        Replicas: {type: array, items: {type: string}, description: 'The replicas that use the copy, such as `db.1`.'}
        Standby: {$ref: '#/components/schemas/VolumeStandby'}
        NoStandbyReason: {type: string, description: Why a bound copy has no standby although standbys are on for it.}

    VolumeStandby:
      type: object
      description: The standby of a bound copy.
      required: [Node, State]
      properties:
        Node: {type: string, description: The name of its node.}
        State: {type: string, enum: [copying, following, failing, diverged]}
        AgeSeconds: {type: integer, description: 'The age of its data; absent during the first round, and if its node does not answer.'}
        ReceivedBytes: {type: integer, description: 'The traffic of all rounds, for all volumes of the standby; absent like the age.'}

    VolumesPruned:
      type: object
      description: The response to pruning volumes.
      required: [VolumesDeleted, SpaceReclaimed]
      properties:
        VolumesDeleted: {type: array, items: {type: string}, description: The names of the removed volumes.}
        SpaceReclaimed: {type: integer, description: The reclaimed disk space in bytes.}

    Volume:
      type: object
      description: A volume.
      required: [Driver, Labels, Mountpoint, Name, Options, Scope]
      properties:
        CreatedAt: {type: string, format: date-time}
        Driver: {type: string}
        Labels: {type: [object, 'null'], additionalProperties: {type: string}}
        Mountpoint: {type: string, description: The directory on the host.}
        Name: {type: string}
        Options: {type: [object, 'null'], additionalProperties: {type: string}}
        Scope: {type: string, description: Always `local`.}
        Details: {$ref: '#/components/schemas/StringMap', x-drover-extension: true, description: 'Replaces `Status` for bollard: in requests with `Content-Type`, but neither `User-Agent` nor `Connection`.'}
        Status: {$ref: '#/components/schemas/StringMap', description: 'Details, such as the `Services` that are bound to it, or `Replica`, `Target` and `Expires` of an anonymous volume with data.'}
        UsageData: {$ref: '#/components/schemas/VolumeUsage', description: 'The usage, only if requested.'}

    VolumeState:
      type: object
      description: The identity of a volume on one node, and the version of its content.
      required: [ID, Generation]
      properties:
        ID: {type: string, description: Empty if the node could not store one.}
        Generation: {type: string, description: Changes whenever a container or an import may have written to the volume.}

    VolumeSpace:
      type: object
      description: The disk space for the volumes of a node.
      required: [UsedBytes, IsEncrypted]
      properties:
        FreeBytes: {type: integer, description: The space that a transfer may fill; absent if it is unknown.}
        UsedBytes: {type: object, additionalProperties: {type: integer}, description: The space that each requested volume occupies.}
        IsEncrypted: {type: boolean, description: Set if the volumes are on dm-crypt.}

    VolumesRemoved:
      type: object
      description: The response to a removal of volumes in the cluster.
      required: [Removed, Warnings, Errors]
      properties:
        Removed: {type: array, items: {type: string}, description: The deleted copies of a stack.}
        Warnings: {type: array, items: {type: string}, description: The copies whose files stay.}
        Errors: {type: array, items: {type: string}, description: The copies of a stack whose removal has failed.}

    VolumeImported:
      type: object
      description: The response to an import.
      required: [ID, Warnings]
      properties:
        ID: {type: string, description: The id of the volume; empty if it is not known.}
        Warnings: {type: array, items: {type: string}}

    VolumeUsage:
      type: object
      description: The usage of a volume; -1 means unknown.
      required: [RefCount, Size]
      properties:
        RefCount: {type: integer, description: The number of containers that use the volume.}
        Size: {type: integer, description: The size in bytes.}

    VolumeList:
      type: object
      description: The response to listing volumes.
      required: [Volumes, Warnings]
      properties:
        Volumes: {type: array, items: {$ref: '#/components/schemas/Volume'}}
        Warnings: {type: [array, 'null'], items: {type: string}}

    VolumeCreate:
      type: object
      description: The request to create a volume.
      properties:
        Driver: {type: string, description: The driver; empty means `local`.}
        DriverOpts: {$ref: '#/components/schemas/StringMap', description: The options of the driver.}
        Labels: {$ref: '#/components/schemas/StringMap'}
        Name: {type: string, description: The name; empty creates an anonymous volume.}

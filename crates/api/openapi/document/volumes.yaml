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
      responses:
        '204': {description: It was removed.}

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
      responses:
        '200': {description: The files., content: {application/x-tar: {}}}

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
      requestBody: {required: true, content: {application/x-tar: {}}}
      responses:
        '200': {description: The archive was extracted.}

  /drover/volumes/{name}/move:
    post:
      operationId: moveVolume
      summary: Move a volume to another node
      x-drover-extension: true
      parameters:
        - {name: node, in: query, required: true, schema: {type: string}, description: The destination.}
        - {name: from, in: query, schema: {type: string}, description: 'The source, if several nodes have the volume.'}
      responses:
        '200': {description: It was moved.}

components:
  schemas:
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
        Status: {$ref: '#/components/schemas/StringMap', description: Details reported by the driver.}
        UsageData: {$ref: '#/components/schemas/VolumeUsage', description: 'The usage, only if requested.'}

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

paths:
  /drover/nodes/{id}/dockerd:
    get:
      operationId: inspectDockerd
      summary: Describe the dockerd on the host of a node
      description: The status is 404 if the host has none, and 503 if it does not answer.
      x-drover-extension: true
      parameters:
        - {name: volumes, in: query, schema: {type: boolean}, description: 'Adds the node id, the volumes and the images.'}
        - {name: measure, in: query, schema: {type: string}, description: 'Instead adds the disk space for copying these volumes, separated by commas.'}
      responses:
        '200':
          description: The daemon.
          content: {application/json: {schema: {$ref: '#/components/schemas/Dockerd'}}}

  /drover/nodes/{id}/dockerd/images/import:
    post:
      operationId: importDockerdImage
      summary: Copy an image from dockerd, with its digests
      description: The last progress record has the `id` of the image.
      x-drover-extension: true
      parameters:
        - {name: name, in: query, required: true, schema: {type: string}, description: The image of a service.}
        - {name: id, in: query, schema: {type: string}, description: The image to read from other nodes if dockerd lacks the name.}
        - {name: pull, in: query, schema: {type: boolean}, description: Pull the image from its registry instead.}
        - {name: X-Registry-Auth, in: header, schema: {type: string}, description: The credentials for a pull.}
      responses:
        '200':
          description: Progress records, one per line. The last one has an `error`, or the status `Done`.
          content: {application/json: {schema: {$ref: '#/components/schemas/Progress'}}}

  /drover/nodes/{id}/dockerd/ports/{port}/import:
    post:
      operationId: importDockerdPort
      summary: Serve a published TCP port that dockerd still has
      description: The redirect ends when the port is free or no longer published. The status is 503 if the firewall drops the port, or it has no ready task within 30 seconds.
      x-drover-extension: true
      responses:
        '204': {description: New connections over IPv4 reach the service.}

  /drover/nodes/{id}/dockerd/volumes/{name}/import:
    post:
      operationId: importDockerdVolume
      summary: Move a volume from dockerd
      x-drover-extension: true
      responses:
        '200':
          description: Progress records, one per line. The last one has an `error`, or the status `Done`.
          content: {application/json: {schema: {$ref: '#/components/schemas/Progress'}}}

  /drover/nodes/{id}/dockerd/volumes/{name}/revert:
    post:
      operationId: revertDockerdVolume
      summary: Move a volume back to dockerd
      x-drover-extension: true
      responses:
        '200':
          description: Progress records, one per line. The last one has an `error`, or the status `Done`.
          content: {application/json: {schema: {$ref: '#/components/schemas/Progress'}}}

  /drover/nodes/{id}/dockerd/volumes/{name}/bind:
    post:
      operationId: bindDockerdVolume
      summary: Bind replicas to a moved volume before their services exist
      x-drover-extension: true
      parameters:
        - {name: replicas, in: query, schema: {type: string}, description: '`SERVICE.SLOT`, separated by commas. A job has the slot 0.'}
      responses:
        '204': {description: The replicas are bound.}

components:
  schemas:
    Dockerd:
      type: object
      required: [NodeID, DataRoot, Containers, Volumes]
      properties:
        NodeID: {type: string, description: 'Empty outside of a swarm, and without `volumes`.'}
        DataRoot: {type: string}
        Tags:
          type: object
          description: The ids of images, by tag. They are listed together with the volumes.
          additionalProperties: {type: string}
        Digests: {type: array, items: {type: string}, description: The ids and manifest digests of these images.}
        FirewallRules: {type: array, items: {type: string}, description: The rules that were added to the chain DOCKER-USER.}
        FirewallUnreadable: {type: boolean, description: Whether the IPv4 rules of that chain could not be listed.}
        ImageContents:
          type: object
          description: A digest of the configuration and the layers, by image id; for the images of tasks and their repeated builds.
          additionalProperties: {type: string}
        CopiedImages:
          type: object
          description: The ids of Drover's copies of these images, by those digests.
          additionalProperties: {type: string}
        DroverTags:
          type: object
          description: The ids of Drover's images on this node, by tag.
          additionalProperties: {type: string}
        ImportSpace: {$ref: '#/components/schemas/CopySpace'}
        RevertSpace: {$ref: '#/components/schemas/CopySpace'}
        Containers:
          type: array
          description: Those that have not exited.
          items: {$ref: '#/components/schemas/DockerdContainer'}
        ExitedTasks:
          type: array
          description: The containers of tasks that have exited, each with those of its volumes that are not empty.
          items: {$ref: '#/components/schemas/DockerdContainer'}
        Volumes:
          type: array
          items:
            type: object
            properties:
              Name: {type: string}
              Location: {type: string, enum: [docker, drover, moving, external, blocked]}
              Options: {type: object, additionalProperties: {type: string}, description: Those of the driver `local`.}
              NeedsCopy: {type: boolean}
              Reason: {type: string, description: Why it is blocked.}
        DroverMounts:
          type: array
          description: The mounts of these volumes by containers of Drover, including stopped ones.
          items: {$ref: '#/components/schemas/DroverMount'}
        AnonymousMounts:
          type: array
          description: The mounts of Drover's anonymous volumes that have files.
          items: {$ref: '#/components/schemas/DroverMount'}
    DockerdContainer:
      type: object
      properties:
        Name: {type: string}
        ServiceID: {type: string}
        ImageID: {type: string}
        Started: {type: boolean}
        Volumes: {type: array, items: {type: string}}
    DroverMount:
      type: object
      properties:
        Volume: {type: string}
        Container: {type: string}
        ServiceID: {type: string}
    CopySpace:
      type: object
      description: What copies of volumes need of a file system, and what it has left for them.
      properties:
        Directory: {type: string}
        NeededBytes: {type: integer}
        AvailableBytes: {type: integer}
        NeededInodes: {type: integer, description: Zero if the file system has no limit.}
        AvailableInodes: {type: integer}

paths:
  /images/json:
    get:
      operationId: listImages
      summary: List images
      parameters:
        - {name: shared-size, in: query, schema: {type: boolean}, description: Computes `SharedSize`.}
        - {name: manifests, in: query, schema: {type: boolean}, description: Includes `Manifests`.}
        - {name: identity, in: query, schema: {type: boolean}, description: The same; no image has a verified identity.}
        - {name: filter, in: query, schema: {type: string}, description: The former form of the filter `reference`.}
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `dangling`, `label`, `reference`, `before`, `since`, `until`.
      responses:
        '200':
          description: The images.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/ImageSummary'}}}}

  /images/create:
    post:
      operationId: createImage
      summary: Pull an image, or import a file system as one
      parameters:
        - {name: fromImage, in: query, schema: {type: string}, description: The name to pull.}
        - {name: fromCluster, in: query, schema: {type: string}, description: 'An extension: the full ID of an image to copy from other nodes, without a name.'}
        - {name: fromSrc, in: query, schema: {type: string}, description: '`-` imports the body.'}
        - {name: repo, in: query, schema: {type: string}, description: The name of an imported image.}
        - {name: tag, in: query, schema: {type: string}, description: The tag or digest.}
        - {name: message, in: query, schema: {type: string}, description: The comment of an imported image.}
        - name: changes
          in: query
          schema: {type: array, items: {type: string}}
          description: Dockerfile instructions that change the configuration.
        - {$ref: '#/components/parameters/platform'}
        - {$ref: '#/components/parameters/registryAuth'}
      requestBody: {content: {application/x-tar: {}}}
      responses:
        '200':
          description: Progress records, one per line. A record with `error` means that the operation failed.
          content: {application/json: {schema: {$ref: '#/components/schemas/Progress'}}}

  /images/load:
    post:
      operationId: loadImages
      summary: Load images from an archive
      parameters:
        - {name: quiet, in: query, schema: {type: boolean}, description: Leaves out the progress.}
        - {$ref: '#/components/parameters/platformList'}
      requestBody: {required: true, content: {application/x-tar: {}}}
      responses:
        '200':
          description: Progress records, one per line. A record with `error` means that the operation failed.
          content: {application/json: {schema: {$ref: '#/components/schemas/Progress'}}}

  /images/get:
    get:
      operationId: saveImages
      summary: Save images as an archive
      parameters:
        - name: names
          in: query
          required: true
          schema: {type: array, items: {type: string}}
          description: Names or ids.
        - {$ref: '#/components/parameters/platformList'}
      responses:
        '200': {description: The archive., content: {application/x-tar: {}}}

  /images/prune:
    post:
      operationId: pruneImages
      summary: Remove unused images
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `dangling`, `until`, `label`, `label!`.
      responses:
        '200':
          description: What was removed.
          content: {application/json: {schema: {$ref: '#/components/schemas/ImagesPruned'}}}

  /images/{name}:
    delete:
      operationId: removeImage
      summary: Remove a name of an image, and the image with its last name
      parameters:
        - name: force
          in: query
          schema: {type: boolean}
          description: Also if it has several names or stopped containers.
        - name: platforms
          in: query
          schema: {type: array, items: {type: string}}
          description: Platforms as JSON, to which the removal is limited.
      responses:
        '200':
          description: What was removed.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/DeletedImage'}}}}

  /images/{name}/json:
    get:
      operationId: inspectImage
      summary: Describe an image
      parameters:
        - {name: manifests, in: query, schema: {type: boolean}, description: Includes `Manifests`.}
        - {$ref: '#/components/parameters/platform'}
      responses:
        '200':
          description: The image.
          content: {application/json: {schema: {$ref: '#/components/schemas/ImageInspect'}}}

  /images/{name}/history:
    get:
      operationId: getImageHistory
      summary: List the build steps of an image
      parameters:
        - {$ref: '#/components/parameters/platform'}
      responses:
        '200':
          description: The steps, latest first.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/ImageHistory'}}}}

  /images/{name}/get:
    get:
      operationId: saveImage
      summary: Save an image as an archive
      parameters:
        - {$ref: '#/components/parameters/platformList'}
      responses:
        '200': {description: The archive., content: {application/x-tar: {}}}

  /images/{name}/tag:
    post:
      operationId: tagImage
      summary: Give an image another name
      parameters:
        - {name: repo, in: query, required: true, schema: {type: string}, description: The repository.}
        - {name: tag, in: query, schema: {type: string}, description: The tag; by default `latest`.}
      responses:
        '201': {description: The image has the name.}

  /images/{name}/push:
    post:
      operationId: pushImage
      summary: Push an image to its registry
      parameters:
        - {name: tag, in: query, schema: {type: string}, description: The tag.}
        - {$ref: '#/components/parameters/platform'}
        - {$ref: '#/components/parameters/registryAuth'}
      responses:
        '200':
          description: Progress records, one per line. A record with `error` means that the operation failed.
          content: {application/json: {schema: {$ref: '#/components/schemas/Progress'}}}

  /distribution/{name}/json:
    get:
      operationId: inspectDistribution
      summary: Describe an image in its registry
      parameters:
        - {$ref: '#/components/parameters/registryAuth'}
      responses:
        '200':
          description: The digest and the platforms.
          content: {application/json: {schema: {$ref: '#/components/schemas/Distribution'}}}

  /drover/stacks/{name}/archives/missing:
    post:
      operationId: findMissingProjectArchives
      summary: Return the project archives that no reachable node has, and keep the others for an hour
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ProjectArchives'}}}}
      responses:
        '200':
          description: The archives to upload.
          content: {application/json: {schema: {$ref: '#/components/schemas/ProjectArchives'}}}

  /drover/stacks/{name}/archives/{digest}:
    get:
      operationId: listProjectFiles
      summary: List the entries of a project archive
      x-drover-extension: true
      responses:
        '200':
          description: The entries, sorted by path.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/ProjectFile'}}}}
    put:
      operationId: uploadProjectArchive
      summary: Upload a project archive
      x-drover-extension: true
      parameters:
        - {name: base, in: query, schema: {type: string}, description: 'An archive of the stack, by its name. The body is then a layer with the differences from its lowest layer.'}
      requestBody: {required: true, content: {application/x-tar: {}}}
      responses:
        '204': {description: The archive is verified and stored.}

  /drover/stacks/{name}/archives/{digest}/base:
    get:
      operationId: getProjectArchiveBase
      summary: Describe the lowest layer of a project archive
      x-drover-extension: true
      responses:
        '200':
          description: The layer on which further archives can be based.
          content: {application/json: {schema: {$ref: '#/components/schemas/ArchiveBase'}}}

  /drover/volumes/{name}/plan:
    post:
      operationId: planNodeDelivery
      summary: Compare the files of a project with a project volume or a host path of this node
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/DeliveryRequest'}}}}
      responses:
        '200':
          description: What a delivery would change.
          content: {application/json: {schema: {$ref: '#/components/schemas/DeliveryPlan'}}}

  /drover/tags:
    get:
      operationId: listClusterTags
      summary: List the tags of the cluster, with the nodes that have their images
      x-drover-extension: true
      parameters:
        - {name: filters, in: query, schema: {type: string}, description: 'A JSON object with the key `reference`.'}
      responses:
        '200':
          description: One entry for each tag and architecture.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/ClusterTag'}}}}

  /drover/tags/{name}:
    delete:
      operationId: removeClusterTag
      summary: Remove a tag of the cluster, but no tag or image of a node
      x-drover-extension: true
      responses:
        '200':
          description: The tag that was removed.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/DeletedImage'}}}}

  /drover/registry/logins:
    get:
      operationId: listRegistryLogins
      summary: List the registry credentials of the cluster, without passwords
      x-drover-extension: true
      responses:
        '200':
          description: The logins.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/RegistryLogin'}}}}

  /drover/registry/{name}/login:
    post:
      operationId: logInToRegistry
      summary: Check credentials with a registry, and store them in the cluster
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/RegistryLoginRequest'}}}}
      responses:
        '200':
          description: The logins that were written.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/RegistryLogin'}}}}

  /drover/registry/{name}/logout:
    post:
      operationId: logOutOfRegistry
      summary: Remove the named logins for a registry, or all of them
      x-drover-extension: true
      parameters:
        - {name: stack, in: query, schema: {type: array, items: {type: string}}, description: The logins with these patterns.}
        - {name: all_services, in: query, schema: {type: boolean}, description: The login for all services.}
      responses:
        '204': {description: The logins were removed.}

components:
  schemas:
    ProjectArchives:
      type: object
      description: Files and directories of a project, each of which belongs to a stack.
      properties:
        Archives: {type: array, items: {type: string}, description: 'The names, as mounts have them.'}
    ProjectFile:
      type: object
      description: An entry of a project archive.
      properties:
        Path: {type: string, description: Empty for the source of the mount itself.}
        Kind: {type: string, enum: [directory, file, executable, symlink]}
        Digest: {type: string, description: 'Of the content, or of the target of a link.'}
        Size: {type: integer}
        GitStatus: {type: string, enum: [tracked, untracked, ignored], description: Only in archives for project volumes.}
        Origin: {type: string, description: 'The identity of the directory from which it was packed. Only for project volumes, and without Git.'}
        Private:
          type: object
          description: The mode and the owner of a file for which only that owner has permissions.
          properties:
            Mode: {type: integer}
            Uid: {type: integer}
    ArchiveBase:
      type: object
      description: The lowest layer of a project archive.
      properties:
        Layer: {type: string, description: The digest of its tar file.}
        Files: {type: array, items: {$ref: '#/components/schemas/ProjectFile'}}
    DeliveryRequest:
      type: object
      description: The entries of a project archive.
      properties:
        Files: {type: array, items: {$ref: '#/components/schemas/ProjectFile'}}
    DeliveryPlan:
      type: object
      description: What the delivery of a project archive would do to one copy of a volume.
      properties:
        LastSource: {type: string, description: The archive that was last delivered; empty if it is unknown.}
        Changes:
          type: array
          items:
            type: object
            properties:
              Path: {type: string}
              Action: {type: string, enum: [add, update, remove, present, conflict, skip]}
        ChangedAt: {type: object, additionalProperties: {type: integer}, description: 'For a host path, the time of the last change of each entry, in nanoseconds.'}
        ExtraFiles: {type: array, items: {type: string}, description: 'For a host path, some of the files that the request lacks.'}
        IsAsDelivered: {type: boolean, description: 'For a request without files, whether the volume has nothing but what deliveries have put there.'}
        Error: {type: string, description: The reason why the node has not answered.}
    ClusterTag:
      type: object
      description: The image that a tag of the cluster means on one architecture.
      required: [Name, Architecture, Image, Node, TaggedAt, Holders]
      properties:
        Name: {type: string}
        Architecture: {type: string}
        Image: {type: string, description: The id of the image.}
        Node: {type: string, description: 'The name of the node that has set the tag, or its id if it was removed.'}
        TaggedAt: {type: string, format: date-time}
        Holders: {type: array, items: {type: string}, description: 'The names of the nodes that have the image, among those that answer.'}

    RegistryLoginRequest:
      type: object
      description: A request to store credentials. Without a grant, it renews the logins that have this registry and user name.
      properties:
        Username: {type: string}
        Password: {type: string}
        Stacks: {type: array, items: {type: string}, description: 'The granted stacks, as patterns with `*`.'}
        AllServices: {type: boolean, description: 'Grants the credentials to all services, including those outside of stacks.'}

    RegistryLogin:
      type: object
      description: A login in a list.
      required: [Registry, Stack, Username, UpdatedAt]
      properties:
        Registry: {type: string}
        Stack: {type: string, description: 'The granted stacks, as a pattern with `*`; empty means all services.'}
        Username: {type: string}
        UpdatedAt: {type: string, format: date-time}

    ImageSummary:
      type: object
      description: An image in a list.
      required: [Containers, Created, Id, Labels, ParentId, RepoDigests, RepoTags, SharedSize, Size]
      properties:
        Containers: {type: integer, description: Number of containers that use it; -1 if they were not counted.}
        Created: {type: integer, description: The build time in seconds since 1970.}
        Id: {type: string, description: 'The id, a digest.'}
        Labels:
          type: [object, 'null']
          additionalProperties: {type: string}
          description: Labels of its configuration.
        ParentId: {type: string, description: 'The image of this host to which it adds one step, as a commit does.'}
        RepoDigests: {type: array, items: {type: string}, description: Names with digests.}
        RepoTags: {type: array, items: {type: string}, description: Names with tags.}
        SharedSize: {type: integer, description: Bytes that it shares with other images; -1 if they were not computed.}
        Size: {type: integer, description: Bytes on disk.}
        VirtualSize: {type: integer, description: 'The same as `Size`, before API 1.44.'}
        Descriptor:
          $ref: '#/components/schemas/Descriptor'
          description: The index or manifest to which its names refer.
        Manifests: {type: array, items: {$ref: '#/components/schemas/ImageManifest'}, description: Only if requested.}

    ImageInspect:
      type: object
      description: The details of an image.
      required: [Id, RepoTags, RepoDigests, Config, Architecture, Os, Size, GraphDriver, RootFS, Metadata]
      properties:
        Id: {type: string, description: 'The id, a digest.'}
        RepoTags: {type: array, items: {type: string}, description: Names with tags.}
        RepoDigests: {type: array, items: {type: string}, description: Names with digests.}
        Parent: {type: string, description: 'The image of this host to which it adds one step, as a commit does.'}
        Comment: {type: string, description: The comment of its build.}
        Created: {type: string, description: The build time in its configuration.}
        DockerVersion: {type: string, description: 'The version of Docker that built it, if recorded.'}
        Author: {type: string}
        Config:
          anyOf: [{$ref: '#/components/schemas/ImageConfig'}, {type: 'null'}]
          description: The default configuration of its containers.
        Architecture: {type: string}
        Variant: {type: string}
        Os: {type: string}
        Size: {type: integer, description: Bytes on disk.}
        VirtualSize: {type: integer, description: 'The same as `Size`, before API 1.44.'}
        GraphDriver: {$ref: '#/components/schemas/GraphDriver'}
        RootFS: {$ref: '#/components/schemas/RootFs'}
        Metadata: {$ref: '#/components/schemas/StringMap', description: Properties that the daemon adds.}
        Descriptor:
          $ref: '#/components/schemas/Descriptor'
          description: The index or manifest to which its names refer.
        Manifests: {type: array, items: {$ref: '#/components/schemas/ImageManifest'}, description: Only if requested.}

    GraphDriver:
      type: object
      description: The storage driver of an image or container, and its directories.
      required: [Data, Name]
      properties:
        Data:
          type: [object, 'null']
          additionalProperties: {type: string}
          description: The directories by their role, such as `LowerDir`.
        Name: {type: string}

    ImageManifest:
      type: object
      description: The manifest of an image for one platform.
      required: [ID, Descriptor, Available, Size, Kind, ImageData]
      properties:
        ID: {type: string, description: The digest of the manifest.}
        Descriptor: {$ref: '#/components/schemas/Descriptor'}
        Available: {type: boolean, description: Set if this host has all its content.}
        Size: {$ref: '#/components/schemas/ManifestSize'}
        Kind: {type: string, description: 'Always `image`: attestations are not stored.'}
        ImageData: {$ref: '#/components/schemas/ManifestImage'}

    ManifestSize:
      type: object
      description: The disk usage of a manifest's content, in bytes.
      required: [Content, Total]
      properties:
        Content: {type: integer, description: 'The manifest, the configuration and the packed layers.'}
        Total: {type: integer}

    ManifestImage:
      type: object
      description: The image that a manifest describes.
      required: [Platform, Containers, Size]
      properties:
        Platform: {$ref: '#/components/schemas/OciPlatform'}
        Containers: {type: array, items: {type: string}, description: The ids of the containers that use it.}
        Size: {$ref: '#/components/schemas/UnpackedSize'}

    UnpackedSize:
      type: object
      description: The size of an image's layers.
      required: [Unpacked]
      properties:
        Unpacked: {type: integer, description: Bytes.}

    ImageConfig:
      type: object
      description: The default configuration of an image's containers.
      properties:
        User: {type: string}
        ExposedPorts:
          type: object
          additionalProperties: {$ref: '#/components/schemas/EmptyObject'}
          description: Ports it listens on.
        Env: {type: array, items: {type: string}, description: '`KEY=value` pairs.'}
        Entrypoint: {type: [array, 'null'], items: {type: string}}
        Cmd: {type: [array, 'null'], items: {type: string}}
        Healthcheck: {$ref: '#/components/schemas/Healthcheck'}
        Volumes:
          type: object
          additionalProperties: {$ref: '#/components/schemas/EmptyObject'}
          description: Mount points of volumes.
        WorkingDir: {type: string, description: The working directory.}
        Labels: {type: [object, 'null'], additionalProperties: {type: string}}
        StopSignal: {type: string}
        Shell: {type: array, items: {type: string}, description: The shell of its build.}
        OnBuild: {type: array, items: {type: string}, description: Instructions for builds that start from it.}

    RootFs:
      type: object
      description: The layers of an image.
      required: [Type]
      properties:
        Type: {type: string, description: Always `layers`.}
        Layers: {type: array, items: {type: string}, description: 'Digests of the uncompressed layers, lowest first.'}

    DeletedImage:
      type: object
      description: An item of an image removal; exactly one field is set.
      properties:
        Untagged: {type: string, description: A removed name.}
        Deleted: {type: string, description: A removed image or layer.}

    ImagesPruned:
      type: object
      description: The result of removing unused images.
      required: [ImagesDeleted, SpaceReclaimed]
      properties:
        Warnings: {type: array, items: {type: string}, x-drover-extension: true, description: 'What could not be pruned, and why.'}
        ImagesDeleted: {type: array, items: {$ref: '#/components/schemas/DeletedImage'}}
        SpaceReclaimed: {type: integer, description: Freed bytes.}

    ImageHistory:
      type: object
      description: A step in the build history of an image.
      required: [Comment, Created, CreatedBy, Id, Size, Tags]
      properties:
        Comment: {type: string}
        Created: {type: integer, description: Seconds since 1970.}
        CreatedBy: {type: string, description: The command of the step.}
        Id: {type: string, description: 'The image, or `<missing>`.'}
        Size: {type: integer, description: Bytes that the step added.}
        Tags: {type: [array, 'null'], items: {type: string}, description: The tags of the image.}

    Distribution:
      type: object
      description: The digest and the platforms of an image in a registry.
      required: [Descriptor, Platforms]
      properties:
        Descriptor: {$ref: '#/components/schemas/Descriptor', description: The manifest to which the name refers.}
        Platforms: {type: array, items: {$ref: '#/components/schemas/OciPlatform'}}
        Warning: {type: string, description: Set if the dockerd of the host has a newer image of the tag.}

    Descriptor:
      type: object
      description: A descriptor of content in a registry, as in OCI.
      required: [mediaType, digest, size]
      properties:
        mediaType: {type: string}
        digest: {type: string}
        size: {type: integer, description: Bytes.}
        platform: {$ref: '#/components/schemas/OciPlatform', description: The platform of a manifest.}

    OciPlatform:
      type: object
      description: 'A platform as in OCI: `linux`, `amd64`.'
      required: [architecture, os]
      properties:
        architecture: {type: string}
        os: {type: string}
        variant: {type: string}

paths:
  /build:
    post:
      operationId: buildImage
      summary: Build an image from a Dockerfile
      parameters:
        - {name: t, in: query, schema: {type: array, items: {type: string}}, description: Names of the image.}
        - {name: dockerfile, in: query, schema: {type: string}, description: The path of the Dockerfile in the context.}
        - name: remote
          in: query
          schema: {type: string}
          description: The context instead of the body. A URL, `client-session` or `upload-request`.
        - {name: target, in: query, schema: {type: string}, description: The stage to build.}
        - {name: buildargs, in: query, schema: {type: string}, description: 'Values of `ARG`, as a JSON object.'}
        - {name: labels, in: query, schema: {type: string}, description: 'Labels, as a JSON object.'}
        - {name: q, in: query, schema: {type: boolean}, description: Sends only the id of the image.}
        - {name: nocache, in: query, schema: {type: boolean}, description: Executes all steps.}
        - name: cachefrom
          in: query
          schema: {type: string}
          description: Images that serve as a cache, as a JSON array.
        - {name: pull, in: query, schema: {type: boolean}, description: Pulls base images even if they are present.}
        - {$ref: '#/components/parameters/platform'}
        - {name: networkmode, in: query, schema: {type: string}, description: The network of `RUN`.}
        - name: extrahosts
          in: query
          schema: {type: array, items: {type: string}}
          description: Entries of `/etc/hosts`, as `NAME:ADDRESS`.
        - {name: shmsize, in: query, schema: {type: integer}, description: The size of `/dev/shm` in bytes.}
        - {name: memory, in: query, schema: {type: integer}, description: The memory limit in bytes.}
        - {name: memswap, in: query, schema: {type: integer}, description: The limit of memory plus swap in bytes.}
        - {name: cpushares, in: query, schema: {type: integer}, description: The relative CPU weight.}
        - {name: cpuperiod, in: query, schema: {type: integer}, description: The CFS period in microseconds.}
        - {name: cpuquota, in: query, schema: {type: integer}, description: The CFS quota in microseconds.}
        - {name: cpusetcpus, in: query, schema: {type: string}, description: The allowed CPUs.}
        - {name: cpusetmems, in: query, schema: {type: string}, description: The allowed NUMA nodes.}
        - {name: cgroupparent, in: query, schema: {type: string}, description: The parent of the cgroups of `RUN`.}
        - name: ulimits
          in: query
          schema: {type: string}
          description: Resource limits, as a JSON array of `Ulimit`.
        - {name: version, in: query, schema: {type: string}, description: '`2` selects the progress records of BuildKit.'}
        - {name: session, in: query, schema: {type: string}, description: 'The id of a session, for files and secrets.'}
        - name: buildid
          in: query
          schema: {type: string}
          description: An id for `POST /build/cancel`. With `upload-request:ID`, the body is the context of that build.
        - name: outputs
          in: query
          schema: {type: string}
          description: A JSON array of `Type` (`moby`, `local`, `tar`, `cacheonly`) and `Attrs`. Files go to the session.
        - name: frontendattrs
          in: query
          x-drover-extension: true
          schema: {type: string}
          description: Options of BuildKit's frontend `dockerfile.v0`, such as `context:NAME`, as a JSON object.
        - name: definition
          in: query
          x-drover-extension: true
          schema: {type: boolean}
          description: >-
            With a context in the session: the body replaces the session's directory `dockerfile`. It is a JSON object of
            texts by file name, of up to 1 MiB.
        - name: allow
          in: query
          x-drover-extension: true
          schema: {type: array, items: {type: string}}
          description: The entitlement `network.host`, for `RUN --network=host`.
        - name: X-Registry-Config
          in: header
          schema: {type: string}
          description: An object of `RegistryAuth` by registry, in base64.
      requestBody: {content: {application/x-tar: {}}}
      responses:
        '200':
          description: Progress records, one per line. A record with `error` means that the operation failed.
          content: {application/json: {schema: {$ref: '#/components/schemas/Progress'}}}

  /drover/builder:
    get:
      operationId: inspectBuilder
      summary: Get the node and the restrictions of a build
      description: '`/build`, `/build/cancel`, `/grpc` and `/session` take the same headers.'
      x-drover-extension: true
      parameters:
        - {name: X-Drover-Stack, in: header, schema: {type: string}, description: The stack of the build.}
        - name: X-Drover-Build-Node
          in: header
          schema: {type: string}
          description: The name or id of a node. A build with a session or a `buildid` is forwarded only with this header. `/grpc` refuses other nodes.
      responses:
        '200':
          description: The node and the restrictions.
          content:
            application/json:
              schema:
                type: object
                properties:
                  NodeID: {type: string, description: Empty for the host that has answered.}
                  NodeName: {type: string, description: The name of that node.}
                  Restricted: {type: boolean, description: Whether the restrictions of the role `deploy` apply.}

  /build/cancel:
    post:
      operationId: cancelBuild
      summary: Cancel a build of the same user
      parameters:
        - {name: id, in: query, required: true, schema: {type: string}, description: Its `buildid`.}
      responses:
        '200': {description: 'The build is canceled, or had ended.'}

  /grpc:
    post:
      operationId: connectBuilder
      summary: Open a connection to the gRPC services of BuildKit
      responses:
        '101': {description: 'With `Upgrade: h2c`, the connection carries HTTP/2, with the daemon as the server.'}

  /session:
    post:
      operationId: openSession
      summary: Offer files, secrets, SSH agents and credentials to the builds of the same user
      parameters:
        - name: X-Docker-Expose-Session-Uuid
          in: header
          required: true
          schema: {type: string}
          description: A random id, by which builds name the session.
        - name: X-Docker-Expose-Session-Sharedkey
          in: header
          schema: {type: string}
          description: The key under which the daemon keeps the files, to transfer only changes the next time.
      responses:
        '101': {description: 'With `Upgrade: h2c`, the connection carries HTTP/2, with the daemon as the client.'}

  /build/prune:
    post:
      operationId: pruneBuildCache
      summary: Remove the build cache
      parameters:
        - {name: reserved-space, in: query, schema: {type: integer}, description: The bytes of the cache to keep.}
        - {name: max-used-space, in: query, schema: {type: integer}, description: The same; the largest value applies.}
        - {name: keep-storage, in: query, schema: {type: integer}, description: The former name of `reserved-space`.}
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `until`, `type`, `label`, `label!`.
      responses:
        '200':
          description: What was removed.
          content: {application/json: {schema: {$ref: '#/components/schemas/BuildCachePruned'}}}

  /commit:
    post:
      operationId: commitContainer
      summary: Create an image from a container
      parameters:
        - {name: container, in: query, required: true, schema: {type: string}, description: A name or id.}
        - {name: repo, in: query, schema: {type: string}, description: The repository of the image.}
        - {name: tag, in: query, schema: {type: string}, description: Its tag.}
        - {name: author, in: query, schema: {type: string}, description: Its author.}
        - {name: comment, in: query, schema: {type: string}, description: Its comment.}
        - name: changes
          in: query
          schema: {type: array, items: {type: string}}
          description: Dockerfile instructions that change the configuration.
        - {name: pause, in: query, schema: {type: boolean}, description: Pauses the container meanwhile; the default.}
      requestBody: {content: {application/json: {schema: {$ref: '#/components/schemas/ContainerConfig'}}}}
      responses:
        '201':
          description: The image exists.
          content: {application/json: {schema: {$ref: '#/components/schemas/Committed'}}}

components:
  schemas:
    Progress:
      type: object
      description: A progress record.
      properties:
        stream: {type: string, description: A plain line of text.}
        status: {type: string, description: The current operation.}
        progress: {type: string, description: A progress bar as text.}
        progressDetail: {$ref: '#/components/schemas/ProgressDetail'}
        id: {type: string, description: 'The subject, such as a layer.'}
        errorDetail: {$ref: '#/components/schemas/ErrorDetail', description: The error; only in the last record.}
        error: {type: string, description: The message of the error.}
        aux:
          anyOf: [{$ref: '#/components/schemas/Built'}, {$ref: '#/components/schemas/Pushed'}, {type: string}]
          description: Data for programs, such as the result of a push, or BuildKit's `StatusResponse` in base64.

    Built:
      type: object
      description: The result of a build.
      required: [ID]
      properties:
        ID: {type: string, description: The ID of the image.}

    Pushed:
      type: object
      description: The result of a push.
      required: [Tag, Digest, Size]
      properties:
        Tag: {type: string}
        Digest: {type: string, description: The digest of the manifest.}
        Size: {type: integer, description: The size of the manifest in bytes.}

    ProgressDetail:
      type: object
      description: The progress in bytes.
      properties:
        current: {type: integer}
        total: {type: integer}

    ErrorDetail:
      type: object
      description: An error in a progress record.
      properties:
        code: {type: integer, description: 'A code, which is rarely set.'}
        message: {type: string, description: The message for the user.}

    Committed:
      type: object
      description: The response to `POST /commit`.
      required: [Id]
      properties:
        Id: {type: string, description: The ID of the image.}

    BuildCachePruned:
      type: object
      description: The response to `POST /build/prune`.
      required: [CachesDeleted, SpaceReclaimed]
      properties:
        CachesDeleted: {type: [array, 'null'], items: {type: string}}
        SpaceReclaimed: {type: integer}

paths:
  /containers/{id}/archive:
    get:
      operationId: getArchive
      summary: Copy files from a container
      parameters:
        - {$ref: '#/components/parameters/path'}
      responses:
        '200':
          description: The files. The header `X-Docker-Container-Path-Stat` has a `PathStat` in base64.
          content: {application/x-tar: {}}
    head:
      operationId: statPath
      summary: Describe a file of a container
      parameters:
        - {$ref: '#/components/parameters/path'}
      responses:
        '200': {description: The header `X-Docker-Container-Path-Stat` has a `PathStat` in base64.}
    put:
      operationId: putArchive
      summary: Copy files into a directory of a container
      parameters:
        - {$ref: '#/components/parameters/path'}
        - name: noOverwriteDirNonDir
          in: query
          schema: {type: boolean}
          description: Refuses to replace a directory by a file, and the reverse.
        - {name: copyUIDGID, in: query, schema: {type: boolean}, description: Gives the files to the container's user.}
      requestBody: {required: true, content: {application/x-tar: {}}}
      responses:
        '200': {description: The archive was extracted.}

  /containers/{id}/changes:
    get:
      operationId: listChanges
      summary: List the files that differ from the image
      responses:
        '200':
          description: The changes.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/FilesystemChange'}}}}

  /containers/{id}/export:
    get:
      operationId: exportContainer
      summary: Export the file system of a container
      responses:
        '200': {description: A tar archive., content: {application/octet-stream: {}}}

components:
  schemas:
    FilesystemChange:
      type: object
      description: A path in a container's file system that differs from its image.
      required: [Kind, Path]
      properties:
        Kind: {type: integer, enum: [0, 1, 2], description: '0 for modified, 1 for added, 2 for deleted.'}
        Path: {type: string}

    PathStat:
      type: object
      description: The metadata of a file in a container.
      required: [name, size, mode, mtime, linkTarget]
      properties:
        name: {type: string, description: The last component of the path.}
        size: {type: integer, description: The size in bytes.}
        mode: {type: integer, description: The mode in the encoding of Go's `fs.FileMode`.}
        mtime: {type: string, format: date-time}
        linkTarget: {type: string, description: The target of a symbolic link; empty for other files.}

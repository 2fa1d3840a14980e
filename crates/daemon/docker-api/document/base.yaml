openapi: 3.1.0
info:
  title: Drover Engine API
  version: '1.54'
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: >-
    The Docker Engine API as Drover serves it, and Drover's own operations, which are marked with `x-drover-extension`.
    `x-drover-role` is the role that a user needs for an operation.


    Each path may have a prefix from `/v1.24` to `/v1.54`. Names of images contain slashes, which need no escaping.
    In requests, names of fields may have any case, and null stands for an absent field. Integers have up to 64 bits.
    Later versions may add fields to responses. A response may have `Warning` headers with messages for the user.


    A response with one JSON value per line has the schema of a line. Output of a process without a terminal is sent in
    frames: a byte for the stream (1 for standard output, 2 for standard error), three zeros, the length as a big-endian
    number of four bytes, and the data.
servers:
  - url: /v1.54

components:
  responses:
    Error:
      description: The request failed. The status 501 means that Drover does not support it.
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

  parameters:
    version:
      name: version
      in: query
      required: true
      schema: {type: integer}
      description: The `Version.Index` of the object that the change is based on.
    platform:
      name: platform
      in: query
      schema: {type: string}
      description: The platform of the image, as `OS/ARCHITECTURE[/VARIANT]` or as an `OciPlatform` in JSON.
    platformList:
      name: platform
      in: query
      schema: {type: array, items: {type: string}}
      description: The platforms of the images, each as `OS/ARCHITECTURE[/VARIANT]` or as an `OciPlatform` in JSON.
    registryAuth: {name: X-Registry-Auth, in: header, schema: {type: string}, description: A `RegistryAuth` in base64.}
    size: {name: size, in: query, schema: {type: boolean}, description: Computes `SizeRw` and `SizeRootFs`.}
    path: {name: path, in: query, required: true, schema: {type: string}, description: The path in the container.}
    rows: {name: h, in: query, required: true, schema: {type: integer}, description: The number of rows.}
    columns: {name: w, in: query, required: true, schema: {type: integer}, description: The number of columns.}
    stopSignal: {name: signal, in: query, schema: {type: string}, description: Replaces the container's stop signal.}
    stopTimeout: {name: t, in: query, schema: {type: integer}, description: The seconds until `SIGKILL`.}
    since: {name: since, in: query, schema: {type: string}, description: The earliest time in seconds since 1970.}
    until: {name: until, in: query, schema: {type: string}, description: The latest time in seconds since 1970.}
    stdout: {name: stdout, in: query, schema: {type: boolean}, description: Includes standard output.}
    stderr: {name: stderr, in: query, schema: {type: boolean}, description: Includes standard error.}
    follow: {name: follow, in: query, schema: {type: boolean}, description: Continues with new lines.}
    tail: {name: tail, in: query, schema: {type: string}, description: 'The number of last lines, or `all`.'}
    timestamps: {name: timestamps, in: query, schema: {type: boolean}, description: Starts each line with its time.}
    details: {name: details, in: query, schema: {type: boolean}, description: Starts each line with its attributes.}
    text:
      name: text
      in: query
      schema: {type: string}
      description: Selects the lines that contain this text, in any case.
      x-drover-extension: true

  schemas:
    Error:
      type: object
      description: The body of error responses.
      required: [message]
      properties:
        message: {type: string, description: The message for the user.}

    Filters:
      type: object
      description: 'The values of each filter, as `{"label": ["a=b"]}` or `{"label": {"a=b": true}}`.'
      additionalProperties:
        anyOf: [{type: array, items: {type: string}}, {type: object, additionalProperties: {type: boolean}}]

    StringMap: {type: object, description: Labels or options., additionalProperties: {type: string}}

    EmptyObject: {type: object, description: An object without fields., properties: {}}

paths:
  /containers/{id}/logs:
    get:
      operationId: getContainerLogs
      summary: Read the log of a container
      parameters:
        - {$ref: '#/components/parameters/stdout'}
        - {$ref: '#/components/parameters/stderr'}
        - {$ref: '#/components/parameters/follow'}
        - {$ref: '#/components/parameters/since'}
        - {$ref: '#/components/parameters/until'}
        - {$ref: '#/components/parameters/tail'}
        - {$ref: '#/components/parameters/timestamps'}
        - {$ref: '#/components/parameters/details'}
        - {$ref: '#/components/parameters/text'}
      responses:
        '200':
          description: The lines; in frames unless the container has a terminal.
          content: {application/vnd.docker.multiplexed-stream: {}, application/vnd.docker.raw-stream: {}}

  /containers/{id}/attach:
    post:
      operationId: attachContainer
      summary: Connect to the standard streams of a container
      parameters:
        - {name: stream, in: query, schema: {type: boolean}, description: Sends output from now on.}
        - {name: logs, in: query, schema: {type: boolean}, description: Sends past output first.}
        - {name: stdin, in: query, schema: {type: boolean}, description: Forwards input.}
        - {$ref: '#/components/parameters/stdout'}
        - {$ref: '#/components/parameters/stderr'}
        - {name: detachKeys, in: query, schema: {type: string}, description: The key sequence for detaching.}
      responses:
        '101': {description: 'With `Upgrade: tcp`, the connection carries the standard streams from now on.'}
        '200':
          description: Without an upgrade, the output alone.
          content: {application/vnd.docker.multiplexed-stream: {}, application/vnd.docker.raw-stream: {}}

  /containers/{id}/attach/ws:
    get:
      operationId: attachContainerWebSocket
      summary: Connect to the standard streams of a container by WebSocket
      parameters:
        - {name: stream, in: query, schema: {type: boolean}, description: Sends output from now on.}
        - {name: logs, in: query, schema: {type: boolean}, description: Sends past output first.}
        - {name: stdin, in: query, schema: {type: boolean}, description: Forwards input.}
        - {$ref: '#/components/parameters/stdout'}
        - {$ref: '#/components/parameters/stderr'}
        - {name: detachKeys, in: query, schema: {type: string}, description: The key sequence for detaching.}
      responses:
        '101': {description: Messages carry input and output.}

  /containers/{id}/resize:
    post:
      operationId: resizeContainer
      summary: Resize the terminal of a container
      parameters:
        - {$ref: '#/components/parameters/rows'}
        - {$ref: '#/components/parameters/columns'}
      responses:
        '200': {description: It was resized.}

  /containers/{id}/exec:
    post:
      operationId: createExec
      summary: Create an exec process
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ExecCreate'}}}}
      responses:
        '201':
          description: The process is not started.
          content: {application/json: {schema: {$ref: '#/components/schemas/ExecCreated'}}}

  /exec/{id}/start:
    post:
      operationId: startExec
      summary: Start an exec process
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ExecStart'}}}}
      responses:
        '101': {description: 'With `Upgrade: tcp`, the connection carries the standard streams from now on.'}
        '200':
          description: Without an upgrade, the output alone; nothing with `Detach`.
          content: {application/vnd.docker.multiplexed-stream: {}, application/vnd.docker.raw-stream: {}}

  /exec/{id}/resize:
    post:
      operationId: resizeExec
      summary: Resize the terminal of an exec process
      parameters:
        - {$ref: '#/components/parameters/rows'}
        - {$ref: '#/components/parameters/columns'}
      responses:
        '200': {description: It was resized.}

  /exec/{id}/json:
    get:
      operationId: inspectExec
      summary: Describe an exec process
      responses:
        '200':
          description: The process.
          content: {application/json: {schema: {$ref: '#/components/schemas/ExecInspect'}}}

  /containers/{id}/forward:
    post:
      operationId: forwardPort
      summary: Connect to a TCP port of a container
      x-drover-extension: true
      parameters:
        - {name: port, in: query, required: true, schema: {type: integer}, description: The port in the container.}
      responses:
        '101': {description: 'After `Upgrade: tcp`, the connection leads to the port.'}

  /containers/{id}/terminal:
    get:
      operationId: openTerminal
      summary: Run a shell in an emulated terminal
      x-drover-extension: true
      parameters:
        - name: cmd
          in: query
          schema: {type: array, items: {type: string}}
          description: The command and its arguments; by default `bash` or `sh`.
      responses:
        '101': {description: 'A WebSocket with JSON messages, which are internal to the web interface.'}

components:
  schemas:
    ExecCreate:
      type: object
      description: The request to create an exec process.
      properties:
        User: {type: string, description: The user; empty selects the container's.}
        Privileged: {type: boolean, description: Whether the process runs with extended privileges.}
        Tty: {type: boolean}
        ConsoleSize:
          type: array
          items: {type: integer}
          minItems: 2
          maxItems: 2
          description: The height and width of the client's terminal.
        AttachStdin: {type: boolean}
        AttachStderr: {type: boolean}
        AttachStdout: {type: boolean}
        Detach: {type: boolean, description: Whether the client does not attach to the process.}
        DetachKeys: {type: string, description: The key sequence for detaching.}
        Env:
          type: [array, 'null']
          items: {type: string}
          description: "`KEY=value` pairs in addition to the container's."
        WorkingDir: {type: string, description: The working directory; empty selects the container's.}
        Cmd: {type: [array, 'null'], items: {type: string}}

    ExecCreated:
      type: object
      description: The response to the creation of an exec process.
      required: [Id]
      properties:
        Id: {type: string}

    ExecStart:
      type: object
      description: The request to start an exec process.
      properties:
        Detach: {type: boolean, description: Whether the client does not attach to the process.}
        Tty: {type: boolean}
        ConsoleSize:
          type: array
          items: {type: integer}
          minItems: 2
          maxItems: 2
          description: The height and width of the client's terminal.

    ExecInspect:
      type: object
      description: The state of an exec process.
      required: [ID, Running, ExitCode, ProcessConfig, OpenStdin, OpenStderr, OpenStdout, CanRemove, ContainerID,
        DetachKeys, Pid]
      properties:
        ID: {type: string}
        Running: {type: boolean}
        ExitCode: {type: [integer, 'null'], description: The exit code; null until the process exits.}
        ProcessConfig: {$ref: '#/components/schemas/ExecProcess'}
        OpenStdin: {type: boolean}
        OpenStderr: {type: boolean}
        OpenStdout: {type: boolean}
        CanRemove: {type: boolean, description: 'Whether the process has exited, so that its state can be removed.'}
        ContainerID: {type: string}
        DetachKeys: {type: string, description: 'The key sequence for detaching, in base64.'}
        Pid: {type: integer, description: The process ID; 0 unless the process is running.}

    ExecProcess:
      type: object
      description: The command line and the user of an exec process.
      required: [tty, entrypoint, arguments]
      properties:
        tty: {type: boolean}
        entrypoint: {type: string, description: The executable.}
        arguments: {type: array, items: {type: string}}
        privileged: {type: boolean}
        user: {type: string}

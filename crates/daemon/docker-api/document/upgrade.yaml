paths:
  /drover/nodes/{id}/binaries/running:
    get:
      operationId: inspectRunningBinary
      summary: Describe the binary of a node's daemon
      description: In all operations on binaries, the node `self` is the host that serves the request.
      x-drover-extension: true
      responses:
        '200':
          description: The binary.
          content: {application/json: {schema: {$ref: '#/components/schemas/RunningBinary'}}}

  /drover/nodes/{id}/binaries/{digest}/stage:
    post:
      operationId: stageBinary
      summary: Store a binary on a node, and check that it runs there
      description: The digest is `sha256:` and the hash of the file. A node keeps one staged binary until its daemon restarts.
      x-drover-extension: true
      parameters:
        - {name: upgrade, in: query, schema: {type: string}, description: The id with which the client has locked upgrades.}
        - {name: format, in: query, schema: {type: integer}, description: 'The active format of the cluster, which a manager adds for the node.'}
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        '200':
          description: It has passed the checks.
          content: {application/json: {schema: {$ref: '#/components/schemas/StagedBinary'}}}

  /drover/nodes/{id}/binaries/{digest}/discard:
    post:
      operationId: discardBinary
      summary: Remove a staged binary
      x-drover-extension: true
      parameters:
        - {name: upgrade, in: query, schema: {type: string}, description: The id with which the client has locked upgrades.}
      responses:
        '204': {description: It is not staged any more.}

  /drover/nodes/{id}/binaries/{digest}/install:
    post:
      operationId: installBinary
      summary: Install a staged binary, and restart the daemon
      description: >-
        It checks neither the quorum nor other nodes, as `drover upgrade` does. Except for `self`, it takes or renews the lock of
        upgrades; without `upgrade`, until the node is back.
      x-drover-extension: true
      parameters:
        - {name: upgrade, in: query, schema: {type: string}, description: The id with which the client has locked upgrades.}
      responses:
        '204': {description: 'It is installed, and the daemon is about to restart.'}

  /drover/upgrades/{id}/lock:
    post:
      operationId: lockUpgrade
      summary: Take or renew the lock of upgrades
      description: >-
        The client chooses the id, of at most 64 bytes. The lock expires after 30 s. Until then, managers answer other clients
        that lock, stage, discard or install with status 409.
      x-drover-extension: true
      responses:
        '204': {description: This id has the lock.}

  /drover/upgrades/{id}/unlock:
    post:
      operationId: unlockUpgrade
      summary: Release the lock of upgrades
      x-drover-extension: true
      responses:
        '204': {description: This id does not have the lock any more.}

components:
  schemas:
    RunningBinary:
      type: object
      description: The binary that the daemon of a node executes.
      required: [Digest, Path, PreviousPath, Packaged, UpgradeDisabled, CaughtUp]
      properties:
        Digest: {type: string, description: The SHA-256 digest; empty if the release of the node lacks these operations.}
        Path: {type: string}
        PreviousPath: {type: string, description: The path at which an upgrade keeps this binary.}
        Packaged: {type: boolean, description: The file belongs to a Debian package.}
        UpgradeDisabled: {type: boolean, description: The daemon has `--remote-upgrade=false`.}
        CaughtUp:
          type: boolean
          description: The node is a manager that has applied all committed entries of the log. Not determined for `self`.

    StagedBinary:
      type: object
      description: A binary that a node has received and checked.
      required: [Version, SupportsUpgrade]
      properties:
        Version: {type: string}
        SupportsUpgrade:
          type: boolean
          description: Its release has these operations, and takes over the unlock key from the daemon that it replaces.

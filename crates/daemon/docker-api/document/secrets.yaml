paths:
  /secrets:
    get:
      operationId: listSecrets
      summary: List secrets
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `id`, `name`, `names`, `label`.
      responses:
        '200':
          description: The secrets.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Secret'}}}}

  /secrets/create:
    post:
      operationId: createSecret
      summary: Create a secret
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SecretSpec'}}}}
      responses:
        '201':
          description: The secret is stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/SecretCreated'}}}

  /secrets/{id}:
    get:
      operationId: inspectSecret
      summary: Describe a secret
      responses:
        '200': {description: The secret., content: {application/json: {schema: {$ref: '#/components/schemas/Secret'}}}}
    delete:
      operationId: removeSecret
      summary: Remove a secret
      responses:
        '204': {description: It was removed.}

  /secrets/{id}/update:
    post:
      operationId: updateSecret
      summary: Change the labels of a secret
      parameters:
        - {$ref: '#/components/parameters/version'}
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SecretSpec'}}}}
      responses:
        '200': {description: The change is stored.}

  /configs:
    get:
      operationId: listConfigs
      summary: List configs
      parameters:
        - name: filters
          in: query
          content: {application/json: {schema: {$ref: '#/components/schemas/Filters'}}}
          description: Keys are `id`, `name`, `label`.
      responses:
        '200':
          description: The configs.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Secret'}}}}

  /configs/create:
    post:
      operationId: createConfig
      summary: Create a config
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SecretSpec'}}}}
      responses:
        '201':
          description: The config is stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/SecretCreated'}}}

  /configs/{id}:
    get:
      operationId: inspectConfig
      summary: Describe a config
      responses:
        '200': {description: The config., content: {application/json: {schema: {$ref: '#/components/schemas/Secret'}}}}
    delete:
      operationId: removeConfig
      summary: Remove a config
      responses:
        '204': {description: It was removed.}

  /configs/{id}/update:
    post:
      operationId: updateConfig
      summary: Change the labels of a config
      parameters:
        - {$ref: '#/components/parameters/version'}
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/SecretSpec'}}}}
      responses:
        '200': {description: The change is stored.}

components:
  schemas:
    Secret:
      type: object
      description: A secret or a config.
      required: [ID, Version, CreatedAt, UpdatedAt, Spec]
      properties:
        ID: {type: string}
        Version: {$ref: '#/components/schemas/ObjectVersion'}
        CreatedAt: {type: string, format: date-time}
        UpdatedAt: {type: string, format: date-time}
        Spec: {$ref: '#/components/schemas/SecretSpec'}

    SecretSpec:
      type: object
      description: The spec of a secret or a config.
      properties:
        Name: {type: string}
        Labels: {$ref: '#/components/schemas/StringMap'}
        Data: {type: string, description: The content in base64; absent in responses for secrets.}
        Driver: {$ref: '#/components/schemas/Driver', description: The external store of a secret's content.}
        Templating:
          $ref: '#/components/schemas/Driver'
          description: The template driver, which expands placeholders for each task.

    SecretCreated:
      type: object
      description: The response to a request to create a secret or a config.
      required: [ID]
      properties:
        ID: {type: string}

    SecretReference:
      type: object
      description: A reference to a secret in the spec of a container.
      properties:
        File: {anyOf: [{$ref: '#/components/schemas/FileTarget'}, {type: 'null'}]}
        SecretID: {type: string}
        SecretName: {type: string}

    ConfigReference:
      type: object
      description: A reference to a config in the spec of a container.
      properties:
        File: {$ref: '#/components/schemas/FileTarget'}
        Runtime: {description: 'Set if the config is not a file, but a Windows credential spec.'}
        ConfigID: {type: string}
        ConfigName: {type: string}

    FileTarget:
      type: object
      description: The file of a secret or a config in a container.
      properties:
        Name: {type: string}
        UID: {type: string, description: The numeric id of its owner.}
        GID: {type: string, description: The numeric id of its group.}
        Mode: {type: integer}

paths:
  /drover/users:
    get:
      operationId: listUsers
      summary: List users of the API
      x-drover-extension: true
      responses:
        '200':
          description: The users.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/User'}}}}

  /drover/users/create:
    post:
      operationId: createUser
      summary: Create a user with a client certificate
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/UserCreate'}}}}
      responses:
        '201':
          description: The credentials.
          content: {application/json: {schema: {$ref: '#/components/schemas/UserCreated'}}}

  /drover/users/{name}:
    delete:
      operationId: removeUser
      summary: Remove a user
      x-drover-extension: true
      responses:
        '204': {description: The user was removed.}

  /drover/users/{name}/renew:
    post:
      operationId: renewUser
      summary: Replace the certificate of a user
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/UserRenew'}}}}
      responses:
        '200':
          description: The new credentials.
          content: {application/json: {schema: {$ref: '#/components/schemas/UserCreated'}}}

  /drover/users/{name}/update:
    post:
      operationId: updateUser
      summary: Change the stacks and grants of a user
      x-drover-extension: true
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/UserUpdate'}}}}
      responses:
        '204': {description: The user was changed.}

  /drover/access:
    get:
      operationId: getAccess
      summary: Get the role of the client
      x-drover-extension: true
      responses:
        '200': {description: The role., content: {application/json: {schema: {$ref: '#/components/schemas/Access'}}}}

components:
  schemas:
    UserCreate:
      type: object
      description: A request to create a user.
      properties:
        Name: {type: string}
        Role: {type: string, description: '`view`, `deploy` or `admin`.'}
        Stacks:
          type: array
          items: {type: string}
          description: The stacks that the user may change, as patterns with `*`; empty means all. A user with stacks starts with `RestrictReads`.
        Addresses: {type: array, items: {type: string}, description: The addresses to store for later bundles; empty changes nothing.}
        ValiditySeconds:
          type: integer
          description: The validity of the certificate in seconds; 0 selects the default.

    UserRenew:
      type: object
      description: A request to replace the certificate of a user.
      properties:
        Revoke: {type: boolean, description: Refuses all previous certificates at once instead of after a day.}
        Addresses: {type: array, items: {type: string}, description: The addresses to store for later bundles; empty changes nothing.}
        ValiditySeconds:
          type: integer
          description: The validity of the certificate in seconds; 0 selects the default.

    UserUpdate:
      type: object
      description: A request to change the stacks and grants of a user. A grant is `KIND=VALUE`.
      properties:
        AddStacks: {type: array, items: {type: string}}
        RemoveStacks: {type: array, items: {type: string}}
        AddGrants: {type: array, items: {type: string}}
        RestrictReads: {type: boolean, description: Withholds the logs and commands of other stacks.}
        RemoveGrants: {type: array, items: {type: string}}

    UserCreated:
      type: object
      description: What a new user needs to connect, as PEM texts.
      required: [Name, Certificate, Key, TrustRoot]
      properties:
        Name: {type: string}
        Certificate: {type: string}
        Key: {type: string}
        TrustRoot: {type: string, description: The certificates with which the user verifies the managers.}

    User:
      type: object
      description: A user in a list.
      required: [Name, Role, Stacks, CreatedAt, ExpiresAt]
      properties:
        Name: {type: string}
        Role: {type: string}
        Stacks: {type: array, items: {type: string}}
        RestrictReads: {type: boolean, description: Withholds the logs and commands of other stacks.}
        Addresses: {type: array, items: {type: string}, description: The addresses for bundles.}
        Grants: {type: array, items: {type: string}}
        CreatedAt: {type: string, format: date-time}
        ExpiresAt: {type: string, format: date-time}

    Access:
      type: object
      description: The access of a client.
      required: [Role]
      properties:
        User: {type: string, description: The name of the user; absent without a client certificate.}
        Stacks:
          type: array
          items: {type: string}
          description: The stacks that the user may change, as patterns with `*`; empty means all.
        Role: {type: string, description: '`view`, `deploy` or `admin`.'}

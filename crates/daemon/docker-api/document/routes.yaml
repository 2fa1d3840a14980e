paths:
  /drover/routes:
    get:
      operationId: listRoutes
      summary: List the routes of services
      x-drover-extension: true
      responses:
        '200':
          description: The routes, ordered by host and path.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/RouteSummary'}}}}

  /drover/services/{id}/exposure:
    get:
      operationId: listEntryPoints
      summary: List the entry points of a service with their restrictions
      x-drover-extension: true
      responses:
        '200':
          description: Its routes, except for redirects, and its published ports.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/EntryPoint'}}}}
        '404':
          description: The service is unknown.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

  /drover/certificates/{name}:
    get:
      operationId: inspectCertificate
      summary: Describe the ordered certificate of a host or a wildcard
      x-drover-extension: true
      responses:
        '200':
          description: Its status.
          content: {application/json: {schema: {$ref: '#/components/schemas/CertificateStatus'}}}
        '404':
          description: The name is unknown.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

  /drover/certificates/{name}/renew:
    post:
      operationId: renewCertificate
      summary: Request a new key and certificate for a host or a wildcard
      x-drover-extension: true
      responses:
        '200':
          description: The request is stored.
          content: {application/json: {schema: {$ref: '#/components/schemas/CertificateRenewal'}}}
        '404':
          description: The name is unknown.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

  /drover/certificates/{name}/revoke:
    post:
      operationId: revokeCertificate
      summary: Request the revocation and the replacement of a certificate
      x-drover-extension: true
      parameters:
        - {name: key_compromise, in: query, schema: {type: boolean}, description: Tells the issuer that the key has leaked. Also revokes the replaced certificates.}
      responses:
        '204': {description: The request is stored.}
        '404':
          description: The name is unknown.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

  /drover/dns-names:
    get:
      operationId: listDnsNames
      summary: List the DNS names whose address records follow the nodes
      x-drover-extension: true
      responses:
        '200':
          description: The names, in alphabetical order.
          content: {application/json: {schema: {type: array, items: {$ref: '#/components/schemas/DnsNameSummary'}}}}

  /drover/dns-names/{name}:
    post:
      operationId: addDnsName
      summary: Let the address records of a name follow the nodes
      x-drover-extension: true
      parameters:
        - {name: secret, in: query, required: true, schema: {type: string}, description: The name of the secret with the settings of its provider.}
      responses:
        '200':
          description: The name is stored, with the status `pending`.
          content: {application/json: {schema: {$ref: '#/components/schemas/DnsNameAdded'}}}
        '400':
          description: The name or the secret is invalid.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
    delete:
      operationId: removeDnsName
      summary: Leave the records of a name as they are
      x-drover-extension: true
      responses:
        '204': {description: The name is removed.}
        '404':
          description: The name is unknown.
          content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

components:
  schemas:
    CertificateRenewal:
      type: object
      description: The response to a request for a renewal.
      required: [Name]
      properties:
        Name: {type: string, description: 'The host, or the wildcard whose certificate it shares.'}

    CertificateStatus:
      type: object
      description: A certificate, and the progress of the requests of users.
      required: [Directory, RenewalPending, OrderError, RevocationPending, RevocationError]
      properties:
        Directory: {type: string, description: The directory URL of its issuer; empty before the first order has succeeded.}
        ExpiresAt: {type: string}
        RenewalPending: {type: boolean}
        OrderError: {type: string, description: 'Why the last order has failed, until the next one is due.'}
        RevocationPending: {type: boolean}
        RevocationError: {type: string, description: Why the latest pending revocation has failed.}

    DnsNameAdded:
      type: object
      description: The response to a request that adds a DNS name.
      required: [Name, Warnings]
      properties:
        Name: {type: string, description: The name as it is stored.}
        Warnings: {type: array, items: {type: string}, description: What keeps its records from following the nodes.}

    DnsNameSummary:
      type: object
      description: A DNS name with its records.
      required: [Name, Secret, Status, Error, Addresses, ForeignAddresses]
      properties:
        Name: {type: string}
        Secret: {type: string, description: The name of the secret with the settings of its provider.}
        Status: {type: string, enum: [pending, current, failing, suspended]}
        Error: {type: string, description: The reason why it is failing.}
        Addresses: {type: array, items: {type: string}, description: The addresses of nodes that have a record.}
        ForeignAddresses: {type: array, items: {type: string}, description: 'The addresses of the other records, which are never changed.'}

    EntryPoint:
      type: object
      description: A route or a published port of a service.
      required: [Address, Kind, TargetPort, TargetPath, Restrictions, BoundSets, SharedWith]
      properties:
        Address: {type: string, description: 'A URL, or `PORT/PROTOCOL`, with `*` for a port that each node chooses.'}
        Kind: {type: string, enum: [route, ingress, host, host network]}
        TargetPort: {type: integer, description: The port inside the containers.}
        TargetPath: {type: string, description: The path that replicas get for that of the URL; empty for a port.}
        Restrictions: {type: array, items: {type: string}, description: 'The options that refuse requests, or `closed`.'}
        BoundSets: {type: array, items: {type: string}, description: The option sets that are bound to its host.}
        SharedWith: {type: array, items: {type: string}, description: The other services with the same URL.}

    RouteSummary:
      type: object
      description: A route in a list.
      required: [URL, ServiceID, ServiceName, TargetPort, Problems]
      properties:
        URL: {type: string}
        ServiceID: {type: string}
        ServiceName: {type: string}
        TargetPort: {type: integer, description: The port inside the containers.}
        Weight: {type: integer, description: 'The share of requests, relative to other services with the same URL.'}
        CertificateExpiresAt: {type: string, description: The end of the validity of the certificate.}
        Problems: {type: array, items: {type: string}, description: 'What keeps the route from working, or makes it unsafe.'}
        PortClosed: {type: boolean, description: Present if no replica has opened the target port yet.}

    SettingsUpdated:
      type: object
      description: The response to a change of the settings of the cluster.
      required: [Warnings]
      properties:
        Warnings: {type: array, items: {type: string}, description: The routes that a change of option sets opens or closes.}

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

components:
  schemas:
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

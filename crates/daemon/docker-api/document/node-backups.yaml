paths:
  /drover/backup/node-operations:
    post:
      operationId: runBackupOperation
      summary: Save or restore volumes and images on this node
      description: Managers send this request. Closing the connection ends the operation.
      x-drover-extension: true
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: One of the fields SaveGroup, RestoreVolume, RestoreDump, ListBlobs, SaveBlob and RestoreImage.
              additionalProperties: {}
      responses:
        '200':
          description: A line with the field Progress twice a second, and a last one with Done or Failed.
          content: {application/x-ndjson: {schema: {type: object, additionalProperties: {}}}}

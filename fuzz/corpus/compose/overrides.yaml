# The same for everybody; compose.production.yaml says what is different there.
name: overrides

services:
  app:
    image: drover/whoami
    ports: ["8083:8080"]
    environment: {MODE: development, DEBUG: "1"}
    volumes: ["./:/src:ro"]

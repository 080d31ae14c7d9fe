# The coordinator and the agent for compose.yml, on one host. See docs/how-to/containers.md.
clusters:
  web:
    type: http
    health_checks:
      - { type: http, url: /, every: 1s }
agent:
  sources:
    - { type: docker, socket: /var/run/docker.sock }

# Redis with automatic failover behind HAProxy, on one machine. See docs/how-to/compose.md.
name: clusterduck

x-restricted: &restricted
  user: "999:999"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: ["/tmp:mode=1777"]
  restart: unless-stopped

# Without these, Docker forwards a stopped container's name to the host's DNS servers, and waits up to 4 s for each.
x-local-names: &local-names
  dns_opt: ["ndots:1"]
  dns_search: ["."]

x-mounts:
  - &config ./config:/etc/clusterduck:ro,z
  - &scripts ./scripts:/scripts:ro,z
  - &programs programs:/opt/clusterduck:ro
  - &trust trust:/secrets/trust:ro
  - &agent-trust agent-trust:/secrets/agent:ro
  - &auth auth:/secrets/auth:ro

x-coordinator: &coordinator
  <<: [*restricted, *local-names]
  image: &image ${CLUSTERDUCK_IMAGE:-clusterduck}
  pull_policy: never
  command: [duck-coordinator, -c, /etc/clusterduck/coordinator.yaml]
  environment:
    DUCK_CONFIG_COPY_DIR: /var/lib/clusterduck/coordinator
    WAIT_REPLICAS: ${WAIT_REPLICAS:-0}
    WAIT_AOF: ${WAIT_AOF:-false}
  depends_on:
    setup: { condition: service_completed_successfully }

# The agent runs inside its server's container. Compose has no pods: a second container that shares the first one's
# network loses that network when the first one restarts.
x-with-agent: &with-agent
  <<: [*restricted, *local-names]
  environment: &agent-environment
    DUCK_CONFIG_COPY_DIR: /data/agent
    LD_LIBRARY_PATH: /opt/clusterduck
    PATH: /opt/clusterduck:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
  stop_signal: SIGTERM

x-redis: &redis
  <<: *with-agent
  image: ${REDIS_IMAGE:-docker.io/library/redis:8.8}
  command: [sh, /scripts/redis.sh]
  environment:
    <<: *agent-environment
    WAIT_REPLICAS: ${WAIT_REPLICAS:-0}
  # Covers the switchover and the last write to disk.
  stop_grace_period: 60s
  healthcheck: { test: [CMD, bash, /scripts/health.sh, redis], interval: 3s, timeout: 3s, start_period: 5m }
  depends_on: [coordinator-1, coordinator-2, coordinator-3]

services:
  # Generates the missing secrets, copies the agent into a volume, and exits.
  setup:
    <<: *restricted
    image: *image
    build: { context: ../.., dockerfile: deploy/Containerfile }
    pull_policy: never
    command: [sh, /scripts/setup.sh]
    restart: "no"
    network_mode: none
    volumes:
      - *scripts
      - programs:/opt/clusterduck
      - trust:/secrets/trust
      - agent-trust:/secrets/agent
      - auth:/secrets/auth
      - haproxy:/var/lib/clusterduck

  coordinator-1:
    <<: *coordinator
    hostname: coordinator-1
    volumes: [*config, *trust, *auth, "coordinator-1:/var/lib/clusterduck"]
    ports: ["${BIND_ADDRESS:-127.0.0.1}:${UI_PORT:-8484}:8484"]
  coordinator-2:
    <<: *coordinator
    hostname: coordinator-2
    volumes: [*config, *trust, *auth, "coordinator-2:/var/lib/clusterduck"]
  coordinator-3:
    <<: *coordinator
    hostname: coordinator-3
    volumes: [*config, *trust, *auth, "coordinator-3:/var/lib/clusterduck"]

  redis-1:
    <<: *redis
    hostname: redis-1
    volumes: [*config, *scripts, *programs, *agent-trust, *auth, "redis-1:/data"]
  redis-2:
    <<: *redis
    hostname: redis-2
    volumes: [*config, *scripts, *programs, *agent-trust, *auth, "redis-2:/data"]
  redis-3:
    <<: *redis
    hostname: redis-3
    volumes: [*config, *scripts, *programs, *agent-trust, *auth, "redis-3:/data"]

  haproxy:
    <<: *with-agent
    image: ${HAPROXY_IMAGE:-docker.io/library/haproxy:3.4}
    hostname: haproxy
    command: [sh, /scripts/haproxy.sh]
    # Not /data: Docker gives an empty volume to root if it is the working directory and the image lacks that path.
    working_dir: /tmp
    volumes: [*config, *scripts, *programs, *agent-trust, *auth, "haproxy:/data"]
    ports:
      - ${BIND_ADDRESS:-127.0.0.1}:${WRITE_PORT:-6379}:6379
      - ${BIND_ADDRESS:-127.0.0.1}:${READ_PORT:-6380}:6380
    healthcheck:
      { test: [CMD, bash, /scripts/health.sh, haproxy], interval: 3s, timeout: 3s, start_period: 5m }
    depends_on: [redis-1, redis-2, redis-3]

volumes:
  trust: # The CA with its key, and the tokens. Only for coordinators.
  agent-trust: # The CA certificate and the agents' token.
  auth: # The password of Redis and Sentinel.
  programs:
  coordinator-1:
  coordinator-2:
  coordinator-3:
  redis-1:
  redis-2:
  redis-3:
  haproxy:

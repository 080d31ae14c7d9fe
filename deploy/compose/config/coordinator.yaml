# All three coordinators read this file, and reload it when it changes.
clusters:
  cache:
    type: redis
    agents: ["redis-*"]
    failover: auto
    failover_policy:
      down_after: 5s
      # No firewall separates the containers, so a server that vanishes together with its agent was killed.
      presume_dead_after: 5s
      # A stopped container's name does not resolve, and it may return with another address.
      connect_by: ip
      bootstrap_expect: 3
      wait_for_primary: 5m
      # Set these in .env, because the Redis containers read WAIT_REPLICAS too.
      wait_replicas: ${WAIT_REPLICAS:-0}
      wait_aof: ${WAIT_AOF:-false}
    health_checks:
      - { type: info, require_role: primary, every: 1s, password_file: /secrets/auth/password }

balancers:
  front:
    type: haproxy
    clusters: [cache]
    mode: file
    deliver: agents
    # By default HAProxy sizes its memory for the limit on open files, which can be a billion in a container.
    global: [fd-hard-limit 50000]
    frontends:
      writes: { bind: "0.0.0.0:6379", cluster: cache, role: primary }
      reads: { bind: "0.0.0.0:6380", cluster: cache, role: replica }

coordinator:
  auto_reload: true
  data_dir: /var/lib/clusterduck/coordinator
  listen: 0.0.0.0:7400
  advertise: ${HOSTNAME}:7400
  http: 0.0.0.0:8484
  sentinel: { listen: 0.0.0.0:26379, password_file: /secrets/auth/password }
  tls: { ca: /secrets/trust/ca.crt }
  ca_key: /secrets/trust/ca.key
  agent_token_file: /secrets/trust/agent-token
  admin_token_file: /secrets/trust/admin-token
  metrics_token_file: /secrets/trust/metrics-token

transports:
  - type: raft
    address: 0.0.0.0:9910
    advertise: ${HOSTNAME}:9910
    bootstrap: [coordinator-1:9910, coordinator-2:9910, coordinator-3:9910]
    passphrase_file: /secrets/trust/passphrase
    replace_dead_after: 30s

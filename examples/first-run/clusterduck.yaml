# The demo of `npm start`: two HTTP servers and a Redis primary with two replicas, all behind HAProxy.
# `npm start` sets the variables, and chooses other ports if the default ones are in use.
clusters:
  web:
    type: http
    # A server that passes its check but fails its requests also leaves rotation.
    policy: { eject_outliers: true }
    nodes:
      - addr: 127.0.0.1:${WEB_1_PORT:-8101}
      - addr: 127.0.0.1:${WEB_2_PORT:-8102}
    health_checks:
      - type: http
        url: /health
        every: 1s
        timeout: 1s
    triggers:
      - on: [active]
        do:
          - type: shell
            cwd: ${EXAMPLE_DIR:-/tmp}
            commands:
              - 'echo "$nodes_active_addrs" > active_web.json'

  my_redis_cluster:
    type: redis
    # clusterduck sets up replication, and promotes a replica when the primary fails.
    failover: auto
    nodes:
      - addr: 127.0.0.1:${REDIS_1_PORT:-8103}
      - addr: 127.0.0.1:${REDIS_2_PORT:-8104}
      - addr: 127.0.0.1:${REDIS_3_PORT:-8106}
    health_checks:
      - type: info
        require_role: primary
        every: 1s
        timeout: 1s
    triggers:
      - on: [active]
        do:
          - type: shell
            cwd: ${EXAMPLE_DIR:-/tmp}
            commands:
              - 'echo "$nodes_active_addrs" > active_redis.json'

balancers:
  edge:
    type: haproxy
    mode: file
    path: ${EXAMPLE_DIR:-/tmp}/haproxy.cfg
    clusters: [web, my_redis_cluster]
    frontends:
      web: { bind: "127.0.0.1:${WEB_PORT:-8100}" }
      my_redis_cluster: { bind: "127.0.0.1:${REDIS_PORT:-8105}", role: primary }
    stats_socket: ${SOCKET_DIR:-/tmp}/stats.sock
    reload: { master: "${SOCKET_DIR:-/tmp}/master.sock" }

coordinator:
  listen: 127.0.0.1:${GRPC_PORT:-7400}
  http: 127.0.0.1:${HTTP_PORT:-8484}
  data_dir: ${EXAMPLE_DIR:-/tmp}/coordinator
agent:
  state_dir: ${EXAMPLE_DIR:-/tmp}/agent

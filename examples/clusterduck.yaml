# Sample configuration for one host that runs duck-coordinator and duck-agent.
#
# 1. Copy this file to /etc/clusterduck/clusterduck.yaml and enter your own addresses.
# 2. Check it:  duck-coordinator validate && duck-agent validate
# 3. Start:     systemctl enable --now duck-coordinator duck-agent
#
# To enable an optional section below, remove the first "#" from each of its lines.
# docs/reference/configuration.md lists every key. The Debian package has it in /usr/share/doc/clusterduck.

# A cluster is a named group of nodes that provide the same service.
clusters:
  web:
    type: http # or redis, tcp, grpc
    nodes:
      - addr: 127.0.0.1:8081
      - addr: 127.0.0.1:8082
    # A node is healthy when all checks pass. See docs/reference/checks.md.
    health_checks:
      - type: http
        url: /health
        every: 1s
        timeout: 1s
    # Run a command when the set of active nodes changes. See docs/reference/triggers.md.
    #triggers:
    #  - on: [active]
    #    do:
    #      - type: shell
    #        commands: ['logger "web: $nodes_active_addrs"']

  # A Redis primary and its replica, with automatic failover. Run an agent on every Redis host. See docs/how-to/redis-failover.md.
  #cache:
  #  type: redis
  #  failover: auto
  #  nodes: [127.0.0.1:6379, 127.0.0.1:6380]
  #  health_checks:
  #    - { type: info, require_role: primary, every: 1s }

# Notify these receivers of incidents and failovers in every cluster. See docs/how-to/notifications.md.
#notifications:
#  chat: { via: slack, url_file: /etc/clusterduck/slack-url }

# Generate a load balancer's configuration from the healthy nodes. Also enable agent.proxies below. See docs/how-to/haproxy.md.
#balancers:
#  edge:
#    type: haproxy # or nginx, envoy, template
#    clusters: [web]
#    mode: file # clusterduck owns the whole file
#    deliver: agents
#    frontends:
#      web: { bind: 8080 }

# For high availability, run three coordinators: see docs/how-to/high-availability.md.
coordinator:
  # The replicated log. It must survive restarts.
  data_dir: /var/lib/clusterduck/coordinator
  # gRPC for agents and duckctl. An address other than loopback requires mutual TLS: see docs/how-to/tls.md.
  listen: 127.0.0.1:7400
  # The web UI, the HTTP API and the Prometheus metrics.
  http: 127.0.0.1:8484

# To add an agent on another host, use `duck-agent join`: see docs/how-to/add-agents.md.
agent:
  state_dir: /var/lib/clusterduck/agent
  coordinators: ["127.0.0.1:7400"]
  # Where this host keeps each load balancer's configuration, and how to reload it.
  #proxies:
  #  edge:
  #    path: /etc/haproxy/haproxy.cfg
  #    reload: { master: /run/haproxy-master.sock }

clusters:
  cache:
    type: redis
    failover: auto
    failover_policy: { down_after: 5s }
    health_checks: [{ type: info, require_role: primary, every: 1s, timeout: 5s }]
    incidents: { wait: 5s, settle: 1s }
    triggers:
      - name: announce-primary
        on: [primary]
        do: [{ type: shell, commands: ['echo "Active nodes: $nodes_active_addrs"'] }]
  sessions:
    type: redis
    failover: auto
    failover_policy: { down_after: 5s }
    health_checks: [{ type: info, require_role: primary, every: 1s, timeout: 5s }]
    incidents: { wait: 5s, settle: 1s }
  api:
    type: http
    nodes:
      - 10.0.2.11:8080
      - 10.0.2.12:8080
      - 10.0.2.13:8080
      - 10.0.2.14:8080
      - 10.0.2.15:8080
      - 10.0.2.16:8080
    health_checks: [{ type: http, url: /health, every: 1s, timeout: 5s }]
    incidents: { wait: 1s, settle: 1s }
    triggers:
      - name: update-inventory
        on: [active]
        do: [{ type: shell, commands: ['echo "Active nodes: $nodes_active_addrs"'] }]
  shop:
    type: http
    nodes:
      - 10.0.4.11:8080
      - 10.0.4.12:8080
      - 10.0.4.13:8080
      - 10.0.4.14:8080
    health_checks: [{ type: http, url: /health, every: 1s, timeout: 5s }]
    incidents: { wait: 1s, settle: 1s }
  queue:
    type: tcp
    nodes:
      - 10.0.3.11:5672
      - 10.0.3.12:5672
    health_checks: [{ type: tcp, every: 1s, timeout: 5s }]
    incidents: { wait: 1s, settle: 1s }

balancers:
  edge:
    type: haproxy
    mode: file
    deliver: agents
    algorithm: roundrobin
    clusters: [api, shop, cache, sessions]
    frontends:
      api: { bind: "10.0.0.100:8080" }
      shop: { bind: "10.0.0.100:80" }
      cache: { bind: "10.0.0.100:6379", role: primary }
      sessions: { bind: "10.0.0.100:6380", role: primary }

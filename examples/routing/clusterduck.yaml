# Two sites and an API on one port. docs/how-to/routing.md runs this file.
clusters:
  shop:
    type: http
    nodes: [127.0.0.1:8081]
    health_checks: [{ type: http, url: /health }]
  api:
    type: http
    nodes: [127.0.0.1:8082, 127.0.0.1:8083]
    health_checks: [{ type: http, url: /health }]
balancers:
  edge:
    type: haproxy
    mode: file
    path: haproxy.cfg
    stats_socket: stats.sock
    reload: { master: master.sock }
    frontends:
      sites:
        bind: 127.0.0.1:8080
        routes:
          - { host: shop.example.com, cluster: shop }
          - { host: shop.example.com, path: /api, cluster: api }
          - { host: "*.api.example.com", cluster: api }
coordinator:
  data_dir: coordinator
agent:
  state_dir: agent

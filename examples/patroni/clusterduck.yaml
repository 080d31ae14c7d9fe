# PostgreSQL under Patroni, behind HAProxy. See docs/how-to/postgresql.md.
clusters:
  db:
    type: tcp
    nodes: [10.0.0.11:5432, 10.0.0.12:5432, 10.0.0.13:5432]
    health_checks:
      - type: http
        port: 8008 # Patroni's REST API
        roles: { primary: /primary, replica: /replica }
balancers:
  postgres:
    type: haproxy
    mode: file
    clusters: [db]
    path: /etc/haproxy/haproxy.cfg
    reload: { master: /run/haproxy-master.sock }
    frontends:
      write: { bind: 127.0.0.1:5000, cluster: db, role: primary }
      read: { bind: 127.0.0.1:5001, cluster: db, role: replica }

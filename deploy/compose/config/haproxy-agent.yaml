agent:
  auto_reload: true
  coordinators: [coordinator-1:7400, coordinator-2:7400, coordinator-3:7400]
  state_dir: /data/agent
  tls: { ca: /secrets/agent/ca.crt }
  join_token_file: /secrets/agent/agent-token
  dns: false
  http: false
  proxies:
    front:
      path: /data/haproxy/haproxy.cfg
      stats_socket: /tmp/stats.sock
      reload: { master: /tmp/master.sock }

agent:
  auto_reload: true
  coordinators: [coordinator-1:7400, coordinator-2:7400, coordinator-3:7400]
  state_dir: /data/agent
  tls: { ca: /secrets/agent/ca.crt }
  join_token_file: /secrets/agent/agent-token
  dns: false
  http: false
  probes: 127.0.0.1:8602
  pre_stop_socket: /tmp/pre-stop.sock
  nodes: [{ cluster: cache, addr: "${HOSTNAME}:6379" }]

# Runs Redis or Valkey with its agent.
. /scripts/supervise.sh

# The server starts fenced, so it accepts no write before the coordinators assign it a role.
run_server() {
  set -e
  password=$(cat /secrets/auth/password)
  # Written at every start, so a role saved by CONFIG REWRITE never survives a restart.
  {
    # After a restart of all containers, this proves that the primary's AOF has every confirmed write.
    if [ "${WAIT_REPLICAS:-0}" -gt 0 ]; then echo 'appendfsync always'; fi
    cat /etc/clusterduck/redis.conf
    printf '\nrequirepass "%s"\nmasterauth "%s"\nreplicaof 127.0.0.1 0\n' "$password" "$password"
  } >/tmp/redis.conf
  program=redis-server
  if command -v valkey-server >/dev/null; then program=valkey-server; fi
  # The entrypoint of the official image loads the bundled modules.
  exec docker-entrypoint.sh "$program" /tmp/redis.conf
}

# A primary switches over first. If that fails, automatic failover handles the exit.
before_stop() {
  timeout 15 redis-cli -s /tmp/pre-stop.sock PRE-STOP 10s
}

supervise /etc/clusterduck/redis-agent.yaml

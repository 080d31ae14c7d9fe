# Runs a server and its agent in one container. The agent starts first and stops last.
# The caller defines two functions: run_server, and before_stop.

# Exits with the server's exit code, so that the container's restart policy applies.
supervise() { # AGENT_CONFIG
  if [ -e /etc/alpine-release ]; then
    echo "error: duck-agent needs glibc, and this image is based on Alpine. Use a tag without -alpine" >&2
    exit 2
  fi
  keep_running duck-agent -c "$1" &
  keeper=$!
  run_server &
  server=$!
  trap 'trap "" TERM INT; before_stop; kill "$server"; wait "$server"; finish $?' TERM INT
  wait "$server"
  finish $?
}

finish() { # EXIT_CODE
  trap "" TERM INT
  # The agent's report of the exit is what allows an immediate failover.
  sleep 1
  kill "$keeper"
  wait "$keeper"
  exit "$1"
}

# Restarts one program without disturbing the other.
keep_running() { # COMMAND...
  trap 'kill $! 2>/dev/null; wait; exit' TERM
  while :; do
    "$@" &
    wait $!
    echo "$1 exited with code $?, and restarts in 1 s" >&2
    sleep 1
  done
}

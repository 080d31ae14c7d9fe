#!/bin/sh
# Usage: start-redis.sh SETTINGS_FILE PASSWORD_FILE
# Starts Redis or Valkey fenced, so that it accepts no write before the coordinators assign it a role.
set -eu

# Passwords go into a file, because other processes can read a command line.
passwords=$(tr -d '\r' <"$2" | sed -e '/^$/d' -e 's/[\\"]/\\&/g')
if [ -z "$passwords" ]; then
  echo "error: $2 is empty; put the password into the Secret" >&2
  exit 2
fi
newest=$(printf '%s\n' "$passwords" | head -n 1)

config=${TMPDIR:-/tmp}/redis.conf
# Until the Service has followed the failover, a crashed primary must refuse connections. Its clients would stay on it otherwise.
if [ -e "$config" ]; then
  echo "The server has exited, and restarts in 3 s"
  sleep 3
fi

# Written at every start, so a role saved by CONFIG REWRITE never survives a restart.
{
  cat "$1"
  printf '\nrequirepass "%s"\nmasterauth "%s"\n' "$newest" "$newest"
  if [ "$passwords" != "$newest" ]; then
    printf 'user default on ~* &* +@all %s\n' "$(printf '%s\n' "$passwords" | sed 's/.*/">&"/' | tr '\n' ' ')"
  fi
  echo 'replicaof 127.0.0.1 0'
} >"$config"

server=redis-server
if command -v valkey-server >/dev/null; then server=valkey-server; fi
# The entrypoint of the official image loads the bundled modules.
exec "$(command -v docker-entrypoint.sh || echo env)" "$server" "$config"

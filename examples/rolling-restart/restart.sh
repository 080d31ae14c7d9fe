#!/bin/sh
# Restarts the server on $NODE_PORT. A restart command must not return before the old process has stopped.
set -eu
pid_file="server-$NODE_PORT.pid"

if [ -f "$pid_file" ] && kill "$(cat "$pid_file")" 2>/dev/null; then
  while curl --silent --output /dev/null "http://127.0.0.1:$NODE_PORT/"; do sleep 0.1; done
fi
node server.mjs "$NODE_PORT" >>server.log 2>&1 &
echo $! >"$pid_file"

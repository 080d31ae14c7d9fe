#!/bin/sh
# Usage: pre-stop.sh TIMEOUT
# Moves the primary role away before Redis gets SIGTERM.
unset REDISCLI_AUTH VALKEYCLI_AUTH
cli=$(command -v valkey-cli || echo redis-cli)

"$cli" -e -s /run/hooks/pre-stop.sock PRE-STOP "$1"
# kube-proxy needs a moment to follow the Services. Meanwhile another stopping pod may hand the role to this one.
sleep 2
"$cli" -e -s /run/hooks/pre-stop.sock PRE-STOP 5s

#!/bin/sh
# Runs the image's redis-cli or valkey-cli with the generated password.
PATH=${PATH#/opt/clusterduck:}
REDISCLI_AUTH=$(cat /secrets/auth/password) exec "$(command -v valkey-cli || echo redis-cli)" "$@"

#!/bin/sh
# Runs the named program. Other arguments go to duck-coordinator.
# A lookup in PATH would not do: `join` and `init` are both subcommands and system programs.
case ${1-} in
  duckctl | duck-agent | duck-coordinator | sh | bash) exec "$@" ;;
  *) exec duck-coordinator "$@" ;;
esac

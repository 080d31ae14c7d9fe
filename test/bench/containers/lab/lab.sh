#!/bin/bash
# Usage: lab.sh kubernetes|compose|systemd COMMAND
# Runs a three-node Kubernetes, a Podman service or Debian hosts in private namespaces. `npm run drills` downloads the programs.
#
#   check               Fail if this machine cannot run the lab
#   up | down           Start or remove the lab
#   running             Succeed if the lab is running
#   logs                Print the end of each log
#   load FOLDER         Load the image archives FOLDER/*.tar, or the Debian package
#   run COMMAND...      Run kubectl, helm or docker-compose on the control host
#   on HOST COMMAND...  Run a command on control, node1, node2 or node3, or on c1 to c4
#   connect COMMAND...  Run a command with the control host's network, and the caller's files and processes
#
# Only for Kubernetes: power-off NODE, power-on NODE, stop-api, start-api
# Only for systemd: image, power-off HOST, power-on HOST, await-off HOST, erase HOST
set -euo pipefail

SELF=$(realpath "$0")
HERE=${SELF%/*}
CHECKOUT=$(realpath "$HERE/../../../..")
ENGINE=${1-}
TOOLS=${DUCK_LAB_TOOLS:-$CHECKOUT/node_modules/.cache/lab}
# Each checkout has its own lab. The path is short because it holds Unix sockets.
WORK=/tmp/duck-lab-$ENGINE-$(cksum <<<"$CHECKOUT" | cut -d' ' -f1)
PATH=$TOOLS/deb/usr/bin:$TOOLS/deb/usr/sbin:$TOOLS/bin:$PATH:/usr/sbin:/sbin:$TOOLS/conda/bin
# The caller's kubeconfig, Docker host and proxies never reach a command in the lab.
LAB_ENV=(env -i PATH="$PATH" HOME="$WORK" TMPDIR="$WORK/tmp" DUCK_LAB_TOOLS="$TOOLS")

usage() {
  sed -n '2,/^set /s/^# \?//p' "$SELF" >&2
  exit 2
}

fail() {
  echo "error: $*" >&2
  exit 2
}

await() { # SECONDS COMMAND...
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < deadline)) || fail "Timed out waiting for: $*"
    sleep 0.5
  done
}

case $ENGINE in
  kubernetes) source "$HERE/hosts.sh" && source "$HERE/kubernetes.sh" ;;
  compose) source "$HERE/hosts.sh" && source "$HERE/podman.sh" ;;
  systemd) source "$HERE/systemd.sh" ;;
  *) usage ;;
esac
shift

[ ! -e "$WORK" ] || [ "${1-}" = check ] || { [ -O "$WORK" ] && [ ! -L "$WORK" ]; } || fail "$WORK belongs to another user"
case ${1-} in
  check | up | down | load | on | connect | power-off | power-on | stop-api | start-api | image | await-off | erase | _init) "$@" ;;
  running) is_running control ;;
  logs) tail -n 5 "$WORK"/log/* >&2 ;;
  run) on control "${@:2}" ;;
  *) usage ;;
esac

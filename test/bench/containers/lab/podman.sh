# A Podman service with Docker's API, for docker-compose.

LAB_ENV+=(DOCKER_HOST="unix://$WORK/podman.sock" CONTAINERS_CONF="$WORK/containers.conf" PODMAN_IGNORE_CGROUPSV1_WARNING=1)

up() {
  create_lab
  boot control start_podman
  await 120 on control curl -fs --unix-socket "$WORK/podman.sock" http://localhost/_ping
}

load() {
  local archive
  for archive in "$1"/*.tar; do on control podman load --quiet <"$archive" >/dev/null; done
}

start_podman() {
  install -D -m 644 -t "$HOME/.config/containers" "$TOOLS/conda/etc/containers/policy.json"
  cat >"$CONTAINERS_CONF" <<EOF
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
runtimes = { runc = ["$TOOLS/deb/usr/sbin/runc"] }
cgroup_manager = "cgroupfs"
events_logger = "file"
helper_binaries_dir = ["$TOOLS/conda/lib/podman", "$TOOLS/deb/usr/lib/podman", "$TOOLS/conda/bin"]
[network]
firewall_driver = "nftables"
network_config_dir = "$PWD/networks"
EOF
  daemon podman system service --time 0 "$DOCKER_HOST"
}

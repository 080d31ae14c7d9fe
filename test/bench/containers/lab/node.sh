# A Kubernetes node: containerd, the kubelet and kube-proxy.

start_node() { # NUMBER
  configure_network "$1"
  start_containerd
  start_kubelet "$1"
  start_proxy "node$1"
}

configure_network() {
  local n=$1 other
  await 60 ip link set eth0 up
  ip addr add "$NET.0.1$n/24" dev eth0
  ip route add default via $API
  for other in "${NODES[@]}"; do
    [ "$other" = "$n" ] || ip route add "$NET.$other.0/24" via "$NET.0.1$other"
  done
  echo "nameserver $API" >resolv.conf
  mkdir -p cni
  cat >cni/lab.conflist <<EOF
{"cniVersion": "1.0.0", "name": "lab", "plugins": [{"type": "bridge", "isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$NET.$n.0/24"}}]}
EOF
  ip link add cni0 address "02:00:00:00:01:0$n" type bridge
}

start_containerd() {
  cat >containerd.toml <<EOF
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:lab"
disable_apparmor = true
restrict_oom_score_adj = true # Test pods ask for no more protection from the OOM killer than the caller has.
cni = { bin_dir = "$TOOLS/deb/usr/lib/cni", conf_dir = "$PWD/cni" }
EOF
  daemon containerd -c containerd.toml
  await 60 ctr version
}

start_kubelet() {
  local n=$1 setting
  # The kubelet would write these host-wide sysctls. It reads ordinary files instead, so the kernel keeps its values.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${setting#*=}" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/${setting%=*}"
  done
  cat >kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [$API]
clusterDomain: cluster.local
protectKernelDefaults: true
oomScoreAdj: $(cat /proc/self/oom_score_adj)
maxOpenFiles: $(ulimit -Hn)
failSwapOn: false
makeIPTablesUtilChains: false
volumePluginDir: /run/flex
evictionHard: { memory.available: 1Mi }
imageGCHighThresholdPercent: 100
syncFrequency: 10s
EOF
  await 240 api /readyz
  daemon kubelet --config kubelet.yaml --kubeconfig ../kubeconfig --node-ip "$NET.0.1$n"
}

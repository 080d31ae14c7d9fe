# A Kubernetes cluster: a control host and three nodes on one bridge.

NODES=(1 2 3)
NET=198.18 # Node N is NET.0.1N, and its pods are in NET.N.0/24.
API=$NET.0.1
SERVICES=198.19.0
LAB_ENV+=(KUBECONFIG="$WORK/kubeconfig")

source "$HERE/control-plane.sh"
source "$HERE/node.sh"

up() {
  local n
  create_lab
  cd "$WORK"
  write_credentials
  boot control start_control_plane
  for n in "${NODES[@]}"; do power-on "node$n"; done
  await 300 on control getent hosts kubernetes.default.svc.cluster.local
  await 300 on control kubectl get serviceaccount default
  await 300 on control kubectl wait --for=condition=Ready "${NODES[@]/#/node/node}"
}

load() {
  local n job jobs=()
  for n in "${NODES[@]}"; do
    load_into "node$n" "$1" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job"; done
}

load_into() { # NODE FOLDER
  local archive loaded
  is_running "$1" || power-on "$1" # An interrupted drill may have left it off.
  await 60 on "$1" ctr version
  for archive in "$2"/*.tar; do
    loaded=$WORK/$1/${archive##*/}.loaded
    [ "$loaded" -nt "$archive" ] || on "$1" ctr -n k8s.io images import - <"$archive" >/dev/null
    touch "$loaded"
  done
}

power-on() {
  is_stopped "$1" || fail "$1 is already running"
  boot "$1" start_node "${1#node}"
  (connect ip link add "$1" type veth peer name eth0 address "02:00:00:00:00:1${1#node}" netns "$(init_of "$1")")
  await 30 on control ip link set "$1" master br0 up
}

power-off() { # The link goes first, so that peers receive no TCP reset.
  on control ip link del "$1"
  halt "$1"
}

api() { curl -fsS -m 5 --cacert "$WORK/api.crt" -H "Authorization: Bearer $(cat "$WORK/token")" "https://$API:6443$1"; }

start_proxy() { # NODE
  await 240 api "/api/v1/nodes/$1"
  daemon kube-proxy --kubeconfig ../kubeconfig --hostname-override "$1" --proxy-mode nftables \
    --conntrack-max-per-core 0 --oom-score-adj "$(cat /proc/self/oom_score_adj)"
}

write_credentials() {
  openssl req -x509 -newkey rsa:2048 -noenc -days 7 -subj /CN=lab -keyout api.key -out api.crt \
    -addext "subjectAltName=IP:$API,IP:$SERVICES.1,DNS:kubernetes.default.svc" 2>/dev/null
  openssl rand -hex 16 >token
  echo "$(cat token),admin,admin,system:masters" >tokens.csv
  cat >kubeconfig <<EOF
apiVersion: v1
kind: Config
clusters: [{ name: lab, cluster: { server: "https://$API:6443", certificate-authority: $WORK/api.crt } }]
users: [{ name: lab, user: { token: "$(cat token)" } }]
contexts: [{ name: lab, context: { cluster: lab, user: lab } }]
current-context: lab
EOF
  chmod 600 kubeconfig token tokens.csv
}

# The control host runs the control plane and DNS. It also runs the drills' clients, which no drain or power-off may stop.

DNS_TTL=30 # Seconds, as in a cluster installed by kubeadm.

start_control_plane() {
  local n
  ip link add br0 address 02:00:00:00:00:01 type bridge
  ip addr add $API/24 dev br0
  ip link set br0 up
  echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables
  for n in "${NODES[@]}"; do ip route add "$NET.$n.0/24" via "$NET.0.1$n"; done
  ip route add $SERVICES.0/24 dev br0
  echo "nameserver $API" >resolv.conf

  daemon etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
  supervise_api_server &
  await 240 api /readyz
  daemon kube-controller-manager --kubeconfig ../kubeconfig --leader-elect=false --secure-port 0 --root-ca-file ../api.crt \
    --service-account-private-key-file ../api.key --flex-volume-plugin-dir /run/flex
  daemon kube-scheduler --kubeconfig ../kubeconfig --leader-elect=false --secure-port 0
  start_dns
  # Clients on this host reach cluster IPs as pods do. kube-proxy needs a Node object, which it only reads.
  start_proxy node1
}

supervise_api_server() {
  while :; do
    daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $API --advertise-address $API \
      --tls-cert-file ../api.crt --tls-private-key-file ../api.key --token-auth-file ../tokens.csv --authorization-mode RBAC \
      --service-account-key-file ../api.crt --service-account-signing-key-file ../api.key --service-account-issuer https://kubernetes.default.svc \
      --service-cluster-ip-range $SERVICES.0/24 --kubelet-preferred-address-types InternalIP
    echo $! >api.pid
    wait $! || true
    while sleep 0.5 && [ -e api.stopped ]; do :; done
  done
}

stop-api() {
  touch "$WORK/control/api.stopped"
  on control sh -c "kill -9 $(cat "$WORK/control/api.pid")"
}

start-api() {
  rm -f "$WORK/control/api.stopped"
  await 240 on control kubectl get --raw /readyz
}

start_dns() {
  cat >Corefile <<EOF
cluster.local {
  kubernetes cluster.local {
    kubeconfig $WORK/kubeconfig lab
    ttl $DNS_TTL
  }
  cache $DNS_TTL
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
EOF
  daemon coredns -conf Corefile
}

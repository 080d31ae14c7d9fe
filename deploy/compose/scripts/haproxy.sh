# Runs HAProxy with the agent that writes its configuration.
. /scripts/supervise.sh

# The file is in a volume, so only the first start waits for the coordinators.
run_server() {
  until [ -s /data/haproxy/haproxy.cfg ]; do sleep 0.2; done
  # If HAProxy cannot start, the agent must keep running to deliver a corrected file.
  keep_running haproxy -W -db -S /tmp/master.sock -f /data/haproxy/haproxy.cfg
}

before_stop() { :; }

supervise /etc/clusterduck/haproxy-agent.yaml

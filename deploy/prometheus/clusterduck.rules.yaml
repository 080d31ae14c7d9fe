# Alert rules for clusterduck. Load them with `rule_files` in prometheus.yml; see docs/how-to/monitoring.md.
# All coordinators report the same cluster metrics, so the rules aggregate over instances.
groups:
  - name: clusterduck
    rules:
      - alert: ClusterduckNobodyServes
        expr: max by (cluster) (clusterduck_nodes_active) == 0 and sum by (cluster) (max by (cluster, state) (clusterduck_nodes)) > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no nodes in rotation"
          description: "Run `duckctl explain {{ $labels.cluster }}` to see why."
          runbook: docs/troubleshooting.md#clusterducknobodyserves
      - alert: ClusterduckFailover
        expr: max by (cluster, summary) (clusterduck_last_failover_info{kind="failover"}) and on (cluster) time() - max by (cluster) (clusterduck_last_failover_timestamp_seconds{kind="failover"}) < 900
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.summary }}"
          description: "Run `duckctl failovers list {{ $labels.cluster }}` to see the reason and any data loss."
          runbook: docs/troubleshooting.md#clusterduckfailover
      # A loss is measured when the old primary returns, which can be long after the failover.
      - alert: ClusterduckFailoverLostWrites
        expr: max by (cluster) (clusterduck_last_failover_lost_bytes) > 0 unless max by (cluster) (clusterduck_last_failover_lost_bytes) == max by (cluster) (last_over_time(clusterduck_last_failover_lost_bytes[1d] offset 15m))
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} bytes of writes never reached the new primary"
          description: "Run `duckctl failovers show` to find the backup of the former primary's data, if one was made."
          runbook: docs/troubleshooting.md#clusterduckfailoverlostwrites
      - alert: ClusterduckPanic
        expr: max by (cluster) (clusterduck_panic) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }} is in panic mode: unhealthy nodes stay in rotation"
          description: "Too many nodes are failing their health checks. Run `duckctl nodes list {{ $labels.cluster }}`."
          runbook: docs/troubleshooting.md#clusterduckpanic
      - alert: ClusterduckNodesDown
        expr: max by (cluster) (clusterduck_nodes{state="down"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has had nodes down for 10 minutes (now {{ $value }})"
          description: "Run `duckctl explain {{ $labels.cluster }}` to see which nodes are down and why."
          runbook: docs/troubleshooting.md#clusterducknodesdown
      - alert: ClusterduckNoLeader
        expr: max(clusterduck_raft_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No leader is elected: failovers and load balancer updates have stopped"
          description: "Run `duckctl coordinators list` to see which coordinators are unreachable."
          runbook: docs/troubleshooting.md#clusterducknoleader
      - alert: ClusterduckNoMajority
        expr: max((clusterduck_raft_members_answering - clusterduck_raft_members_needed) and clusterduck_raft_is_leader == 1) < 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The coordinators have no quorum: failed nodes cannot be marked down"
          description: "Run `duckctl coordinators list` to see which coordinators are unreachable."
          runbook: docs/troubleshooting.md#clusterducknomajority
      - alert: ClusterduckNoSpareCoordinator
        expr: max((clusterduck_raft_members_answering - clusterduck_raft_members_needed) and clusterduck_raft_is_leader == 1) == 0 and max(clusterduck_raft_members_needed) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "If one more coordinator fails, quorum is lost"
          description: "Run `duckctl coordinators list` to see which coordinators are unreachable."
          runbook: docs/troubleshooting.md#clusterducknosparecoordinator
      - alert: ClusterduckCoordinatorInTrouble
        expr: max by (coordinator, kind) (clusterduck_raft_member_trouble) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Coordinator {{ $labels.coordinator }} cannot write its log: {{ $labels.kind }}"
          description: "Check the disk that holds its `data_dir`, or its connection to etcd."
          runbook: docs/troubleshooting.md#clusterduckcoordinatorintrouble
      - alert: ClusterduckDiskLow
        expr: max by (coordinator) (clusterduck_raft_member_disk_low) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The disk of coordinator {{ $labels.coordinator }} is nearly full"
          description: "Run `duckctl status` to see the directory and the free space."
          runbook: docs/troubleshooting.md#clusterduckdisklow
      - alert: ClusterduckProxyBehind
        expr: min by (balancer, proxy) (clusterduck_proxy_converged) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Proxy {{ $labels.proxy }} of load balancer {{ $labels.balancer }} is out of sync"
          description: "Run `duckctl balancers get {{ $labels.balancer }}` to see the error."
          runbook: docs/troubleshooting.md#clusterduckproxybehind
      - alert: ClusterduckAgentSilent
        expr: min by (agent) (clusterduck_agent_heartbeat_age_seconds) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} has sent no heartbeat for {{ $value | humanizeDuration }}"
          description: "Run `duck-agent status` on its host. The coordinators check its nodes if they can reach them."
          runbook: docs/troubleshooting.md#clusterduckagentsilent
      - alert: ClusterduckTriggerFails
        expr: sum by (cluster, trigger) (increase(clusterduck_trigger_runs_total{outcome="failed"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Trigger {{ $labels.trigger }} of cluster {{ $labels.cluster }} has failed"
          description: "Run `duckctl triggers runs {{ $labels.cluster }}` to see the error."
          runbook: docs/troubleshooting.md#clusterducktriggerfails
      - alert: ClusterduckConfigurationRefused
        expr: min by (instance) (clusterduck_config_last_reload_successful) == 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejected its configuration file and still uses the previous configuration"
          description: "Run `duck-coordinator validate` on that host to see the errors."
          runbook: docs/troubleshooting.md#clusterduckconfigurationrefused
      - alert: ClusterduckCertificateEnds
        expr: min by (instance, certificate) (clusterduck_cert_not_after_timestamp_seconds) - time() < 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate ({{ $labels.certificate }}) of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Run `duckctl tls renew`, copy the new files to the host, and run `duck-coordinator reload`."
          runbook: docs/troubleshooting.md#clusterduckcertificateends

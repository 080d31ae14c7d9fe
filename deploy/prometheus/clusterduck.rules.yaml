# What is worth somebody's attention. Load it with `rule_files` in prometheus.yml; docs/how-to/monitoring.md says how.
# Every coordinator tells the same of the clusters, so each rule takes them together.
groups:
  - name: clusterduck
    rules:
      - alert: ClusterduckNobodyServes
        expr: max by (cluster) (clusterduck_nodes_active) == 0 and sum by (cluster) (max by (cluster, state) (clusterduck_nodes)) > 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no node in rotation"
          description: "`duckctl explain {{ $labels.cluster }}` says why."
      - alert: ClusterduckFailover
        expr: max by (cluster, summary) (clusterduck_last_failover_info{kind="failover"}) and on (cluster) time() - max by (cluster) (clusterduck_last_failover_timestamp_seconds{kind="failover"}) < 900
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.summary }}"
          description: "`duckctl failovers list {{ $labels.cluster }}` shows the reason and any data loss."
      # A loss is measured when the old primary returns, which can be long after the failover.
      - alert: ClusterduckFailoverLostWrites
        expr: max by (cluster) (clusterduck_last_failover_lost_bytes) > 0 unless max by (cluster) (clusterduck_last_failover_lost_bytes) == max by (cluster) (last_over_time(clusterduck_last_failover_lost_bytes[1d] offset 15m))
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} bytes of writes never reached the new primary"
          description: "`duckctl failovers show` names the backup of the old primary's dataset, if one was made."
      - alert: ClusterduckPanic
        expr: max by (cluster) (clusterduck_panic) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Most nodes of cluster {{ $labels.cluster }} are bad, so all that may live get traffic"
          description: "`duckctl status` names them."
      - alert: ClusterduckNodesDown
        expr: max by (cluster) (clusterduck_nodes{state="down"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} nodes of cluster {{ $labels.cluster }} have been down for ten minutes"
          description: "`duckctl nodes list {{ $labels.cluster }}` names them, `duckctl explain` says why."
      - alert: ClusterduckNoLeader
        expr: max(clusterduck_raft_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No coordinator leads: proxies keep what they have, and nothing new is decided"
          description: "`duckctl coordinators list` says who is missing."
      - alert: ClusterduckNoMajority
        expr: max((clusterduck_raft_members_answering - clusterduck_raft_members_needed) and clusterduck_raft_is_leader == 1) < 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No majority of coordinators is left to call a node down"
          description: "`duckctl coordinators list` says who is missing."
      - alert: ClusterduckNoSpareCoordinator
        expr: max((clusterduck_raft_members_answering - clusterduck_raft_members_needed) and clusterduck_raft_is_leader == 1) == 0 and max(clusterduck_raft_members_needed) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "If one more coordinator goes, nothing is decided any more"
          description: "`duckctl coordinators list` says who is missing."
      - alert: ClusterduckCoordinatorInTrouble
        expr: max by (coordinator, kind) (clusterduck_raft_member_trouble) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Coordinator {{ $labels.coordinator }} cannot write its log: {{ $labels.kind }}"
          description: "Look at the disk below its `data_dir`, or at its etcd."
      - alert: ClusterduckProxyBehind
        expr: min by (balancer, proxy) (clusterduck_proxy_converged) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.proxy }} does not run what balancer {{ $labels.balancer }} should"
          description: "`duckctl balancers get {{ $labels.balancer }}` says why."
      - alert: ClusterduckAgentSilent
        expr: min by (agent) (clusterduck_agent_heartbeat_age_seconds) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} has been silent for {{ $value | humanizeDuration }}"
          description: "Its nodes are judged by others meanwhile. `duckctl agents list` says since when."
      - alert: ClusterduckTriggerFails
        expr: sum by (cluster, trigger) (increase(clusterduck_trigger_runs_total{outcome="failed"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Trigger {{ $labels.trigger }} of cluster {{ $labels.cluster }} has failed"
          description: "`duckctl triggers runs {{ $labels.cluster }}` shows its output."
      - alert: ClusterduckConfigurationRefused
        expr: min by (instance) (clusterduck_config_last_reload_successful) == 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} goes on with its old configuration: the file has mistakes"
          description: "`duck-coordinator validate` names them."
      - alert: ClusterduckCertificateEnds
        expr: min by (instance, certificate) (clusterduck_cert_not_after_timestamp_seconds) - time() < 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ({{ $labels.certificate }}) ends in {{ $value | humanizeDuration }}"
          description: "`duckctl tls issue` makes another one; `reload` has it taken."

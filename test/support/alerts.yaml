# Unit tests of the Prometheus alerting rules, for `promtool test rules`.
rule_files: [../../deploy/prometheus/clusterduck.rules.yaml]
evaluation_interval: 15s
tests:
  - name: all is well, and two coordinators tell of it
    interval: 15s
    input_series:
      - { series: 'clusterduck_nodes_active{cluster="web", instance="c1"}', values: 2x60 }
      - { series: 'clusterduck_nodes_active{cluster="web", instance="c2"}', values: 2x60 }
      - { series: 'clusterduck_nodes{cluster="web", state="healthy", instance="c1"}', values: 2x60 }
      - { series: 'clusterduck_nodes{cluster="web", state="down", instance="c1"}', values: 0x60 }
      - { series: 'clusterduck_raft_has_leader{instance="c1"}', values: 1x60 }
      - { series: 'clusterduck_raft_has_leader{instance="c2"}', values: 0x60 }
      - { series: 'clusterduck_raft_is_leader{instance="c1"}', values: 1x60 }
      - { series: 'clusterduck_raft_members_answering{instance="c1"}', values: 3x60 }
      - { series: 'clusterduck_raft_members_answering{instance="c2"}', values: 2x60 }
      - { series: 'clusterduck_raft_members_needed{instance="c1"}', values: 2x60 }
      - { series: 'clusterduck_raft_members_needed{instance="c2"}', values: 2x60 }
      - {
          series: 'clusterduck_proxy_converged{balancer="edge", proxy="a1", instance="c1"}',
          values: 1x4 0x3 1x50,
        }
      - { series: 'clusterduck_agent_heartbeat_age_seconds{agent="a1", instance="c1"}', values: 1x60 }
      # An empty cluster does not raise the alert.
      - { series: 'clusterduck_nodes_active{cluster="new", instance="c1"}', values: 0x60 }
      - { series: 'clusterduck_nodes{cluster="new", state="healthy", instance="c1"}', values: 0x60 }
    alert_rule_test:
      - { eval_time: 10m, alertname: ClusterduckNobodyServes }
      - { eval_time: 10m, alertname: ClusterduckNodesDown }
      - { eval_time: 10m, alertname: ClusterduckNoLeader }
      - { eval_time: 10m, alertname: ClusterduckNoMajority }
      - { eval_time: 10m, alertname: ClusterduckNoSpareCoordinator }
      - { eval_time: 2m, alertname: ClusterduckProxyBehind }
      - { eval_time: 10m, alertname: ClusterduckAgentSilent }
  - name: the Kubernetes API server is unavailable
    interval: 15s
    input_series:
      - { series: 'clusterduck_kubernetes_problems{level="error", instance="c1"}', values: 0x24 1x36 }
      - { series: 'clusterduck_kubernetes_problems{level="warning", instance="c1"}', values: 3x60 }
    alert_rule_test:
      - { eval_time: 4m, alertname: ClusterduckKubernetesPrimaryMisrouted }
      - eval_time: 10m
        alertname: ClusterduckKubernetesPrimaryMisrouted
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "A Kubernetes Service may not route to the Redis primary"
              description: "Run `duckctl status` to see the cause."
              runbook: docs/troubleshooting.md#clusterduckkubernetesprimarymisrouted
      - { eval_time: 4m, alertname: ClusterduckKubernetesUpdatesFail }
      - eval_time: 10m
        alertname: ClusterduckKubernetesUpdatesFail
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The leader cannot read or update a Kubernetes object"
              description: "Run `duckctl status` to see the cause."
              runbook: docs/troubleshooting.md#clusterduckkubernetesupdatesfail
  - name: a cluster has lost its nodes
    interval: 15s
    input_series:
      - { series: 'clusterduck_nodes_active{cluster="web", instance="c1"}', values: 2x3 0x60 }
      - { series: 'clusterduck_nodes{cluster="web", state="healthy", instance="c1"}', values: 2x3 0x60 }
      - { series: 'clusterduck_nodes{cluster="web", state="down", instance="c1"}', values: 0x3 2x60 }
      - { series: 'clusterduck_nodes{cluster="web", state="down", instance="c2"}', values: 0x3 2x60 }
    alert_rule_test:
      - eval_time: 90s
        alertname: ClusterduckNobodyServes
        exp_alerts:
          - exp_labels: { severity: critical, cluster: web }
            exp_annotations:
              summary: "Cluster web has no nodes in rotation"
              description: "Run `duckctl explain web` to see why."
              runbook: docs/troubleshooting.md#clusterducknobodyserves
      - { eval_time: 5m, alertname: ClusterduckNodesDown }
      - eval_time: 12m
        alertname: ClusterduckNodesDown
        exp_alerts:
          - exp_labels: { severity: warning, cluster: web }
            exp_annotations:
              summary: "Cluster web has had nodes down for 10 minutes (now 2)"
              description: "Run `duckctl explain web` to see which nodes are down and why."
              runbook: docs/troubleshooting.md#clusterducknodesdown
  - name: a failover alerts for 15 minutes, and so does a loss that is measured later
    interval: 1m
    input_series:
      - {
          series: 'clusterduck_last_failover_info{cluster="cache", kind="failover", summary="cache: failed over", instance="c1"}',
          values: 1x60,
        }
      - {
          series: 'clusterduck_last_failover_info{cluster="cache", kind="failover", summary="cache: failed over", instance="c2"}',
          values: 1x60,
        }
      - {
          series: 'clusterduck_last_failover_timestamp_seconds{cluster="cache", kind="failover", instance="c1"}',
          values: 0x60,
        }
      - {
          series: 'clusterduck_last_failover_lost_bytes{cluster="cache", kind="failover", instance="c1"}',
          values: _x30 53x30,
        }
      - {
          series: 'clusterduck_last_failover_info{cluster="jobs", kind="switchover", summary="jobs: switched over"}',
          values: 1x60,
        }
      - {
          series: 'clusterduck_last_failover_timestamp_seconds{cluster="jobs", kind="switchover"}',
          values: 0x60,
        }
      - { series: 'clusterduck_last_failover_lost_bytes{cluster="jobs", kind="switchover"}', values: 0x60 }
    alert_rule_test:
      - eval_time: 1m
        alertname: ClusterduckFailover
        exp_alerts:
          - exp_labels: { severity: warning, cluster: cache, summary: "cache: failed over" }
            exp_annotations:
              summary: "cache: failed over"
              description: "Run `duckctl failovers list cache` to see the reason and any data loss."
              runbook: docs/troubleshooting.md#clusterduckfailover
      - { eval_time: 16m, alertname: ClusterduckFailover }
      - { eval_time: 1m, alertname: ClusterduckFailoverLostWrites }
      - eval_time: 31m
        alertname: ClusterduckFailoverLostWrites
        exp_alerts:
          - exp_labels: { severity: critical, cluster: cache }
            exp_annotations:
              summary: "cache: 53 bytes of writes never reached the new primary"
              description: "Run `duckctl failovers show` to find the backup of the former primary's data, if one was made."
              runbook: docs/troubleshooting.md#clusterduckfailoverlostwrites
      - { eval_time: 50m, alertname: ClusterduckFailoverLostWrites }
  - name: coordinators go, one after the other
    interval: 15s
    input_series:
      - { series: 'clusterduck_raft_has_leader{instance="c1"}', values: 1x40 0x20 }
      - { series: 'clusterduck_raft_is_leader{instance="c1"}', values: 1x40 0x20 }
      - { series: 'clusterduck_raft_members_answering{instance="c1"}', values: 3x3 2x37 1x20 }
      - { series: 'clusterduck_raft_members_needed{instance="c1"}', values: 2x60 }
    alert_rule_test:
      - eval_time: 9m
        alertname: ClusterduckNoSpareCoordinator
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "If one more coordinator fails, quorum is lost"
              description: "Run `duckctl coordinators list` to see which coordinators are unreachable."
              runbook: docs/troubleshooting.md#clusterducknosparecoordinator
      - eval_time: 13m
        alertname: ClusterduckNoLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No leader is elected: failovers and load balancer updates have stopped"
              description: "Run `duckctl coordinators list` to see which coordinators are unreachable."
              runbook: docs/troubleshooting.md#clusterducknoleader
  - name: with the state in etcd the last coordinator still leads
    interval: 15s
    input_series:
      - { series: 'clusterduck_raft_is_leader{instance="c1"}', values: 1x20 }
      - { series: 'clusterduck_raft_members_answering{instance="c1"}', values: 3x3 1x17 }
      - { series: 'clusterduck_raft_members_needed{instance="c1"}', values: 2x20 }
    alert_rule_test:
      - eval_time: 3m
        alertname: ClusterduckNoMajority
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "The coordinators have no quorum: failed nodes cannot be marked down"
              description: "Run `duckctl coordinators list` to see which coordinators are unreachable."
              runbook: docs/troubleshooting.md#clusterducknomajority
  - name: what people forget
    interval: 1m
    input_series:
      - {
          series: 'clusterduck_cert_not_after_timestamp_seconds{certificate="own", instance="c1"}',
          values: 259200x60,
        }
      - { series: 'clusterduck_cert_auto_renewal{certificate="own", instance="c1"}', values: 0x60 }
      - {
          series: 'clusterduck_cert_not_after_timestamp_seconds{certificate="own", instance="c2"}',
          values: 3600x60,
        }
      - { series: 'clusterduck_cert_auto_renewal{certificate="own", instance="c2"}', values: 1x60 }
      - { series: 'clusterduck_config_last_reload_successful{instance="c1"}', values: 0x60 }
      - {
          series: 'clusterduck_trigger_runs_total{cluster="web", trigger="note", outcome="failed", instance="c1"}',
          values: 0 0 1x60,
        }
      - { series: 'clusterduck_agent_heartbeat_age_seconds{agent="a1", instance="c1"}', values: 0+60x60 }
      - { series: 'clusterduck_proxy_converged{balancer="edge", proxy="a1", instance="c1"}', values: 0x60 }
      - { series: 'clusterduck_panic{cluster="web", instance="c1"}', values: 1x60 }
      - { series: 'clusterduck_raft_member_trouble{coordinator="c2", kind="disk-full"}', values: 1x60 }
      - { series: 'clusterduck_raft_member_disk_low{coordinator="c3"}', values: 1x60 }
    alert_rule_test:
      - eval_time: 0m
        alertname: ClusterduckCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, certificate: own, instance: c1 }
            exp_annotations:
              summary: "The certificate (own) of c1 expires in 3d 0h 0m 0s"
              description: "Run `duckctl tls renew`, copy the new files to the host, and run `duck-coordinator reload`."
              runbook: docs/troubleshooting.md#clusterduckcertificateends
      - eval_time: 1m
        alertname: ClusterduckConfigurationRefused
        exp_alerts:
          - exp_labels: { severity: warning, instance: c1 }
            exp_annotations:
              summary: "c1 rejected its configuration file and still uses the previous configuration"
              description: "Run `duck-coordinator validate` on that host to see the errors."
              runbook: docs/troubleshooting.md#clusterduckconfigurationrefused
      - eval_time: 5m
        alertname: ClusterduckTriggerFails
        exp_alerts:
          - exp_labels: { severity: warning, cluster: web, trigger: note }
            exp_annotations:
              summary: "Trigger note of cluster web has failed"
              description: "Run `duckctl triggers runs web` to see the error."
              runbook: docs/troubleshooting.md#clusterducktriggerfails
      - eval_time: 5m
        alertname: ClusterduckAgentSilent
        exp_alerts:
          - exp_labels: { severity: warning, agent: a1 }
            exp_annotations:
              summary: "Agent a1 has sent no heartbeat for 5m 0s"
              description: "Run `duck-agent status` on its host. The coordinators check its nodes if they can reach them."
              runbook: docs/troubleshooting.md#clusterduckagentsilent
      - eval_time: 5m
        alertname: ClusterduckProxyBehind
        exp_alerts:
          - exp_labels: { severity: critical, balancer: edge, proxy: a1 }
            exp_annotations:
              summary: "Proxy a1 of load balancer edge is out of sync"
              description: "Run `duckctl balancers get edge` to see the error."
              runbook: docs/troubleshooting.md#clusterduckproxybehind
      - eval_time: 5m
        alertname: ClusterduckPanic
        exp_alerts:
          - exp_labels: { severity: critical, cluster: web }
            exp_annotations:
              summary: "Cluster web is in panic mode: unhealthy nodes stay in rotation"
              description: "Too many nodes are failing their health checks. Run `duckctl nodes list web`."
              runbook: docs/troubleshooting.md#clusterduckpanic
      - eval_time: 5m
        alertname: ClusterduckDiskLow
        exp_alerts:
          - exp_labels: { severity: warning, coordinator: c3 }
            exp_annotations:
              summary: "The disk of coordinator c3 is nearly full"
              description: "Run `duckctl status` to see the directory and the free space."
              runbook: docs/troubleshooting.md#clusterduckdisklow
      - eval_time: 5m
        alertname: ClusterduckCoordinatorInTrouble
        exp_alerts:
          - exp_labels: { severity: warning, coordinator: c2, kind: disk-full }
            exp_annotations:
              summary: "Coordinator c2 cannot write its log: disk-full"
              description: "Check the disk that holds its `data_dir`, or its connection to etcd."
              runbook: docs/troubleshooting.md#clusterduckcoordinatorintrouble
  - name: nothing was ever scraped
    interval: 1m
    input_series:
      - { series: 'up{job="other", instance="x"}', values: 0x9 }
    promql_expr_test:
      - expr: group without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="ClusterduckAllCoordinatorsDown"}', value: 1 }
  - name: a healthy installation hides no other one
    interval: 1m
    input_series:
      - { series: 'clusterduck_raft_has_leader{job="good", instance="c1"}', values: 1x20 }
      - { series: 'up{job="unrelated", instance="x"}', values: 0x20 }
      - { series: 'up{job="clusterduck", instance="c1"}', values: 0x20 }
      - { series: 'clusterduck_raft_has_leader{job="vanished", instance="c1"}', values: 1x2 stale _x7 1x9 }
      - { series: 'clusterduck_raft_has_leader{job="good", instance="c4", installation="lab"}', values: 0x20 }
    promql_expr_test:
      - expr: group without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="ClusterduckAllCoordinatorsDown", job="clusterduck"}', value: 1 }
          - { labels: '{alertname="ClusterduckAllCoordinatorsDown", job="vanished"}', value: 1 }
          - { labels: '{alertname="ClusterduckNoLeader", job="good", installation="lab"}', value: 1 }
      - expr: group without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="ClusterduckAllCoordinatorsDown", job="clusterduck"}', value: 1 }
          - { labels: '{alertname="ClusterduckNoLeader", job="good", installation="lab"}', value: 1 }
  - name: one coordinator is down, has left discovery, or was removed
    interval: 1m
    input_series:
      - { series: 'clusterduck_raft_has_leader{job="down", instance="c1"}', values: 1x20 }
      - { series: 'clusterduck_raft_has_leader{job="down", instance="c2"}', values: 1x2 stale }
      - { series: 'clusterduck_raft_members{job="down", instance="c1", role="voter"}', values: 2x20 }
      - { series: 'clusterduck_raft_has_leader{job="left", instance="c1"}', values: 1x20 }
      - { series: 'clusterduck_raft_has_leader{job="left", instance="c2"}', values: 1x2 stale }
      - { series: 'clusterduck_raft_members{job="left", instance="c1", role="voter"}', values: 2x20 }
      - { series: 'clusterduck_raft_has_leader{job="removed", instance="c1"}', values: 1x20 }
      - { series: 'clusterduck_raft_has_leader{job="removed", instance="c2"}', values: 1x2 stale }
      - { series: 'clusterduck_raft_members{job="removed", instance="c1", role="voter"}', values: 2x2 1x17 }
      - { series: 'up{job="down", instance="c2"}', values: 1x2 0x17 }
    promql_expr_test:
      - expr: group without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
      - expr: group without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="ClusterduckCoordinatorDown", job="down", instance="c2"}', value: 1 }
          - { labels: '{alertname="ClusterduckCoordinatorDown", job="left"}', value: 1 }
  - name: the first failure of a trigger alerts
    interval: 1m
    input_series:
      - { series: 'clusterduck_raft_has_leader{job="a", instance="c1"}', values: 1x40 }
      - {
          series: 'clusterduck_trigger_runs_total{job="a", instance="c1", outcome="failed"}',
          values: _x20 1x20,
        }
    promql_expr_test:
      - expr: group without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 21m
        exp_samples:
          - { labels: '{alertname="ClusterduckTriggerFails", job="a"}', value: 1 }
      - expr: group without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 39m

# Tests of the alerting rules that span days, and so need a longer evaluation interval.
rule_files: [../../deploy/prometheus/clusterduck.rules.yaml]
evaluation_interval: 30m
tests:
  - name: an alert lasts while its targets are down, and ends a day after they are removed
    interval: 30m
    input_series:
      - { series: 'clusterduck_raft_has_leader{job="a", instance="c1"}', values: 1x99 }
      - { series: 'clusterduck_raft_has_leader{job="a", instance="c2"}', values: 1 stale }
      - { series: 'up{job="a", instance="c2"}', values: 1 0x98 }
      - { series: 'clusterduck_raft_has_leader{job="b", instance="c1"}', values: 1 stale }
      - { series: 'up{job="b", instance="c1"}', values: 1 0x98 }
      - { series: 'clusterduck_raft_has_leader{job="retired", instance="c1"}', values: 1 stale }
    promql_expr_test:
      - expr: group without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 2d
        exp_samples:
          - { labels: '{alertname="ClusterduckAllCoordinatorsDown", job="b"}', value: 1 }
          - { labels: '{alertname="ClusterduckCoordinatorDown", job="a", instance="c2"}', value: 1 }

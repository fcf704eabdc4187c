# Tests of the alerts whose conditions combine series: promtool test rules alerts-test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 5m
tests:
  - name: a new cluster, without a backup or a safe point, raises no alert
    interval: 5m
    input_series:
      - { series: isotherm_meta_is_leader, values: 1x700 }
      - { series: isotherm_meta_last_backup_timestamp_seconds, values: 0x700 }
      - { series: isotherm_meta_safe_point_timestamp_seconds, values: 0x700 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 55h, exp_samples: [] }

  - name: an old backup and an old safe point raise alerts
    interval: 5m
    input_series:
      - { series: isotherm_meta_is_leader, values: 1x700 }
      - { series: isotherm_meta_last_backup_timestamp_seconds, values: 1x700 }
      - { series: isotherm_meta_safe_point_timestamp_seconds, values: 1x700 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 25h, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 55h
        exp_samples:
          - { labels: '{alertname="IsothermBackupTooOld"}', value: 1 }
          - { labels: '{alertname="IsothermHistoryNotRemoved"}', value: 1 }

  - name: refusals of one kind are enough, and so is the absence of all members of the meta service
    interval: 1m
    input_series:
      - { series: 'isotherm_writes_refused_total{instance="n1",reason="queue"}', values: 0+6000x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="IsothermMetaWithoutLeader"}', value: 1 }
          - { labels: '{alertname="IsothermRequestsRefused"}', value: 1 }

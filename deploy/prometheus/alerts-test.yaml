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
      - { series: isotherm_meta_token_expiry_timestamp_seconds, values: 0x700 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 55h, exp_samples: [] }

  - name: a token is announced two weeks ahead, and a full disk one week ahead
    interval: 5m
    input_series:
      - { series: 'isotherm_meta_token_expiry_timestamp_seconds{cluster="soon",instance="m1"}', values: 1000000x12 }
      - { series: 'isotherm_meta_token_expiry_timestamp_seconds{cluster="soon",instance="m2"}', values: 0x12 }
      - { series: 'isotherm_meta_token_expiry_timestamp_seconds{cluster="later"}', values: 1300000x12 }
      - { series: 'isotherm_disk_free_bytes{cluster="soon"}', values: 60000000000x12 }
      - { series: 'isotherm_disk_growth_bytes_per_second{cluster="soon"}', values: 100000x12 }
      - { series: 'isotherm_disk_free_bytes{cluster="later"}', values: 70000000000x12 }
      - { series: 'isotherm_disk_growth_bytes_per_second{cluster="later"}', values: 100000x12 }
      - { series: 'isotherm_disk_free_bytes{cluster="never"}', values: 60000000000x12 }
      - { series: 'isotherm_disk_growth_bytes_per_second{cluster="never"}', values: 0x12 }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertname=~"IsothermTokenExpires|IsothermDiskFillsUp",alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - { labels: '{alertname="IsothermTokenExpires",cluster="soon"}', value: 1 }
          - { labels: '{alertname="IsothermDiskFillsUp",cluster="soon"}', value: 1 }

  - name: a critical zone raises an alert, unless that passes
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_zones_critical_for_ranges{cluster="ranges"}', values: 1x60 }
      - { series: 'isotherm_meta_zones_critical_for_members{cluster="ranges"}', values: 0x60 }
      - { series: 'isotherm_meta_zones_critical_for_ranges{cluster="members"}', values: 0x60 }
      - { series: 'isotherm_meta_zones_critical_for_members{cluster="members"}', values: 2x60 }
      - { series: 'isotherm_meta_zones_critical_for_ranges{cluster="passing"}', values: 0x29 1x15 0x14 }
      - { series: 'isotherm_meta_zones_critical_for_members{cluster="passing"}', values: 0x60 }
      - { series: 'isotherm_meta_zones_critical_for_ranges{cluster="none"}', values: 0x60 }
      - { series: 'isotherm_meta_zones_critical_for_members{cluster="none"}', values: 0x60 }
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="IsothermZoneLossNotSurvived",alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - { labels: '{cluster="ranges"}', value: 1 }
          - { labels: '{cluster="members"}', value: 1 }

  - name: an impaired process raises an alert, also across a change of the leader, unless that passes
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_impaired_processes{cluster="lasting",instance="m1"}', values: 2x7 0x7 }
      - { series: 'isotherm_meta_impaired_processes{cluster="lasting",instance="m2"}', values: 0x7 2x7 }
      - { series: 'isotherm_meta_impaired_processes{cluster="passing"}', values: 0x7 1x3 0x3 }
      - { series: 'isotherm_meta_impaired_processes{cluster="none"}', values: 0x15 }
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="IsothermProcessImpaired",alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{cluster="lasting"}', value: 1 }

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

  - name: a follower that stops raises an alert, and one that runs or a single backup does not
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_is_leader{cluster="runs"}', values: 1x60 }
      - { series: 'isotherm_meta_last_backup_timestamp_seconds{cluster="runs"}', values: 1+60x60 }
      - { series: 'isotherm_meta_is_leader{cluster="stops"}', values: 1x60 }
      - { series: 'isotherm_meta_last_backup_timestamp_seconds{cluster="stops"}', values: 1+60x20 1201x39 }
      - { series: 'isotherm_meta_is_leader{cluster="nightly"}', values: 1x60 }
      - { series: 'isotherm_meta_last_backup_timestamp_seconds{cluster="nightly"}', values: 1x60 }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - { labels: '{alertname="IsothermBackupLags",cluster="stops"}', value: 1 }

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

  - name: the leader of one cluster does not hide that others have no leader, no member or no process
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_is_leader{cluster="good",job="meta"}', values: 1x30 }
      - { series: 'isotherm_build_info{cluster="good",job="node"}', values: 1x30 }
      - { series: 'isotherm_meta_is_leader{namespace="no-leader"}', values: 0x30 }
      - { series: 'isotherm_build_info{cluster="no-member"}', values: 1x30 }
      - { series: 'isotherm_build_info{cluster="no-process"}', values: 1 stale }
      - { series: 'up{cluster="no-process"}', values: 1 0x30 }
      - { series: 'isotherm_build_info{cluster="removed"}', values: 1 stale }
      - { series: 'up{cluster="removed"}', values: 1 stale }
      - { series: 'up{cluster="other-program"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="IsothermMetaWithoutLeader",namespace="no-leader"}', value: 1 }
          - { labels: '{alertname="IsothermMetaWithoutLeader",cluster="no-member"}', value: 1 }
          - { labels: '{alertname="IsothermMetaWithoutLeader",cluster="no-process"}', value: 1 }

  - name: the backups and the safe point of one cluster do not hide the old ones of another
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_is_leader{cluster="a"}', values: 1x3300 }
      - { series: 'isotherm_meta_last_backup_timestamp_seconds{cluster="a"}', values: 1+60x3300 }
      - { series: 'isotherm_meta_safe_point_timestamp_seconds{cluster="a"}', values: 1+60x3300 }
      - { series: 'isotherm_meta_is_leader{cluster="b"}', values: 1x3300 }
      - { series: 'isotherm_meta_last_backup_timestamp_seconds{cluster="b"}', values: 1x3300 }
      - { series: 'isotherm_meta_safe_point_timestamp_seconds{cluster="b"}', values: 1x3300 }
    promql_expr_test:
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 55h
        exp_samples:
          - { labels: '{alertname="IsothermBackupTooOld",cluster="b"}', value: 1 }
          - { labels: '{alertname="IsothermHistoryNotRemoved",cluster="b"}', value: 1 }

  - name: alerts name their cluster, and instances of the same name are not added up
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_is_leader{cluster="a"}', values: 1x30 }
      - { series: 'isotherm_meta_unavailable_ranges{cluster="a"}', values: 2x30 }
      - { series: 'isotherm_writes_refused_total{cluster="a",instance="n1"}', values: 0+360x30 }
      - { series: 'isotherm_writes_refused_total{cluster="b",instance="n1"}', values: 0+360x30 }
    promql_expr_test:
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="IsothermRangesUnavailable",cluster="a"}', value: 1 }

  - name: the zeros of members that do not lead raise no alert, also if an older leader lacks the gauges
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_is_leader{cluster="new",instance="m1"}', values: 1x60 }
      - { series: 'isotherm_meta_tolerated_node_failures{cluster="new",instance="m1"}', values: 1x60 }
      - { series: 'isotherm_meta_tolerated_member_failures{cluster="new",instance="m1"}', values: 1x60 }
      - { series: 'isotherm_meta_is_leader{cluster="new",instance="m2"}', values: 0x60 }
      - { series: 'isotherm_meta_tolerated_node_failures{cluster="new",instance="m2"}', values: 0x60 }
      - { series: 'isotherm_meta_tolerated_member_failures{cluster="new",instance="m2"}', values: 0x60 }
      - { series: 'isotherm_meta_is_leader{cluster="mixed",instance="m1"}', values: 1x60 }
      - { series: 'isotherm_meta_is_leader{cluster="mixed",instance="m2"}', values: 0x60 }
      - { series: 'isotherm_meta_tolerated_node_failures{cluster="mixed",instance="m2"}', values: 0x60 }
      - { series: 'isotherm_meta_tolerated_member_failures{cluster="mixed",instance="m2"}', values: 0x60 }
    promql_expr_test:
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: []

  - name: one dead member of the meta service raises alerts
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_is_leader', values: 1x60 }
      - { series: 'isotherm_meta_members_not_voting', values: 1x60 }
      - { series: 'isotherm_meta_tolerated_member_failures', values: 0x60 }
      - { series: 'isotherm_meta_problems', values: 1x60 }
    promql_expr_test:
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="IsothermMetaMemberNotVoting"}', value: 1 }
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="IsothermMetaMemberNotVoting"}', value: 1 }
          - { labels: '{alertname="IsothermNoMemberFailureTolerated"}', value: 1 }
          - { labels: '{alertname="IsothermUnhealthy"}', value: 1 }

  - name: replicas that stay behind raise alerts, also across a change of the leader
    interval: 1m
    input_series:
      - { series: 'isotherm_meta_is_leader{instance="m1"}', values: 1x20 0x40 }
      - { series: 'isotherm_meta_catching_up_replicas{instance="m1"}', values: 1x20 0x40 }
      - { series: 'isotherm_meta_tolerated_node_failures{instance="m1"}', values: 0x60 }
      - { series: 'isotherm_meta_is_leader{instance="m2"}', values: 0x20 1x40 }
      - { series: 'isotherm_meta_catching_up_replicas{instance="m2"}', values: 0x20 1x40 }
      - { series: 'isotherm_meta_tolerated_node_failures{instance="m2"}', values: 0x60 }
    promql_expr_test:
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []
      - expr: count by (alertname, cluster, namespace) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="IsothermReplicasCatchingUp"}', value: 1 }
          - { labels: '{alertname="IsothermNoNodeFailureTolerated"}', value: 1 }

  - name: the first dropped events of a kind raise an alert, which ends
    interval: 1m
    input_series:
      - { series: isotherm_meta_is_leader, values: 1x50 }
      - { series: 'isotherm_audit_dropped_total{event="data"}', values: _x18 7x32 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="IsothermAuditEventsDropped"}', value: 1 }
      - { expr: ALERTS, eval_time: 40m, exp_samples: [] }

  - name: an old intent raises one alert, also when another node leads its range
    interval: 1m
    input_series:
      - { series: isotherm_meta_is_leader, values: 1x30 }
      - { series: 'isotherm_transaction_oldest_intent_seconds{instance="n1"}', values: 2x12 60x4 0x12 }
      - { series: 'isotherm_transaction_oldest_intent_seconds{instance="n2"}', values: 0x17 300x12 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 10m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="IsothermTransactionBlocksKeys"}', value: 1 }

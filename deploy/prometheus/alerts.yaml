# Written by scripts/monitoring.py. docs/book/operating/troubleshooting.md explains each alert.
groups:
  - name: isotherm
    rules:
      - alert: IsothermRangesUnavailable
        expr: max by (cluster, namespace) (isotherm_meta_unavailable_ranges) > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} ranges cannot be written or read"
          runbook: docs/book/operating/troubleshooting.md#isothermrangesunavailable
      - alert: IsothermRangesUnderReplicated
        expr: max by (cluster, namespace) (isotherm_meta_under_replicated_ranges) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} ranges have lost a replica"
          runbook: docs/book/operating/troubleshooting.md#isothermrangesunderreplicated
      - alert: IsothermNodeDown
        expr: max by (cluster, namespace) (isotherm_meta_down_nodes) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} nodes send no heartbeats"
          runbook: docs/book/operating/troubleshooting.md#isothermnodedown
      - alert: IsothermProcessImpaired
        expr: max by (cluster, namespace) (isotherm_meta_impaired_processes) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} processes are slow or partly cut off; isotherm health names them"
          runbook: docs/book/operating/troubleshooting.md#isothermprocessimpaired
      - alert: IsothermMetaWithoutLeader
        expr: (group by (cluster, namespace) (isotherm_meta_is_leader or isotherm_build_info or (up and on (cluster, namespace, job, instance) last_over_time(isotherm_build_info[1d]))) unless group by (cluster, namespace) (isotherm_meta_is_leader == 1)) or on () absent(isotherm_meta_is_leader)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "no member of the meta service leads"
          runbook: docs/book/operating/troubleshooting.md#isothermmetawithoutleader
      - alert: IsothermMetaMemberNotVoting
        expr: max by (cluster, namespace) (isotherm_meta_members_not_voting) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} members of the meta service do not vote"
          runbook: docs/book/operating/troubleshooting.md#isothermmetamembernotvoting
      - alert: IsothermReplicasCatchingUp
        expr: max by (cluster, namespace) (isotherm_meta_catching_up_replicas) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} replicas need a snapshot or are far behind"
          runbook: docs/book/operating/troubleshooting.md#isothermreplicascatchingup
      - alert: IsothermNoNodeFailureTolerated
        expr: min by (cluster, namespace) (isotherm_meta_tolerated_node_failures and isotherm_meta_is_leader == 1) < 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "the failure of one node can make ranges unavailable"
          runbook: docs/book/operating/troubleshooting.md#isothermnonodefailuretolerated
      - alert: IsothermNoMemberFailureTolerated
        expr: min by (cluster, namespace) (isotherm_meta_tolerated_member_failures and isotherm_meta_is_leader == 1) < 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "the failure of one member of the meta service can stop all writes"
          runbook: docs/book/operating/troubleshooting.md#isothermnomemberfailuretolerated
      - alert: IsothermZoneLossNotSurvived
        expr: max by (cluster, namespace) (isotherm_meta_zones_critical_for_ranges + isotherm_meta_zones_critical_for_members) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "the loss of one zone would cost a quorum; isotherm status names it"
          runbook: docs/book/operating/troubleshooting.md#isothermzonelossnotsurvived
      - alert: IsothermUnhealthy
        expr: max by (cluster, namespace) (isotherm_meta_problems) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "isotherm status lists {{ $value }} problems"
          runbook: docs/book/operating/troubleshooting.md#isothermunhealthy
      - alert: IsothermSlowTimestamps
        expr: histogram_quantile(0.99, sum by (cluster, namespace, instance, le) (rate(isotherm_timestamp_wait_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "timestamps take {{ $value }} s"
          runbook: docs/book/operating/troubleshooting.md#isothermslowtimestamps
      - alert: IsothermSlowDisk
        expr: histogram_quantile(0.99, sum by (cluster, namespace, instance, le) (rate(isotherm_log_sync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a sync of the log takes {{ $value }} s"
          runbook: docs/book/operating/troubleshooting.md#isothermslowdisk
      - alert: IsothermDiskStalled
        expr: max by (cluster, namespace, instance) (isotherm_disk_stalled) > 0
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: "a write to the disk hangs"
          runbook: docs/book/operating/troubleshooting.md#isothermdiskstalled
      - alert: IsothermDiskNearlyFull
        expr: min by (cluster, namespace, instance) (isotherm_disk_free_bytes) < 3e9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "only {{ $value | humanize1024 }}B are free"
          runbook: docs/book/operating/troubleshooting.md#isothermdisknearlyfull
      - alert: IsothermDiskFillsUp
        expr: min by (cluster, namespace, instance) (isotherm_disk_free_bytes / isotherm_disk_growth_bytes_per_second) < 7 * 86400
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "the disk is full in {{ $value | humanizeDuration }} at its present growth"
          runbook: docs/book/operating/troubleshooting.md#isothermdiskfillsup
      - alert: IsothermDiskFailing
        expr: max by (cluster, namespace, instance) (isotherm_damaged_files) >= 3
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} files were damaged within a day"
          runbook: docs/book/operating/troubleshooting.md#isothermdiskfailing
      - alert: IsothermTokenExpires
        expr: min by (cluster, namespace) (isotherm_meta_token_expiry_timestamp_seconds > 0) - time() < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "a token expires in {{ $value | humanizeDuration }}: isotherm status names it"
          runbook: docs/book/operating/troubleshooting.md#isothermtokenexpires
      - alert: IsothermCertificateExpires
        expr: min by (cluster, namespace, instance) (isotherm_certificate_expiry_timestamp_seconds - time()) < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the certificate expires in {{ $value | humanizeDuration }}"
          runbook: docs/book/operating/troubleshooting.md#isothermcertificateexpires
      - alert: IsothermReplicaDamaged
        expr: increase(isotherm_replicas_damaged_total[1h]) + increase(isotherm_replicas_lost_total[1h]) > 0
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "a replica cannot be read, or lost log entries"
          runbook: docs/book/operating/troubleshooting.md#isothermreplicadamaged
      - alert: IsothermNodeOverloaded
        expr: avg_over_time(isotherm_overloaded[2m]) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "more requests arrive than the node finishes: isotherm status says from whom"
          runbook: docs/book/operating/troubleshooting.md#isothermnodeoverloaded
      - alert: IsothermRequestsRefused
        expr: sum by (cluster, namespace, instance) (rate(isotherm_requests_refused_total[5m])) > 10 or sum by (cluster, namespace, instance) (rate(isotherm_writes_refused_total[5m])) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} requests per second are refused"
          runbook: docs/book/operating/troubleshooting.md#isothermrequestsrefused
      - alert: IsothermTransactionBlocksKeys
        expr: max by (cluster, namespace) (isotherm_transaction_oldest_intent_seconds) > 5
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "a transaction has blocked a key for {{ $value | humanizeDuration }}"
          runbook: docs/book/operating/troubleshooting.md#isothermtransactionblockskeys
      - alert: IsothermConsensusRestarts
        expr: increase(isotherm_replica_rebuilds_total[15m]) > 3
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "consensus instances fail repeatedly"
          runbook: docs/book/operating/troubleshooting.md#isothermconsensusrestarts
      - alert: IsothermHistoryNotRemoved
        expr: time() - max by (cluster, namespace) (isotherm_meta_safe_point_timestamp_seconds > 0) > 172800
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "no history was removed for two days"
          runbook: docs/book/operating/troubleshooting.md#isothermhistorynotremoved
      - alert: IsothermHandshakesFailed
        expr: sum by (cluster, namespace, instance) (rate(isotherm_handshakes_failed_total[5m])) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} connections per second without a valid certificate"
          runbook: docs/book/operating/troubleshooting.md#isothermhandshakesfailed
      - alert: IsothermBackupTooOld
        expr: time() - max by (cluster, namespace) (isotherm_meta_last_backup_timestamp_seconds > 0) > 26 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the last backup is {{ $value | humanizeDuration }} old"
          runbook: docs/book/operating/troubleshooting.md#isothermbackuptooold
      - alert: IsothermBackupLags
        expr: time() - max by (cluster, namespace) (isotherm_meta_last_backup_timestamp_seconds > 0) > 300 and max by (cluster, namespace) (max_over_time(changes(isotherm_meta_last_backup_timestamp_seconds[15m])[26h:5m])) >= 8
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "the continuous backup is {{ $value | humanizeDuration }} behind"
          runbook: docs/book/operating/troubleshooting.md#isothermbackuplags
      - alert: IsothermAuditEventsDropped
        expr: sum by (cluster, namespace, instance) (increase(isotherm_audit_dropped_total[10m])) > 0 or sum by (cluster, namespace, instance) (isotherm_audit_dropped_total unless isotherm_audit_dropped_total offset 10m) > 0
        for: 0s
        labels:
          severity: warning
        annotations:
          summary: "events are missing in the audit log"
          runbook: docs/book/operating/troubleshooting.md#isothermauditeventsdropped
      - alert: IsothermIndexMismatch
        expr: increase(isotherm_index_mismatches_total[1h]) > 0
        for: 0s
        labels:
          severity: critical
        annotations:
          summary: "an index differed from a scan of its rows"
          runbook: docs/book/operating/troubleshooting.md#isothermindexmismatch

#!/usr/bin/env python3
"""Writes the dashboard for Grafana and the alerts for Prometheus in deploy/ from the tables below.

With --check it only fails if a file is not up to date.
"""

import json
import re
import sys
from pathlib import Path

RATE = "[$__rate_interval]"
WIDTH, HEIGHT = 8, 8
# Labels of scrape targets that tell clusters apart. Not `job`: nodes and members often are in different ones.
CLUSTER_LABELS = ["cluster", "namespace"]
CLUSTER = ", ".join(CLUSTER_LABELS)


def quantile(metric, share=0.99):
    return f"histogram_quantile({share}, sum by (instance, le) (rate({metric}_bucket{RATE})))"


def rate(metric, by="instance"):
    return f"sum by ({by}) (rate({metric}{RATE}))"


def of_leader(metric):
    """A gauge of the meta leader, without the 0 that the other members report."""
    return f"min by ({CLUSTER}) ({metric} and isotherm_meta_is_leader == 1)"


def only_isotherm(expression):
    """Leaves out other programs that report a metric of the same name."""
    return f"{expression} and on ({CLUSTER}, job, instance) isotherm_build_info"


def in_selected_clusters(expression):
    """Limits every metric to the clusters that the variables of the dashboard select."""
    selector = ", ".join(f'{label}=~"${label}"' for label in CLUSTER_LABELS)
    return re.sub(r"\b(isotherm|process)_\w+", rf"\g<0>{{{selector}}}", expression)


# Row, and its panels: title, unit of Grafana, and for each line its expression and legend.
ROWS = [
    ("Problems", [
        ("Ranges without a quorum, and under-replicated ones", "short", [
            ("max(isotherm_meta_unavailable_ranges)", "unavailable"),
            ("max(isotherm_meta_under_replicated_ranges)", "under-replicated"),
        ]),
        ("Nodes that are down", "short", [("max(isotherm_meta_down_nodes)", "down")]),
        ("Disks that do not respond", "short", [("isotherm_disk_stalled", "{{instance}}")]),
        ("Failures that the cluster survives now", "short", [
            (of_leader("isotherm_meta_tolerated_node_failures"), "nodes {{cluster}} {{namespace}}"),
            (of_leader("isotherm_meta_tolerated_member_failures"), "meta members {{cluster}} {{namespace}}"),
        ]),
        ("Replicas that catch up, and members that do not vote", "short", [
            ("max(isotherm_meta_catching_up_replicas)", "replicas"),
            ("max(isotherm_meta_members_not_voting)", "meta members"),
        ]),
        ("Problems that status lists", "short", [("max(isotherm_meta_problems)", "problems")]),
    ]),
    ("Load", [
        ("Log entries", "ops", [(rate("isotherm_log_appends_total"), "{{instance}}")]),
        ("CPU", "short", [(only_isotherm(f"rate(process_cpu_seconds_total{RATE})"), "{{instance}}")]),
        ("Memory", "bytes", [(only_isotherm("process_resident_memory_bytes"), "{{instance}}")]),
        ("Requests refused", "ops", [
            (rate("isotherm_requests_refused_total", "reason"), "requests: {{reason}}"),
            (rate("isotherm_writes_refused_total", "reason"), "writes: {{reason}}"),
        ]),
        ("Rows read by aggregates", "ops", [(rate("isotherm_scanned_rows_total"), "{{instance}}")]),
        ("Actions of the scheduler", "ops", [(rate("isotherm_scheduler_decisions_total", "rule"), "{{rule}}")]),
    ]),
    ("Latency, 99th percentile", [
        ("Sync of the log", "s", [(quantile("isotherm_log_sync_seconds"), "{{instance}}")]),
        ("Timestamps", "s", [(quantile("isotherm_timestamp_wait_seconds"), "{{instance}}")]),
        ("Flush of the data", "s", [(quantile("isotherm_data_flush_seconds"), "{{instance}}")]),
    ]),
    ("Transactions", [
        ("Age of the oldest undecided intent", "s", [("isotherm_transaction_oldest_intent_seconds", "{{instance}}")]),
        ("Requests that wait for a transaction", "short", [("isotherm_transaction_waiting_requests", "{{instance}}")]),
        ("Intents", "short", [("isotherm_transaction_intents", "{{instance}}")]),
    ]),
    ("Data", [
        ("Free disk space", "bytes", [("isotherm_disk_free_bytes", "{{instance}}")]),
        ("Replicas, and those that sleep", "short", [
            ("isotherm_replicas", "{{instance}}"),
            ("isotherm_replicas_asleep", "{{instance}} asleep"),
        ]),
        ("Leaders", "short", [("isotherm_leaders", "{{instance}}")]),
    ]),
]

# Name, severity, how long the condition has to hold, summary, and condition.
ALERTS = [
    ("RangesUnavailable", "critical", "30s", "{{ $value }} ranges cannot be written or read",
     f"max by ({CLUSTER}) (isotherm_meta_unavailable_ranges) > 0"),
    ("RangesUnderReplicated", "warning", "15m", "{{ $value }} ranges have lost a replica",
     f"max by ({CLUSTER}) (isotherm_meta_under_replicated_ranges) > 0"),
    ("NodeDown", "warning", "2m", "{{ $value }} nodes send no heartbeats",
     f"max by ({CLUSTER}) (isotherm_meta_down_nodes) > 0"),
    ("ProcessImpaired", "warning", "5m", "{{ $value }} processes are slow or partly cut off; isotherm health names them",
     f"max by ({CLUSTER}) (isotherm_meta_impaired_processes) > 0"),
    ("MetaWithoutLeader", "critical", "30s", "no member of the meta service leads",
     # `up` still names a cluster of which no process responds.
     f"(group by ({CLUSTER}) (isotherm_meta_is_leader or isotherm_build_info"
     f" or (up and on ({CLUSTER}, job, instance) last_over_time(isotherm_build_info[1d])))"
     f" unless group by ({CLUSTER}) (isotherm_meta_is_leader == 1))"
     " or on () absent(isotherm_meta_is_leader)"),
    ("MetaMemberNotVoting", "warning", "2m", "{{ $value }} members of the meta service do not vote",
     f"max by ({CLUSTER}) (isotherm_meta_members_not_voting) > 0"),
    ("ReplicasCatchingUp", "warning", "30m", "{{ $value }} replicas need a snapshot or are far behind",
     f"max by ({CLUSTER}) (isotherm_meta_catching_up_replicas) > 0"),
    ("NoNodeFailureTolerated", "warning", "30m", "the failure of one node can make ranges unavailable",
     of_leader("isotherm_meta_tolerated_node_failures") + " < 1"),
    ("NoMemberFailureTolerated", "warning", "30m", "the failure of one member of the meta service can stop all writes",
     of_leader("isotherm_meta_tolerated_member_failures") + " < 1"),
    ("ZoneLossNotSurvived", "warning", "30m", "the loss of one zone would cost a quorum; isotherm status names it",
     f"max by ({CLUSTER}) (isotherm_meta_zones_critical_for_ranges + isotherm_meta_zones_critical_for_members) > 0"),
    ("Unhealthy", "warning", "30m", "isotherm status lists {{ $value }} problems",
     f"max by ({CLUSTER}) (isotherm_meta_problems) > 0"),
    ("SlowTimestamps", "warning", "5m", "timestamps take {{ $value }} s",
     f"histogram_quantile(0.99, sum by ({CLUSTER}, instance, le) (rate(isotherm_timestamp_wait_seconds_bucket[5m]))) > 0.1"),
    ("SlowDisk", "warning", "5m", "a sync of the log takes {{ $value }} s",
     f"histogram_quantile(0.99, sum by ({CLUSTER}, instance, le) (rate(isotherm_log_sync_seconds_bucket[5m]))) > 0.1"),
    ("DiskStalled", "critical", "10s", "a write to the disk hangs",
     f"max by ({CLUSTER}, instance) (isotherm_disk_stalled) > 0"),
    ("DiskNearlyFull", "warning", "5m", "only {{ $value | humanize1024 }}B are free",
     f"min by ({CLUSTER}, instance) (isotherm_disk_free_bytes) < 3e9"),
    ("DiskFillsUp", "warning", "30m", "the disk is full in {{ $value | humanizeDuration }} at its present growth",
     f"min by ({CLUSTER}, instance) (isotherm_disk_free_bytes / isotherm_disk_growth_bytes_per_second) < 7 * 86400"),
    ("DiskFailing", "warning", "0s", "{{ $value }} files were damaged within a day",
     f"max by ({CLUSTER}, instance) (isotherm_damaged_files) >= 3"),
    ("TokenExpires", "warning", "10m", "a token expires in {{ $value | humanizeDuration }}: isotherm status names it",
     f"min by ({CLUSTER}) (isotherm_meta_token_expiry_timestamp_seconds > 0) - time() < 14 * 86400"),
    ("CertificateExpires", "warning", "10m", "the certificate expires in {{ $value | humanizeDuration }}",
     f"min by ({CLUSTER}, instance) (isotherm_certificate_expiry_timestamp_seconds - time()) < 14 * 86400"),
    ("ReplicaDamaged", "warning", "0s", "a replica cannot be read, or lost log entries",
     "increase(isotherm_replicas_damaged_total[1h]) + increase(isotherm_replicas_lost_total[1h]) > 0"),
    ("NodeOverloaded", "warning", "5m", "more requests arrive than the node finishes: isotherm status says from whom",
     "avg_over_time(isotherm_overloaded[2m]) > 0.5"),
    ("RequestsRefused", "warning", "5m", "{{ $value }} requests per second are refused",
     f"sum by ({CLUSTER}, instance) (rate(isotherm_requests_refused_total[5m])) > 10"
     f" or sum by ({CLUSTER}, instance) (rate(isotherm_writes_refused_total[5m])) > 10"),
    ("TransactionBlocksKeys", "critical", "1m", "a transaction has blocked a key for {{ $value | humanizeDuration }}",
     f"max by ({CLUSTER}) (isotherm_transaction_oldest_intent_seconds) > 5"),
    ("ConsensusRestarts", "warning", "0s", "consensus instances fail repeatedly",
     "increase(isotherm_replica_rebuilds_total[15m]) > 3"),
    ("HistoryNotRemoved", "warning", "1h", "no history was removed for two days",
     f"time() - max by ({CLUSTER}) (isotherm_meta_safe_point_timestamp_seconds > 0) > 172800"),
    ("HandshakesFailed", "warning", "5m", "{{ $value }} connections per second without a valid certificate",
     f"sum by ({CLUSTER}, instance) (rate(isotherm_handshakes_failed_total[5m])) > 1"),
    ("BackupTooOld", "warning", "10m", "the last backup is {{ $value | humanizeDuration }} old",
     f"time() - max by ({CLUSTER}) (isotherm_meta_last_backup_timestamp_seconds > 0) > 26 * 3600"),
    ("BackupLags", "warning", "2m", "the continuous backup is {{ $value | humanizeDuration }} behind",
     f"time() - max by ({CLUSTER}) (isotherm_meta_last_backup_timestamp_seconds > 0) > 300"
     # Only a follower advances the time so often. After 26 hours the alert above takes over.
     f" and max by ({CLUSTER}) (max_over_time(changes(isotherm_meta_last_backup_timestamp_seconds[15m])[26h:5m])) >= 8"),
    ("AuditEventsDropped", "warning", "0s", "events are missing in the audit log",
     f"sum by ({CLUSTER}, instance) (increase(isotherm_audit_dropped_total[10m])) > 0"
     # `increase` misses the first value of a series.
     f" or sum by ({CLUSTER}, instance) (isotherm_audit_dropped_total unless isotherm_audit_dropped_total offset 10m) > 0"),
    ("IndexMismatch", "critical", "0s", "an index differed from a scan of its rows",
     "increase(isotherm_index_mismatches_total[1h]) > 0"),
]


def alerts():
    text = "# Written by scripts/monitoring.py. docs/book/operating/troubleshooting.md explains each alert.\n"
    text += "groups:\n  - name: isotherm\n    rules:\n"
    for name, severity, duration, summary, condition in ALERTS:
        text += f"""\
      - alert: Isotherm{name}
        expr: {condition}
        for: {duration}
        labels:
          severity: {severity}
        annotations:
          summary: "{summary}"
          runbook: docs/book/operating/troubleshooting.md#isotherm{name.lower()}
"""
    return text


def dashboard():
    panels, y = [], 0
    source = {"type": "prometheus", "uid": "${source}"}
    for row, charts in ROWS:
        panels.append({"type": "row", "title": row, "gridPos": {"x": 0, "y": y, "w": 24, "h": 1}})
        y += 1
        for number, (title, unit, lines) in enumerate(charts):
            place = {"x": number % 3 * WIDTH, "y": y + number // 3 * HEIGHT, "w": WIDTH, "h": HEIGHT}
            panels.append({
                "type": "timeseries",
                "title": title,
                "datasource": source,
                "gridPos": place,
                "fieldConfig": {"defaults": {"unit": unit, "min": 0}, "overrides": []},
                "targets": [
                    {"refId": chr(65 + line), "expr": in_selected_clusters(expression), "legendFormat": legend}
                    for line, (expression, legend) in enumerate(lines)
                ],
            })
        y += (len(charts) + 2) // 3 * HEIGHT
    for number, panel in enumerate(panels, 1):
        panel["id"] = number
    variable = {"name": "source", "label": "Data source", "type": "datasource", "query": "prometheus"}
    filters = [
        {
            "name": label,
            "label": label.capitalize(),
            "type": "query",
            "datasource": source,
            "query": f"label_values(isotherm_build_info, {label})",
            "refresh": 2,
            "includeAll": True,
            # Also matches targets without this label.
            "allValue": ".*",
            "current": {"text": "All", "value": "$__all"},
        }
        for label in CLUSTER_LABELS
    ]
    return {
        "title": "Isotherm",
        "uid": "isotherm",
        "schemaVersion": 39,
        "refresh": "10s",
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": [variable, *filters]},
        "panels": panels,
    }


for file, text in [
    (Path("deploy/grafana/isotherm.json"), json.dumps(dashboard(), indent=2) + "\n"),
    (Path("deploy/prometheus/alerts.yaml"), alerts()),
]:
    if "--check" not in sys.argv:
        file.write_text(text)
    elif file.read_text() != text:
        sys.exit(f"{file} is not up to date: run scripts/monitoring.py")

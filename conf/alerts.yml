# Alerting rules for Prometheus. Name this file under `rule_files`, and let Prometheus read the metrics of every node.
groups:
  - name: nacre
    rules:
      - alert: NacreServiceOutage
        expr: max by (job, namespace_id, group, service_name) (nacre_service_outage) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.namespace_id }}/{{ $labels.group }}/{{ $labels.service_name }} has no usable instance."
      - alert: NacreStoreFails
        expr: nacre_store_healthy == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't write to its disk, and refuses changes."
      - alert: NacreDiskNearlyFull
        expr: nacre_disk_too_full == 1 or nacre_disk_needed_bytes / nacre_disk_capacity_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is getting too small for its data."
      - alert: NacreQuotaNearlyUsed
        expr: sum without (kind) (nacre_configuration_bytes{kind="current"}) / nacre_configuration_quota_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The configurations on {{ $labels.instance }} take more than 80 % of their quota."
      - alert: NacreConfigurationsInDoubt
        expr: nacre_configuration_doubt == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} may have lost configurations when its store was damaged."
      - alert: NacreBackupFails
        expr: nacre_backup_healthy == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The backup of {{ $labels.instance }} has failed or is overdue."
      - alert: NacreNoLeader
        expr: nacre_raft_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader, so configurations and persistent instances can't be changed."
      - alert: NacreJournalFails
        expr: nacre_journal_healthy == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} can't write its journal."
      - alert: NacreNotificationsFail
        expr: min_over_time(nacre_notifications_waiting[15m]) > 0 and on (job, instance) increase(nacre_notifications_total{result="failed"}[15m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The notifications of {{ $labels.instance }} don't reach their receiver."

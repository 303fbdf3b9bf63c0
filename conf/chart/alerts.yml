# Alerting rules for Prometheus. Name this file under `rule_files`, and let Prometheus read the metrics of every node.
# Rules keep the label `namespace` of Kubernetes, by which the Prometheus Operator routes alerts.
groups:
  - name: nacre
    rules:
      # A node is any target of the job `nacre`, or one that has had the metrics of nacre within a week.
      - alert: NacreNodeDown
        expr: up{job="nacre"} == 0 or (up == 0 and on (job, instance) last_over_time(nacre_build_info[7d]))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} doesn't answer, so its other alerts say nothing."
      # Service discovery drops a dead target, and its `up` with it.
      - alert: NacreAbsent
        expr: absent(nacre_build_info) unless on () up{job="nacre"}
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus gets the metrics of no node."
      - alert: NacreMemberMissing
        expr: max by (job, namespace) (sum without (state) (nacre_cluster_members{state!="UP"})) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Members of {{ $labels.job }} that don't answer another one: {{ $value }}."
      # While all nodes are down, nobody knows better, so an outage stays.
      - alert: NacreServiceOutage
        expr: >
          max by (job, namespace, namespace_id, group, service_name) (
            nacre_service_outage
            or (ALERTS{alertname="NacreServiceOutage"} and on (job) max by (job) (up) == 0)
          ) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.namespace_id }}/{{ $labels.group }}/{{ $labels.service_name }} has no usable instance."
      - alert: NacreServiceDegraded
        expr: max by (job, namespace, namespace_id, group, service_name) (nacre_service_unstable + nacre_service_reduced) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.namespace_id }}/{{ $labels.group }}/{{ $labels.service_name }} keeps failing, or has too few instances."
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

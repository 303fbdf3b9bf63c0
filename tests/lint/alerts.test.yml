# Tests conf/alerts.yml with `promtool test rules`. Each alert is silent after 8 minutes, and fires after 25.
rule_files: [../../conf/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'nacre_service_outage{job="j",namespace="shop",instance="a",namespace_id="dev",group="G",service_name="orders"}', values: "0x9 1x20" }
      - { series: 'nacre_service_outage{job="j",namespace="shop",instance="b",namespace_id="dev",group="G",service_name="orders"}', values: "0x9 1x20" }
    alert_rule_test:
      - { alertname: NacreServiceOutage, eval_time: 8m }
      - alertname: NacreServiceOutage
        eval_time: 25m
        exp_alerts:
          - exp_labels: { job: j, namespace: shop, namespace_id: dev, group: G, service_name: orders, severity: critical }
            exp_annotations: { summary: "dev/G/orders has no usable instance." }
  - interval: 1m
    input_series:
      - { series: 'nacre_store_healthy{instance="a"}', values: "1 0 1x7 0x20" }
    alert_rule_test:
      - { alertname: NacreStoreFails, eval_time: 8m }
      - alertname: NacreStoreFails
        eval_time: 25m
        exp_alerts:
          - exp_labels: { instance: a, severity: critical }
            exp_annotations: { summary: "a can't write to its disk, and refuses changes." }
  - interval: 1m
    input_series:
      - { series: 'nacre_disk_too_full{instance="a"}', values: "0x30" }
      - { series: 'nacre_disk_needed_bytes{instance="a"}', values: "70x9 90x20" }
      - { series: 'nacre_disk_capacity_bytes{instance="a"}', values: "100x30" }
    alert_rule_test:
      - { alertname: NacreDiskNearlyFull, eval_time: 8m }
      - alertname: NacreDiskNearlyFull
        eval_time: 25m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations: { summary: "The disk of a is getting too small for its data." }
  - interval: 1m
    input_series:
      - { series: 'nacre_configuration_bytes{instance="a",kind="current"}', values: "10x9 90x20" }
      - { series: 'nacre_configuration_bytes{instance="a",kind="history"}', values: "90x9 10x20" }
      - { series: 'nacre_configuration_quota_bytes{instance="a"}', values: "100x30" }
    alert_rule_test:
      - { alertname: NacreQuotaNearlyUsed, eval_time: 8m }
      - alertname: NacreQuotaNearlyUsed
        eval_time: 25m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations: { summary: "The configurations on a take more than 80 % of their quota." }
  - interval: 1m
    input_series:
      - { series: 'nacre_configuration_doubt{instance="a"}', values: "0x9 1x20" }
    alert_rule_test:
      - { alertname: NacreConfigurationsInDoubt, eval_time: 8m }
      - alertname: NacreConfigurationsInDoubt
        eval_time: 25m
        exp_alerts:
          - exp_labels: { instance: a, severity: critical }
            exp_annotations: { summary: "a may have lost configurations when its store was damaged." }
  - interval: 1m
    input_series:
      - { series: 'nacre_backup_healthy{instance="a"}', values: "1x7 0 1 0x20" }
    alert_rule_test:
      - { alertname: NacreBackupFails, eval_time: 8m }
      - alertname: NacreBackupFails
        eval_time: 25m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations: { summary: "The backup of a has failed or is overdue." }
  - interval: 1m
    input_series:
      - { series: 'nacre_raft_has_leader{instance="a"}', values: "1x7 0 1 0x20" }
    alert_rule_test:
      - { alertname: NacreNoLeader, eval_time: 8m }
      - alertname: NacreNoLeader
        eval_time: 25m
        exp_alerts:
          - exp_labels: { instance: a, severity: critical }
            exp_annotations: { summary: "a has no leader, so configurations and persistent instances can't be changed." }
  - interval: 1m
    input_series:
      - { series: 'nacre_journal_healthy{instance="a"}', values: "1x9 0x20" }
    alert_rule_test:
      - { alertname: NacreJournalFails, eval_time: 8m }
      - alertname: NacreJournalFails
        eval_time: 25m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations: { summary: "a can't write its journal." }
  - interval: 1m
    input_series:
      - { series: 'nacre_notifications_waiting{instance="a"}', values: "0 1x30" }
      - { series: 'nacre_notifications_total{instance="a",result="failed"}', values: "0+1x30" }
    alert_rule_test:
      - { alertname: NacreNotificationsFail, eval_time: 8m }
      - alertname: NacreNotificationsFail
        eval_time: 25m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations: { summary: "The notifications of a don't reach their receiver." }
  - interval: 1m
    input_series:
      - { series: 'up{job="j",instance="a"}', values: "1x9 0x20" }
      - { series: 'up{job="another",instance="b"}', values: "0x30" }
      - { series: 'nacre_build_info{job="j",instance="a"}', values: "1x9 stale" }
      - { series: 'nacre_service_outage{job="j",instance="a",namespace_id="dev",group="G",service_name="orders"}', values: "1x9 stale" }
    alert_rule_test:
      - { alertname: NacreNodeDown, eval_time: 8m }
      - { alertname: NacreAbsent, eval_time: 8m }
      - alertname: NacreNodeDown
        eval_time: 25m
        exp_alerts:
          - exp_labels: { job: j, instance: a, severity: critical }
            exp_annotations: { summary: "a doesn't answer, so its other alerts say nothing." }
      - alertname: NacreAbsent
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "Prometheus gets the metrics of no node." }
      - alertname: NacreServiceOutage
        eval_time: 25m
        exp_alerts:
          - exp_labels: { job: j, namespace_id: dev, group: G, service_name: orders, severity: critical }
            exp_annotations: { summary: "dev/G/orders has no usable instance." }
  - interval: 1m
    input_series:
      - { series: 'nacre_cluster_members{job="j",namespace="shop",instance="a",state="UP"}', values: "3x6 2 2 3 2x20" }
      - { series: 'nacre_cluster_members{job="j",namespace="shop",instance="a",state="DOWN"}', values: "0x6 1 1 0 1x20" }
    alert_rule_test:
      - { alertname: NacreMemberMissing, eval_time: 8m }
      - alertname: NacreMemberMissing
        eval_time: 25m
        exp_alerts:
          - exp_labels: { job: j, namespace: shop, severity: warning }
            exp_annotations: { summary: "Members of j that don't answer another one: 1." }
  - interval: 1m
    input_series:
      - { series: 'nacre_service_unstable{namespace="shop",namespace_id="dev",group="G",service_name="orders"}', values: "0x30" }
      - { series: 'nacre_service_reduced{namespace="shop",namespace_id="dev",group="G",service_name="orders"}', values: "0x9 1x20" }
    alert_rule_test:
      - { alertname: NacreServiceDegraded, eval_time: 8m }
      - alertname: NacreServiceDegraded
        eval_time: 25m
        exp_alerts:
          - exp_labels: { namespace: shop, namespace_id: dev, group: G, service_name: orders, severity: warning }
            exp_annotations: { summary: "dev/G/orders keeps failing, or has too few instances." }

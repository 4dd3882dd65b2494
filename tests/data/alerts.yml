# Tests of docs/monitoring/alerts.yml for `promtool test rules`: three members, of which two are lost.
rule_files: [../../docs/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: up{job="quorate", instance="infra0"}
        values: 1x60
      - series: up{job="quorate", instance="infra1"}
        values: 1x10 0x50
      - series: up{job="quorate", instance="infra2"}
        values: 1x30 0x30
      - series: up{job="other", instance="infra1"}
        values: 0x60
      - series: etcd_server_has_leader{job="quorate", instance="infra0"}
        values: 1x30 0x30
      - series: etcd_server_proposals_applied_total{job="quorate", instance="infra0"}
        values: 0+2000x60
      - series: etcd_server_proposals_applied_total{job="quorate", instance="infra1"}
        values: 0+2000x10 20000x50
      - series: quorate_snapshots_total{job="quorate", instance="infra0", outcome="failed"}
        values: _x20 1x90
    alert_rule_test:
      - {alertname: QuorateMemberDown, eval_time: 10m}
      - alertname: QuorateMemberDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: infra1}
            exp_annotations:
              summary: "Member infra1 of quorate does not answer."
              description: "The cluster works while most of its members do. Read the log of this one: the last line says why it ended."
      - {alertname: QuorateQuorumLost, eval_time: 30m}
      - alertname: QuorateQuorumLost
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "Only 1 members of quorate answer. It takes no writes."
              description: "Start the members that are down. If their data is lost for good, see docs/membership.md: Recover from a lost quorum."
      - {alertname: QuorateNoLeader, eval_time: 30m}
      - alertname: QuorateNoLeader
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate, instance: infra0}
            exp_annotations:
              summary: "Member infra0 of quorate knows no leader. It takes no writes."
              description: "Either most members are down, or this one cannot reach them: quorate ctl status."
      - {alertname: QuorateMemberBehind, eval_time: 10m}
      - alertname: QuorateMemberBehind
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: infra1}
            exp_annotations:
              summary: "Member infra1 of quorate lacks 60k entries of the log."
              description: "Its reads are old. Its disk or its network is slower than that of the others: quorate ctl status."
      - {alertname: QuorateSnapshotsFail, eval_time: 15m}
      - {alertname: QuorateSnapshotsFail, eval_time: 100m}
      - alertname: QuorateSnapshotsFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: infra0, outcome: failed}
            exp_annotations:
              summary: "Member infra0 of quorate cannot save snapshots."
              description: "Its log grows until one is saved. The log of the process has the error of the disk."
  # In Kubernetes, targets differ in more labels than `instance`.
  - interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a", pod="a"}', values: 1x60}
      - {series: 'up{job="quorate", instance="b", pod="b"}', values: 1x60}
      - {series: 'up{job="quorate", instance="c", pod="c"}', values: 0x60}
      - {series: 'etcd_server_proposals_applied_total{job="quorate", instance="a", pod="a"}', values: 20000x60}
      - {series: 'etcd_server_proposals_applied_total{job="quorate", instance="b", pod="b"}', values: 0x60}
    alert_rule_test:
      - {alertname: QuorateQuorumLost, eval_time: 30m}
      - alertname: QuorateMemberBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: b, pod: b}
            exp_annotations:
              summary: "Member b of quorate lacks 20k entries of the log."
              description: "Its reads are old. Its disk or its network is slower than that of the others: quorate ctl status."
  # The store of a fills up. b has no quota.
  - interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="a"}', values: 0+20x50}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="b"}', values: 0+20x50}
      - {series: 'etcd_server_quota_backend_bytes{job="quorate", instance="a"}', values: 1000x50}
      - {series: 'etcd_server_quota_backend_bytes{job="quorate", instance="b"}', values: 0x50}
      - {series: 'quorate_alarm_nospace{job="quorate", instance="a"}', values: 0x49 1}
      - {series: 'quorate_alarm_nospace{job="quorate", instance="b"}', values: 0x49 1}
    alert_rule_test:
      - {alertname: QuorateStoreFilling, eval_time: 40m}
      - alertname: QuorateStoreFilling
        eval_time: 48m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: a}
            exp_annotations:
              summary: "Member a of quorate uses 96% of its quota."
              description: "At the quota, it refuses writes. Compact the history (-auto-compaction-retention), delete keys, or raise -quota-backend-bytes."
      - {alertname: QuorateStoreFull, eval_time: 48m}
      - alertname: QuorateStoreFull
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "quorate has raised the alarm NOSPACE. It refuses writes."
              description: "Delete keys and compact the history, or raise -quota-backend-bytes or the memory. The log names the limit and the largest prefixes."

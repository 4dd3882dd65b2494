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
              summary: "Member infra1 of quorate does not respond."
              description: "The cluster works while a majority is up. The last line of this member's log says why it exited."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/member-down.md"
      - {alertname: QuorateQuorumLost, eval_time: 30m}
      - alertname: QuorateQuorumLost
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "Only 1 members of quorate respond. The cluster accepts no writes."
              description: "Start the members that are down. If their data is permanently lost, follow the runbook."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/lost-quorum.md"
      - {alertname: QuorateNoLeader, eval_time: 30m}
      - alertname: QuorateNoLeader
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate, instance: infra0}
            exp_annotations:
              summary: "Member infra0 of quorate has no leader. It accepts no writes."
              description: "A majority is down, or this member cannot reach it. Run quorate status."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/no-leader.md"
      - {alertname: QuorateMemberBehind, eval_time: 10m}
      - alertname: QuorateMemberBehind
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: infra1}
            exp_annotations:
              summary: "Member infra1 of quorate is 60k log entries behind."
              description: "Its serializable reads are stale. Its disk or network is slower than the others'. Run quorate status."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/member-behind.md"
      - {alertname: QuorateSnapshotsFail, eval_time: 15m}
      - {alertname: QuorateSnapshotsFail, eval_time: 100m}
      - alertname: QuorateSnapshotsFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: infra0, outcome: failed}
            exp_annotations:
              summary: "Member infra0 of quorate cannot save snapshots."
              description: "Its log grows until one is saved. The log of the process has the error of the disk."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/disk-full.md"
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
              summary: "Member b of quorate is 20k log entries behind."
              description: "Its serializable reads are stale. Its disk or network is slower than the others'. Run quorate status."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/member-behind.md"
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
              description: "At the quota, it refuses writes. Compact the history (-auto-compaction-retention), delete keys, or raise the nearest limit: -quota-backend-bytes, the memory or the disk."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/store-full.md"
      - {alertname: QuorateStoreFull, eval_time: 48m}
      - alertname: QuorateStoreFull
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "quorate has raised the NOSPACE alarm. It refuses writes."
              description: "Delete keys and compact the history, or raise -quota-backend-bytes or the memory. The log names the limit and the largest prefixes."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/store-full.md"
  # The remaining cases have pod labels too. Each compares all firing alerts, so the others stay quiet.
  # The store of a fills up, and is compacted.
  - interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="a", pod="a"}', values: 0+20x50 100x10}
      - {series: 'etcd_server_quota_backend_bytes{job="quorate", instance="a", pod="a"}', values: 1000x60}
      - {series: 'quorate_alarm_nospace{job="quorate", instance="a", pod="a"}', values: 0x49 1 0x10}
      - {series: 'quorate_alarm_nospace{job="quorate", instance="b", pod="b"}', values: 0x49 1 0x10}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, pod) (ALERTS{alertstate="firing"})', eval_time: 44m}
      - expr: *firing
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="QuorateStoreFilling", pod="a"}', value: 1}
          - {labels: '{alertname="QuorateStoreFull"}', value: 1}
      - {expr: *firing, eval_time: 52m}
  # Two members report one mismatch, which is then resolved.
  - interval: 1m
    input_series:
      - {series: 'quorate_hash_mismatch{job="quorate", instance="a", pod="a"}', values: 0x9 1x10 0x10}
      - {series: 'quorate_hash_mismatch{job="quorate", instance="b", pod="b"}', values: 0x9 1x10 0x10}
      - {series: 'quorate_hash_mismatch{job="quorate", instance="c", pod="c"}', values: 0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="QuorateHashMismatch"}', value: 1}
      - {expr: *firing, eval_time: 25m}
  # Beside etcd, the hash of a matches until hour 4, and that of b always does. c has no etcd peers.
  - interval: 5m
    input_series:
      - {series: 'quorate_migration_remaining_members{job="quorate", instance="a", pod="a"}', values: 2x120}
      - {series: 'quorate_hash_check_timestamp_seconds{job="quorate", instance="a", pod="a"}', values: 0+300x48 14400x71}
      - {series: 'quorate_migration_remaining_members{job="quorate", instance="b", pod="b"}', values: 2x120}
      - {series: 'quorate_hash_check_timestamp_seconds{job="quorate", instance="b", pod="b"}', values: 0+300x120}
      - {series: 'quorate_migration_remaining_members{job="quorate", instance="c", pod="c"}', values: 0x120}
      - {series: 'quorate_hash_check_timestamp_seconds{job="quorate", instance="c", pod="c"}', values: 0x120}
    promql_expr_test:
      - {expr: *firing, eval_time: 7h}
      - expr: *firing
        eval_time: 8h
        exp_samples:
          - {labels: '{alertname="QuorateMigrationUnconfirmed", pod="a"}', value: 1}
  # Both stores are large, but only a keeps the way back open.
  - interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="a", pod="a"}', values: 70x20 90x20}
      - {series: 'quorate_migration_etcd_quota_bytes{job="quorate", instance="a", pod="a"}', values: 100x40}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="quorate", instance="b", pod="b"}', values: 90x40}
      - {series: 'quorate_migration_etcd_quota_bytes{job="quorate", instance="b", pod="b"}', values: 0x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateStoreOutgrowsEtcd", pod="a"}', value: 1}
  # The transfer to a is slow but finishes. That to b stalls, and that to c keeps starting over.
  - interval: 1m
    input_series:
      - {series: 'quorate_transfer_pending{job="quorate", instance="a", pod="a"}', values: 1x40 0x50}
      - {series: 'quorate_transfer_received_bytes{job="quorate", instance="a", pod="a"}', values: 0+10x40 0x50}
      - {series: 'quorate_transfer_pending{job="quorate", instance="b", pod="b"}', values: 1x30 0x60}
      - {series: 'quorate_transfer_received_bytes{job="quorate", instance="b", pod="b"}', values: 0+10x10 100x19 0x60}
      - {series: 'quorate_transfer_pending{job="quorate", instance="c", pod="c"}', values: 1x90}
      - {series: 'quorate_transfer_received_bytes{job="quorate", instance="c", pod="c"}', values: 0+10x29 0+10x29 0+10x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m}
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="QuorateTransferStuck", pod="b"}', value: 1}
      - {expr: *firing, eval_time: 55m}
      - expr: *firing
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="QuorateTransferStuck", pod="c"}', value: 1}
  # A new cluster has its first backup at hour 30, from a member that restarts at hour 35. The next is at hour 60.
  - interval: 5m
    input_series:
      - {series: 'quorate_last_backup_timestamp_seconds{job="quorate", instance="a", pod="a"}', values: 0x359 108000x59 0x400}
      - {series: 'quorate_last_backup_timestamp_seconds{job="quorate", instance="b", pod="b"}', values: 0x719 216000x100}
    promql_expr_test:
      - {expr: *firing, eval_time: 25h}
      - expr: *firing
        eval_time: 27h
        exp_samples:
          - {labels: '{alertname="QuorateBackupStale"}', value: 1}
      - {expr: *firing, eval_time: 31h}
      - {expr: *firing, eval_time: 55h}
      - expr: *firing
        eval_time: 57h
        exp_samples:
          - {labels: '{alertname="QuorateBackupStale"}', value: 1}
      - {expr: *firing, eval_time: 61h}
  # A continuous backup runs from minute 20 to minute 40. Then its member restarts.
  - interval: 1m
    input_series:
      - {series: 'quorate_continuous_backup_timestamp_seconds{job="quorate", instance="a", pod="a"}', values: 0x19 1200+60x20 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m}
      - {expr: *firing, eval_time: 40m}
      - expr: *firing
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="QuorateBackupLagging"}', value: 1}
  # Each remaining alert fires for a, and not for the healthy b.
  - interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total{job="quorate", instance="a", pod="a"}', values: 0+1x90}
      - {series: 'etcd_server_leader_changes_seen_total{job="quorate", instance="b", pod="b"}', values: 3x90}
      - {series: 'quorate_disk_full{job="quorate", instance="a", pod="a"}', values: 0x9 1x80}
      - {series: 'quorate_disk_full{job="quorate", instance="b", pod="b"}', values: 0x90}
      - {series: 'etcd_server_is_learner{job="quorate", instance="a", pod="a"}', values: 1x90}
      - {series: 'etcd_server_is_learner{job="quorate", instance="b", pod="b"}', values: 1x30 0x60}
      - {series: 'etcd_server_proposals_failed_total{job="quorate", instance="a", pod="a"}', values: 0+60x90}
      - {series: 'etcd_server_proposals_failed_total{job="quorate", instance="b", pod="b"}', values: 0+1x90}
      - {series: 'quorate_peers_refused_total{job="quorate", instance="a", pod="a"}', values: 0x65 1x25}
      - {series: 'quorate_peers_refused_total{job="quorate", instance="b", pod="b"}', values: 1x90}
      - {series: 'process_open_fds{job="quorate", instance="a", pod="a"}', values: 90x90}
      - {series: 'process_open_fds{job="quorate", instance="b", pod="b"}', values: 70x90}
      - {series: 'process_max_fds{job="quorate", instance="a", pod="a"}', values: 100x90}
      - {series: 'process_max_fds{job="quorate", instance="b", pod="b"}', values: 100x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", pod="a", le="0.1"}', values: 0x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", pod="a", le="1"}', values: 0+9x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="a", pod="a", le="+Inf"}', values: 0+9x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="b", pod="b", le="0.1"}', values: 0+9x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="b", pod="b", le="1"}', values: 0+9x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="quorate", instance="b", pod="b", le="+Inf"}', values: 0+9x90}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="quorate", instance="a", pod="a", le="0.1"}', values: 0x90}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="quorate", instance="a", pod="a", le="1"}', values: 0+9x90}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="quorate", instance="a", pod="a", le="+Inf"}', values: 0+9x90}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="quorate", instance="b", pod="b", le="0.1"}', values: 0+9x90}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="quorate", instance="b", pod="b", le="1"}', values: 0+9x90}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="quorate", instance="b", pod="b", le="+Inf"}', values: 0+9x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m}
      - expr: *firing
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="QuorateManyElections", pod="a"}', value: 1}
          - {labels: '{alertname="QuorateDiskFull", pod="a"}', value: 1}
          - {labels: '{alertname="QuorateLearnerStays", pod="a"}', value: 1}
          - {labels: '{alertname="QuorateWritesFail", pod="a"}', value: 1}
          - {labels: '{alertname="QuoratePeersRefused", pod="a"}', value: 1}
          - {labels: '{alertname="QuorateFewFileDescriptors", pod="a"}', value: 1}
          - {labels: '{alertname="QuorateSlowDisk", pod="a"}', value: 1}
          - {labels: '{alertname="QuorateSlowNetwork", pod="a"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'quorate_health_problem{job="quorate", instance="a", problem="disk_stalled"}', values: 0x20 1x20}
    alert_rule_test:
      - {alertname: QuorateDiskStalled, eval_time: 20m}
      - alertname: QuorateDiskStalled
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate, instance: a, problem: disk_stalled}
            exp_annotations:
              summary: "Member a of quorate has a stalled disk."
              description: "Its fsync latency exceeds the election timeout. Check the device and the kernel log."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/slow-disk.md"
  - interval: 1m
    input_series:
      - {series: 'quorate_health_problem{job="quorate", instance="a", problem="directory_lost"}', values: 0x20 1x20}
    alert_rule_test:
      - {alertname: QuorateDirectoryLost, eval_time: 20m}
      - alertname: QuorateDirectoryLost
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate, instance: a, problem: directory_lost}
            exp_annotations:
              summary: "Member a of quorate has lost its data directory, or a file in it."
              description: "Do not restart it yet: it may hold the last copy. Run quorate backup -local, and then quorate status."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/directory-lost.md"
  - interval: 1m
    input_series:
      - {series: 'quorate_health_problem{job="quorate", instance="a", problem="clock_skew"}', values: 0x20 1x20}
    alert_rule_test:
      - {alertname: QuorateClockSkew, eval_time: 20m}
      - alertname: QuorateClockSkew
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate}
            exp_annotations:
              summary: "The clocks of quorate differ by more than a second."
              description: "Synchronize them with NTP. quorate status names the member that differs."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/clock-skew.md"
  - interval: 1m
    input_series:
      - {series: 'quorate_health_problem{job="quorate", instance="a", problem="certificate_expiring"}', values: 0x20 1x20}
    alert_rule_test:
      - {alertname: QuorateCertificateExpiring, eval_time: 20m}
      - alertname: QuorateCertificateExpiring
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: a, problem: certificate_expiring}
            exp_annotations:
              summary: "Member a of quorate has a certificate that expires soon."
              description: "Replace the file, which quorate status names. The member reloads it automatically."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/certificate-expiring.md"
  - interval: 1m
    input_series:
      - {series: 'quorate_health_problem{job="quorate", instance="a", problem="damaged_files"}', values: 0x20 1x20}
    alert_rule_test:
      - {alertname: QuorateDamagedFiles, eval_time: 20m}
      - alertname: QuorateDamagedFiles
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate, instance: a, problem: damaged_files}
            exp_annotations:
              summary: "Member a of quorate cannot repair its damaged files."
              description: "Do not stop it. Its log names the files and keys."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/damaged-files.md"
  - interval: 1m
    input_series:
      - {series: 'quorate_repairs_total{job="quorate", instance="a"}', values: 0x20 1x20}
    alert_rule_test:
      - {alertname: QuorateFilesRepaired, eval_time: 20m}
      - alertname: QuorateFilesRepaired
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: a}
            exp_annotations:
              summary: "Member a of quorate has repaired damaged files."
              description: "Check its disk and its kernel log: the disk may be failing."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/damaged-files.md"
  # Scrapes before and after an election see two leaders once.
  - interval: 1m
    input_series:
      - {series: 'etcd_server_is_leader{job="quorate", instance="a"}', values: 1x5 0x10 1x10}
      - {series: 'etcd_server_is_leader{job="quorate", instance="b"}', values: 0x4 1x30}
    alert_rule_test:
      - {alertname: QuorateTwoLeaders, eval_time: 5m}
      - alertname: QuorateTwoLeaders
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, job: quorate}
            exp_annotations:
              summary: "quorate has 2 leaders."
              description: "The cluster has split, and each side accepts its own writes. quorate status names the leaders and the remedy."
              runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/two-leaders.md"
  # Of three members, `c` loses its target, and `a` its link with `b`. A client of `a` keeps failing.
  - interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="a"}', values: 1x40}
      - {series: 'up{job="quorate", instance="b"}', values: 1x40}
      - {series: 'up{job="quorate", instance="c"}', values: 1x10 stale}
      - {series: 'etcd_server_id{job="quorate", instance="b", server_id="b"}', values: 1x40}
      - {series: 'etcd_network_known_peers{job="quorate", instance="a", Remote="a"}', values: 1x40}
      - {series: 'etcd_network_known_peers{job="quorate", instance="a", Remote="b"}', values: 1x40}
      - {series: 'etcd_network_known_peers{job="quorate", instance="a", Remote="c"}', values: 1x40}
      - {series: 'etcd_network_active_peers{job="quorate", instance="a", Remote="b"}', values: 1x20 0x20}
      - {series: 'etcd_network_active_peers{job="quorate", instance="a", Remote="c"}', values: 1x10 0x30}
      - {series: 'quorate_logins_refused_total{job="quorate", instance="a"}', values: 0 1x20 2+1x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="QuorateMemberMissing"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="QuorateMemberMissing"}', value: 1}
          - {labels: '{alertname="QuorateLinkBroken"}', value: 1}
          - {labels: '{alertname="QuorateClientLockedOut"}', value: 1}

# Alert rules for Prometheus. Each cluster must be a job of its own, with "quorate" in its name.
# Each runbook_url is the path at which the Debian package installs the runbook. If you serve
# docs/runbooks/ elsewhere, replace the part before the file name.
groups:
  - name: quorate
    rules:
      - alert: QuorateMemberDown
        expr: up{job=~".*quorate.*"} == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} does not respond."
          description: "The cluster works while a majority is up. The last line of this member's log says why it exited."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/member-down.md"

      - alert: QuorateMemberMissing
        # A pod without an address is no target, so it has no `up` that could be 0.
        expr: max by (job) (count by (job, instance) (etcd_network_known_peers{job=~".*quorate.*"})) - count by (job) (up{job=~".*quorate.*"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus has no target for {{ $value }} of the members of {{ $labels.job }}."
          description: "A pod is pending, or a machine is gone but still a member. quorate status names it."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/member-down.md"

      - alert: QuorateLinkBroken
        # The second half selects the peers that are running.
        expr: etcd_network_active_peers{job=~".*quorate.*"} == 0 and on (job, Remote) label_replace(etcd_server_id{job=~".*quorate.*"}, "Remote", "$1", "server_id", "(.+)")
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} has no link in both directions with the running member {{ $labels.Remote }}."
          description: "The cluster may not survive the loss of its leader. quorate status names the peer URL that is not reached."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/link-broken.md"

      - alert: QuorateQuorumLost
        expr: sum by (job) (up{job=~".*quorate.*"}) < (count by (job) (up{job=~".*quorate.*"}) + 1) / 2
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Only {{ $value }} members of {{ $labels.job }} respond. The cluster accepts no writes."
          description: "Start the members that are down. If their data is permanently lost, follow the runbook."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/lost-quorum.md"

      - alert: QuorateNoLeader
        expr: etcd_server_has_leader{job=~".*quorate.*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} has no leader. It accepts no writes."
          description: "A majority is down, or this member cannot reach it. Run quorate status."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/no-leader.md"

      - alert: QuorateTwoLeaders
        expr: sum by (job) (etcd_server_is_leader{job=~".*quorate.*"}) > 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} leaders."
          description: "The cluster has split, and each side accepts its own writes. quorate status names the leaders and the remedy."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/two-leaders.md"

      - alert: QuorateManyElections
        expr: increase(etcd_server_leader_changes_seen_total{job=~".*quorate.*"}[15m]) > 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has changed its leader {{ $value | humanize }} times in 15 minutes."
          description: "Disk or network are too slow for the election timeout, or the machines lack CPU time. Compare QuorateSlowDisk and QuorateSlowNetwork."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/elections.md"

      - alert: QuorateDiskFull
        expr: quorate_disk_full{job=~".*quorate.*"} == 1
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} has no space left, or no file descriptors."
          description: "It refuses writes, and retries every second. Free space on the disk of its data directory."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/disk-full.md"

      - alert: QuorateDiskStalled
        expr: quorate_health_problem{job=~".*quorate.*", problem="disk_stalled"} == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} has a stalled disk."
          description: "Its fsync latency exceeds the election timeout. Check the device and the kernel log."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/slow-disk.md"

      - alert: QuorateDirectoryLost
        expr: quorate_health_problem{job=~".*quorate.*", problem="directory_lost"} == 1
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} has lost its data directory, or a file in it."
          description: "Do not restart it yet: it may hold the last copy. Run quorate backup -local, and then quorate status."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/directory-lost.md"

      - alert: QuorateClockSkew
        expr: max by (job) (quorate_health_problem{job=~".*quorate.*", problem="clock_skew"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clocks of {{ $labels.job }} differ by more than a second."
          description: "Synchronize them with NTP. quorate status names the member that differs."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/clock-skew.md"

      - alert: QuorateCertificateExpiring
        expr: quorate_health_problem{job=~".*quorate.*", problem="certificate_expiring"} == 1
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} has a certificate that expires soon."
          description: "Replace the file, which quorate status names. The member reloads it automatically."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/certificate-expiring.md"

      - alert: QuorateStoreFilling
        expr: etcd_mvcc_db_total_size_in_bytes{job=~".*quorate.*"} / (etcd_server_quota_backend_bytes{job=~".*quorate.*"} > 0) > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its quota."
          description: "At the quota, it refuses writes. Compact the history (-auto-compaction-retention), delete keys, or raise the nearest limit: -quota-backend-bytes, the memory or the disk."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/store-full.md"

      - alert: QuorateStoreFull
        expr: max by (job) (quorate_alarm_nospace{job=~".*quorate.*"}) == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has raised the NOSPACE alarm. It refuses writes."
          description: "Delete keys and compact the history, or raise -quota-backend-bytes or the memory. The log names the limit and the largest prefixes."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/store-full.md"

      - alert: QuorateDamagedFiles
        expr: quorate_health_problem{job=~".*quorate.*", problem="damaged_files"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} cannot repair its damaged files."
          description: "Do not stop it. Its log names the files and keys."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/damaged-files.md"

      - alert: QuorateFilesRepaired
        expr: increase(quorate_repairs_total{job=~".*quorate.*"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} has repaired damaged files."
          description: "Check its disk and its kernel log: the disk may be failing."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/damaged-files.md"

      - alert: QuorateHashMismatch
        expr: max by (job) (quorate_hash_mismatch{job=~".*quorate.*"}) == 1
        labels:
          severity: critical
        annotations:
          summary: "The members of {{ $labels.job }} have different data."
          description: "Run quorate status, which names the member that differs."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/data-mismatch.md"

      - alert: QuorateMigrationUnconfirmed
        # Members compare at least hourly. The timestamp is 0 until the first match after a start.
        expr: quorate_migration_remaining_members{job=~".*quorate.*"} > 0 and time() - quorate_hash_check_timestamp_seconds{job=~".*quorate.*"} > 3 * 3600
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "No etcd member has confirmed the data of {{ $labels.instance }} of {{ $labels.job }} for a long time."
          description: "Move no further member. Its log says why it cannot compare hashes, and quorate migrate check compares them now."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/migration.md"

      - alert: QuorateStoreOutgrowsEtcd
        expr: etcd_mvcc_db_total_size_in_bytes{job=~".*quorate.*"} / (quorate_migration_etcd_quota_bytes{job=~".*quorate.*"} > 0) > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The store of {{ $labels.instance }} of {{ $labels.job }} is outgrowing etcd's default quota."
          description: "A returning etcd would raise NOSPACE. Compact the history, or set --quota-backend-bytes on all members."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/migration.md"

      - alert: QuorateTransferStuck
        # The second half catches a transfer that starts over again and again.
        expr: (quorate_transfer_pending{job=~".*quorate.*"} == 1 and changes(quorate_transfer_received_bytes{job=~".*quorate.*"}[5m]) == 0) or (min_over_time(quorate_transfer_pending{job=~".*quorate.*"}[1h]) == 1 and quorate_transfer_pending{job=~".*quorate.*"} offset 1h == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} cannot finish fetching the leader's snapshot."
          description: "It cannot catch up until then. quorate status shows the progress, and the cause of a failure."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/member-behind.md"

      - alert: QuorateBackupStale
        # A restart resets the gauge. The second half spares a cluster that is younger than the limit.
        expr: time() - max by (job) (max_over_time(quorate_last_backup_timestamp_seconds{job=~".*quorate.*"}[26h])) > 26 * 3600 and count by (job) (quorate_last_backup_timestamp_seconds{job=~".*quorate.*"} offset 26h) unless time() - max by (job) (quorate_continuous_backup_timestamp_seconds{job=~".*quorate.*"}) < 3600
        labels:
          severity: warning
        annotations:
          summary: "No backup of {{ $labels.job }} was stored for 26 hours."
          description: "Read the log of the job that takes the backups."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/backups.md"

      - alert: QuorateBackupLagging
        # The gauge is 0 without a continuous backup, and after a restart.
        expr: time() - max by (job) (max_over_time(quorate_continuous_backup_timestamp_seconds{job=~".*quorate.*"}[26h]) > 0) > 120
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The continuous backup of {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          description: "Read the output of quorate backup -follow. If it was stopped permanently, the alert ends a day after the members restart."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/backups.md"

      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*quorate.*"}[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} has a p99 fsync latency of {{ $value | humanizeDuration }}."
          description: "Another program may use the same disk. -wal-dir moves the WAL to a dedicated disk."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/slow-disk.md"

      - alert: QuorateSlowNetwork
        expr: histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*quorate.*"}[5m])) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Heartbeats from {{ $labels.instance }} to member {{ $labels.To }} of {{ $labels.job }} take {{ $value | humanizeDuration }}."
          description: "If the members are that far apart, raise -heartbeat-interval and -election-timeout on all of them."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/elections.md"

      - alert: QuorateMemberBehind
        expr: max by (job) (etcd_server_proposals_applied_total{job=~".*quorate.*"}) - on (job) group_right () etcd_server_proposals_applied_total{job=~".*quorate.*"} > 10000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} is {{ $value | humanize }} log entries behind."
          description: "Its serializable reads are stale. Its disk or network is slower than the others'. Run quorate status."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/member-behind.md"

      - alert: QuorateLearnerStays
        expr: etcd_server_is_learner{job=~".*quorate.*"} == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} is still a learner."
          description: "It does not count for the quorum. /quorate/members on the leader says what it waits for."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/member-behind.md"

      - alert: QuorateWritesFail
        expr: rate(etcd_server_proposals_failed_total{job=~".*quorate.*"}[5m]) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} requests a second time out at {{ $labels.instance }} of {{ $labels.job }}."
          description: "The responses to these requests say why. Without a quorum, all writes fail."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/writes-fail.md"

      - alert: QuorateSnapshotsFail
        # The counter appears with the first failure, which increase() would miss.
        expr: quorate_snapshots_total{job=~".*quorate.*", outcome="failed"} > (quorate_snapshots_total{job=~".*quorate.*", outcome="failed"} offset 1h or quorate_snapshots_total{job=~".*quorate.*", outcome="failed"} * 0)
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} cannot save snapshots."
          description: "Its log grows until one is saved. The log of the process has the error of the disk."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/disk-full.md"

      - alert: QuoratePeersRefused
        expr: increase(quorate_peers_refused_total{job=~".*quorate.*"}[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} refuses another member."
          description: "That member belongs to another cluster, has lost its data, or has an old copy of it. The logs of both say which."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/peer-refused.md"

      - alert: QuorateClientLockedOut
        expr: increase(quorate_handshakes_refused_total{job=~".*quorate.*", port="client"}[5m]) > 0 or increase(quorate_logins_refused_total{job=~".*quorate.*"}[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} keeps refusing the handshakes or logins of a client."
          description: "quorate status names the client and the cause."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/client-locked-out.md"

      - alert: QuorateFewFileDescriptors
        expr: process_open_fds{job=~".*quorate.*"} / process_max_fds{job=~".*quorate.*"} > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.instance }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its file descriptors."
          description: "At the limit, it refuses new clients. Raise LimitNOFILE= in its unit, or find the client that keeps its connections open."
          runbook_url: "file:///usr/share/doc/quorate/docs/runbooks/file-descriptors.md"

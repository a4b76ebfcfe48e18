# Alerts for RaftKv. Give each cluster one job whose name begins with "raftkv", with all its nodes as targets.
# "page" needs somebody now, "ticket" by day. "runbook" is the page of the manual that says what to do.
groups:
  - name: raftkv-nodes
    rules:
      - alert: NodeAway
        expr: up{job=~"raftkv.*"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          runbook: docs/operating/nodes.md#a-node-that-is-gone
      # Service discovery drops the target of a pod that is gone, so NodeAway misses it.
      - alert: MembersDown
        expr: max by (job) (raftkv_cluster_nodes{raftkv_health="down"}) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "the controller of {{ $labels.job }} counts members as down"
          runbook: docs/operating/nodes.md#a-node-that-is-gone
      - alert: NodeFrozen
        expr: raftkv_recovery_frozen == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "a recovery has frozen {{ $labels.instance }}, and has not ended"
          runbook: docs/operating/disaster.md#recover
      - alert: HistoryForked
        expr: raftkv_peers_forked > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} or one of its peers runs on a copy of a data directory"
          runbook: docs/operating/disks.md#a-stray-copy
      - alert: MixedClusters
        expr: count by (job) (count by (job, raftkv_cluster) (target_info{job=~"raftkv.*"})) > 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "the targets of {{ $labels.job }} report different cluster IDs"
          description: "Give each cluster a job of its own."
          runbook: docs/operating/troubleshooting.md#data-is-missing-or-looks-wrong
      - alert: NoLeader
        expr: etcd_server_has_leader{job=~"raftkv.*"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} knows no leader of one of its shards"
          runbook: docs/operating/disaster.md
      - alert: ShardsLeaderless
        expr: max by (job) (raftkv_cluster_shards_leaderless) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "shards of {{ $labels.job }} have no leader, so their keys are not served"
          runbook: docs/operating/disaster.md
      # It looks back a day, because service discovery leaves no target when all pods are gone.
      - alert: NoController
        expr: count by (job) (last_over_time(up{job=~"raftkv.*"}[1d])) unless count by (job) (raftkv_cluster_shards)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "the controller of {{ $labels.job }} has no leader"
          runbook: docs/operating/revisions.md#what-needs-the-controllers-leader
      - alert: NodeCutOff
        expr: raftkv_controller_has_majority == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the controller"
          runbook: docs/operating/revisions.md#what-needs-the-controllers-leader
      - alert: SequencerSilent
        expr: max_over_time(raftkv_sequence_wait_seconds[90s]) >= 2
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} waits for the sequencer, so its writes have stalled"
          runbook: docs/operating/revisions.md#what-needs-the-controllers-leader
      - alert: TransactionStuck
        expr: raftkv_transactions_stuck > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "a shard led by {{ $labels.instance }} holds the keys of a stuck cross-shard transaction"
          description: "Make sure that the shard it is waiting for has a leader."
          runbook: docs/operating/troubleshooting.md#no-leader-or-lost-quorum
      - alert: ElectionsRepeat
        expr: sum by (job, instance) (increase(raftkv_group_leader_changes_total[10m])) / sum by (job, instance) (raftkv_groups) > 2
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "the shards on {{ $labels.instance }} keep changing their leaders"
          runbook: docs/operating/monitoring.md#why-is-it-slow
      - alert: SequenceHasHoles
        expr: increase(raftkv_sequence_fills_total[10m]) > 10
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} keeps skipping revisions that were reserved but not used"
          description: "The controller or the shards are changing leaders frequently."
          runbook: docs/operating/monitoring.md#why-is-it-slow
      - alert: MixedReleases
        expr: max by (job) (raftkv_peers_other_release) > 0
        for: 6h
        labels: { severity: ticket }
        annotations:
          summary: "the nodes of {{ $labels.job }} run different releases"
          runbook: docs/operating/upgrade.md
  - name: raftkv-replicas
    rules:
      - alert: VotersMissing
        expr: max by (job) (raftkv_cluster_shards_missing_voters) > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "shards or the controller of {{ $labels.job }} have too few voters"
          runbook: docs/operating/nodes.md#add-a-node
      - alert: ReplicaStopped
        expr: raftkv_replicas_stopped > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has stopped a damaged replica"
          runbook: docs/operating/disks.md#damaged-files
      - alert: ReplicasDiffer
        expr: max by (job) (raftkv_cluster_shards_mismatched) > 0
        labels: { severity: page }
        annotations:
          summary: "replicas of {{ $labels.job }} have held different data"
          runbook: docs/operating/replicas.md
      - alert: ShardsDegraded
        expr: max by (job) (raftkv_cluster_shards_degraded) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "shards of {{ $labels.job }} can tolerate fewer failures than they should"
          description: "`shardctl status` shows the cause."
          runbook: docs/operating/monitoring.md#what-status-finds
      - alert: FewReplicas
        expr: max by (job) (raftkv_cluster_replicas) < 3 and sum by (job) (raftkv_cluster_nodes) > 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }} has several nodes, and fewer than three replicas"
          runbook: docs/operating/shards.md#settings
      - alert: OperationStuck
        expr: max by (job) (raftkv_cluster_operations_open) > 0
        for: 6h
        labels: { severity: ticket }
        annotations:
          summary: "moves, splits or merges of {{ $labels.job }} are stuck"
          description: "`shardctl op list` shows what they are waiting for."
          runbook: docs/operating/monitoring.md#where-to-look
      - alert: ReplicaLags
        expr: max by (job) (raftkv_cluster_lag) > 100000
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "a replica of {{ $labels.job }} is far behind"
          description: "A node is slow or down. `shardctl node list` shows which one."
          runbook: docs/operating/monitoring.md#why-is-it-slow
      - alert: OnlyShardIsLarge
        expr: >-
          max by (job) (raftkv_store_size_bytes) >= 8589934592 and max by (job) (raftkv_cluster_shards) == 1
          unless max by (job) (raftkv_cluster_auto_split) == 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "the only shard of {{ $labels.job }} holds 8 GiB, and never splits by itself"
          runbook: docs/operating/shards.md#a-cluster-of-one-shard
  - name: raftkv-disks
    rules:
      - alert: DiskFull
        expr: raftkv_disk_full == 1
        labels: { severity: page }
        annotations:
          summary: "the disk of {{ $labels.instance }} has less than the minimum free space"
          runbook: docs/operating/disks.md#a-disk-that-fills-up
      - alert: DiskStalled
        expr: raftkv_disk_stalled == 1
        labels: { severity: page }
        annotations:
          summary: "the disk of {{ $labels.instance }} has stalled"
          runbook: docs/operating/disks.md#a-slow-disk
      - alert: ApplyStalled
        expr: raftkv_apply_stalled == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has a stalled APPLY thread"
          runbook: docs/operating/monitoring.md#when-apply-stands-still
      - alert: NodeDegraded
        expr: raftkv_node_degraded == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: >-
            leaders avoid {{ $labels.instance }}: {{ $labels.raftkv_cause }}{{ if ne $labels.peer "none" }} to {{ $labels.peer }}{{ end }}
          runbook: docs/operating/degraded-nodes.md#causes
      - alert: ClockDiffers
        expr: abs(raftkv_clock_offset_seconds) >= 2
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "the clock of {{ $labels.instance }} differs from other nodes' clocks by {{ $value }} s"
          runbook: docs/operating/clocks.md#a-clock-that-differs
      - alert: FloorInFuture
        expr: max by (job) (raftkv_idempotency_floor_ahead_seconds) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "a shard of {{ $labels.job }} refuses new idempotency keys for another {{ $value }} s"
          runbook: docs/operating/clocks.md#a-floor-in-the-future
      - alert: AlarmRaised
        expr: max by (job) (raftkv_cluster_alarms) > 0
        labels: { severity: page }
        annotations:
          summary: "an alarm makes {{ $labels.job }} refuse writes"
          runbook: docs/reference/etcd.md#alarms
      - alert: DiskNearFloor
        expr: raftkv_disk_free_bytes / raftkv_disk_floor_bytes < 2
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "the disk of {{ $labels.instance }} has less than twice its floor"
          description: "The floor is the minimum free space, so puts may soon be rejected."
          runbook: docs/operating/disks.md#a-disk-that-fills-up
      - alert: LogOverBudget
        expr: raftkv_log_size_bytes / raftkv_log_budget_bytes > 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "the Raft log of {{ $labels.instance }} does not shrink"
          description: "It cannot be compacted, because another node is absent or catching up, or some shards have no quorum."
          runbook: docs/operating/disks.md#a-large-raft-log
      - alert: SnapshotWaits
        expr: raftkv_snapshots_waiting > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has no free space for a snapshot that it needs"
          runbook: docs/operating/disks.md#a-disk-that-fills-up
  - name: raftkv-backups
    rules:
      - alert: BackupOld
        expr: min by (job) (raftkv_backup_age_seconds) > 93600
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "the newest backup of {{ $labels.job }} is older than 26 hours"
          description: "All backups are failing, or none is running."
          runbook: docs/operating/backup.md#check-it
      # A node that is cut off hears no reports, so the node with the newest one counts.
      - alert: BackupBehind
        expr: min by (job, raftkv_destination) (raftkv_backup_destination_behind) == 1
        for: 15s
        labels: { severity: page }
        annotations:
          summary: "the backup {{ $labels.raftkv_destination }} of {{ $labels.job }} is behind"
          runbook: docs/operating/backup.md#monitor-backups
      - alert: BackupGap
        expr: max by (job, raftkv_destination) (delta(raftkv_backup_destination_gaps[1h])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "the backup {{ $labels.raftkv_destination }} of {{ $labels.job }} has missed changes"
          description: "That period cannot be restored."
          runbook: docs/operating/backup.md#gaps
      - alert: NoBackup
        expr: count by (job) (up{job=~"raftkv.*"}) unless count by (job) (raftkv_backup_age_seconds)
        for: 26h
        labels: { severity: ticket }
        annotations:
          summary: "no backup of {{ $labels.job }} has been reported"
          runbook: docs/operating/backup.md
  - name: raftkv-quotas
    rules:
      - alert: QuotaNearlyFull
        expr: max by (job) (raftkv_quotas{raftkv_state="near"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "a prefix in {{ $labels.job }} has reached 80 % of its quota"
          runbook: docs/operating/quotas.md
      # A prefix whose keys expire reopens again and again, so the rule looks back for a minute.
      - alert: QuotaFull
        expr: max by (job) (max_over_time(raftkv_quotas{raftkv_state="full"}[1m])) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "a prefix in {{ $labels.job }} has reached its quota"
          description: "Puts that add to it are refused."
          runbook: docs/operating/quotas.md
  - name: raftkv-security
    rules:
      - alert: SecurityAlarm
        expr: raftkv_security_alarms{raftkv_kind!~".+-limit"} > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has raised the alarm {{ $labels.raftkv_kind }}"
          runbook: docs/operating/security.md
      - alert: CertificateExpires
        expr: min by (job, instance) (raftkv_tls_certificate_remaining_seconds) < 259200
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "a certificate of {{ $labels.instance }} expires within three days"
          runbook: docs/operating/tls.md#renew
      - alert: PlainTextAllowed
        expr: max by (job, instance) (raftkv_tls_plain_allowed) == 1
        for: 6h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has TLS, and still allows plain text"
          runbook: docs/operating/tls.md#move-a-running-cluster-to-tls
  - name: raftkv-requests
    rules:
      - alert: LimitReached
        expr: max_over_time(raftkv_security_alarms{raftkv_kind=~".+-limit"}[10m]) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has reached a limit, and raised the alarm {{ $labels.raftkv_kind }}"
          runbook: docs/operating/monitoring.md#at-a-limit
      - alert: ConnectionsRefused
        expr: increase(raftkv_server_connections_refused_total[5m]) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          description: "Clients are opening more than `--max-connections` or the open file limit allows."
          runbook: docs/operating/monitoring.md#at-the-connection-limit
      - alert: RequestsRefused
        expr: sum by (job, instance) (rate(raftkv_server_request_duration_seconds_count{http_response_status_code="429"}[5m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} rejects requests with status 429"
          runbook: docs/operating/monitoring.md#why-is-it-slow
      - alert: CallsWaitForMemory
        expr: sum by (job, instance) (raftkv_memory_pool_waiters) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "calls keep waiting for memory on {{ $labels.instance }}"
          runbook: docs/operating/memory.md#the-request-pool
      - alert: WritesSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(raftkv_write_duration_seconds_bucket[5m]))) > 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "writes are slow on {{ $labels.instance }}"
          runbook: docs/operating/monitoring.md#why-is-it-slow
      - alert: PersistSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(raftkv_write_persist_duration_seconds_bucket[5m]))) > 0.5
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "writes wait for the Raft log on {{ $labels.instance }}"
          runbook: docs/operating/monitoring.md#why-is-it-slow
      - alert: CommitSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(raftkv_write_commit_duration_seconds_bucket[5m]))) > 0.5
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "writes wait for a quorum on {{ $labels.instance }}"
          runbook: docs/operating/monitoring.md#why-is-it-slow
      - alert: ApplySlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(raftkv_write_apply_duration_seconds_bucket[5m]))) > 0.5
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "writes wait for the stores on {{ $labels.instance }}"
          runbook: docs/operating/monitoring.md#why-is-it-slow
      - alert: ReplySlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(raftkv_write_reply_duration_seconds_bucket[5m]))) > 0.5
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "responses wait to be sent on {{ $labels.instance }}"
          runbook: docs/operating/monitoring.md#why-is-it-slow

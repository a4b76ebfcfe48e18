# promtool test rules alerts.test.yml
# In each test the cluster "raftkv" has the trouble, and "raftkv-well" is just short of it. Only the first may fire.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: NodeAway
    interval: 1m
    input_series:
      - { series: 'up{job="raftkv",instance="n1"}', values: 0x13 }
      - { series: 'up{job="raftkv-well",instance="n1"}', values: 1x13 }
    alert_rule_test:
      - { alertname: NodeAway, eval_time: 0m, exp_alerts: [] }
      - alertname: NodeAway
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 does not answer
              runbook: docs/operating/nodes.md#a-node-that-is-gone
  - name: MembersDown
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_nodes{job="raftkv",instance="n1",raftkv_health="down"}', values: 1x17 }
      - { series: 'raftkv_cluster_nodes{job="raftkv-well",instance="n1",raftkv_health="down"}', values: 0x17 }
      - { series: 'raftkv_cluster_nodes{job="raftkv-well",instance="n1",raftkv_health="up"}', values: 3x17 }
    alert_rule_test:
      - { alertname: MembersDown, eval_time: 4m, exp_alerts: [] }
      - alertname: MembersDown
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: the controller of raftkv counts members as down
              runbook: docs/operating/nodes.md#a-node-that-is-gone
  - name: NodeFrozen
    interval: 1m
    input_series:
      - { series: 'raftkv_recovery_frozen{job="raftkv",instance="n1"}', values: 1x17 }
      - { series: 'raftkv_recovery_frozen{job="raftkv-well",instance="n1"}', values: 0x17 }
    alert_rule_test:
      - { alertname: NodeFrozen, eval_time: 4m, exp_alerts: [] }
      - alertname: NodeFrozen
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: a recovery has frozen n1, and has not ended
              runbook: docs/operating/disaster.md#recover
  - name: HistoryForked
    interval: 1m
    input_series:
      - { series: 'raftkv_peers_forked{job="raftkv",instance="n1"}', values: 1x17 }
      - { series: 'raftkv_peers_forked{job="raftkv-well",instance="n1"}', values: 0x17 }
    alert_rule_test:
      - { alertname: HistoryForked, eval_time: 4m, exp_alerts: [] }
      - alertname: HistoryForked
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 or one of its peers runs on a copy of a data directory
              runbook: docs/operating/disks.md#a-stray-copy
  - name: MixedClusters
    interval: 1m
    input_series:
      - { series: 'target_info{job="raftkv",instance="n1",raftkv_cluster="a"}', values: 1x17 }
      - { series: 'target_info{job="raftkv",instance="n2",raftkv_cluster="b"}', values: 1x17 }
      - { series: 'target_info{job="raftkv-well",instance="n1",raftkv_cluster="a"}', values: 1x17 }
      - { series: 'target_info{job="raftkv-well",instance="n2",raftkv_cluster="a"}', values: 1x17 }
    alert_rule_test:
      - { alertname: MixedClusters, eval_time: 4m, exp_alerts: [] }
      - alertname: MixedClusters
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: the targets of raftkv report different cluster IDs
              description: "Give each cluster a job of its own."
              runbook: docs/operating/troubleshooting.md#data-is-missing-or-looks-wrong
  - name: NoLeader
    interval: 1m
    input_series:
      - { series: 'etcd_server_has_leader{job="raftkv",instance="n1"}', values: 0x13 }
      - { series: 'etcd_server_has_leader{job="raftkv-well",instance="n1"}', values: 1x13 }
    alert_rule_test:
      - { alertname: NoLeader, eval_time: 0m, exp_alerts: [] }
      - alertname: NoLeader
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 knows no leader of one of its shards
              runbook: docs/operating/disaster.md
  - name: ShardsLeaderless
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_shards_leaderless{job="raftkv",instance="n1"}', values: 1x13 }
      - { series: 'raftkv_cluster_shards_leaderless{job="raftkv-well",instance="n1"}', values: 0x13 }
    alert_rule_test:
      - { alertname: ShardsLeaderless, eval_time: 0m, exp_alerts: [] }
      - alertname: ShardsLeaderless
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: shards of raftkv have no leader, so their keys are not served
              runbook: docs/operating/disaster.md
  - name: NoController
    interval: 1m
    input_series:
      - { series: 'up{job="raftkv",instance="n1"}', values: 1x4 stale }
      - { series: 'up{job="raftkv-well",instance="n1"}', values: 1x14 }
      - { series: 'raftkv_cluster_shards{job="raftkv-well",instance="n1"}', values: 1x14 }
    alert_rule_test:
      - { alertname: NoController, eval_time: 1m, exp_alerts: [] }
      - alertname: NoController
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: the controller of raftkv has no leader
              runbook: docs/operating/revisions.md#what-needs-the-controllers-leader
  - name: NodeCutOff
    interval: 1m
    input_series:
      - { series: 'raftkv_controller_has_majority{job="raftkv",instance="n1"}', values: 0x14 }
      - { series: 'raftkv_controller_has_majority{job="raftkv-well",instance="n1"}', values: 1x14 }
    alert_rule_test:
      - { alertname: NodeCutOff, eval_time: 1m, exp_alerts: [] }
      - alertname: NodeCutOff
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 cannot reach a majority of the controller
              runbook: docs/operating/revisions.md#what-needs-the-controllers-leader
  - name: SequencerSilent
    interval: 1m
    input_series:
      - { series: 'raftkv_sequence_wait_seconds{job="raftkv",instance="n1"}', values: 2 0 2 0 2 0 2 0 2 0 2 0 2 0 }
      - { series: 'raftkv_sequence_wait_seconds{job="raftkv-well",instance="n1"}', values: 1x13 }
    alert_rule_test:
      - { alertname: SequencerSilent, eval_time: 1m, exp_alerts: [] }
      - alertname: SequencerSilent
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 waits for the sequencer, so its writes have stalled
              runbook: docs/operating/revisions.md#what-needs-the-controllers-leader
  - name: TransactionStuck
    interval: 1m
    input_series:
      - { series: 'raftkv_transactions_stuck{job="raftkv",instance="n1"}', values: 1x13 }
      - { series: 'raftkv_transactions_stuck{job="raftkv-well",instance="n1"}', values: 0x13 }
    alert_rule_test:
      - { alertname: TransactionStuck, eval_time: 0m, exp_alerts: [] }
      - alertname: TransactionStuck
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: a shard led by n1 holds the keys of a stuck cross-shard transaction
              description: "Make sure that the shard it is waiting for has a leader."
              runbook: docs/operating/troubleshooting.md#no-leader-or-lost-quorum
  - name: ElectionsRepeat
    interval: 1m
    input_series:
      - { series: 'raftkv_group_leader_changes_total{job="raftkv",instance="n1"}', values: 0+3x42 }
      - { series: 'raftkv_groups{job="raftkv",instance="n1"}', values: 10x42 }
      - { series: 'raftkv_group_leader_changes_total{job="raftkv-well",instance="n1"}', values: 0+1x42 }
      - { series: 'raftkv_groups{job="raftkv-well",instance="n1"}', values: 10x42 }
    alert_rule_test:
      - { alertname: ElectionsRepeat, eval_time: 29m, exp_alerts: [] }
      - alertname: ElectionsRepeat
        eval_time: 42m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: the shards on n1 keep changing their leaders
              runbook: docs/operating/monitoring.md#why-is-it-slow
  - name: SequenceHasHoles
    interval: 1m
    input_series:
      - { series: 'raftkv_sequence_fills_total{job="raftkv",instance="n1"}', values: 0+2x42 }
      - { series: 'raftkv_sequence_fills_total{job="raftkv-well",instance="n1"}', values: 0+0x42 }
    alert_rule_test:
      - { alertname: SequenceHasHoles, eval_time: 29m, exp_alerts: [] }
      - alertname: SequenceHasHoles
        eval_time: 42m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 keeps skipping revisions that were reserved but not used
              description: "The controller or the shards are changing leaders frequently."
              runbook: docs/operating/monitoring.md#why-is-it-slow
  - name: MixedReleases
    interval: 1m
    input_series:
      - { series: 'raftkv_peers_other_release{job="raftkv",instance="n1"}', values: 1x372 }
      - { series: 'raftkv_peers_other_release{job="raftkv-well",instance="n1"}', values: 0x372 }
    alert_rule_test:
      - { alertname: MixedReleases, eval_time: 359m, exp_alerts: [] }
      - alertname: MixedReleases
        eval_time: 372m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv }
            exp_annotations:
              summary: the nodes of raftkv run different releases
              runbook: docs/operating/upgrade.md
  - name: VotersMissing
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_shards_missing_voters{job="raftkv",instance="n1"}', values: 1x27 }
      - { series: 'raftkv_cluster_shards_missing_voters{job="raftkv-well",instance="n1"}', values: 0x27 }
    alert_rule_test:
      - { alertname: VotersMissing, eval_time: 14m, exp_alerts: [] }
      - alertname: VotersMissing
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: shards or the controller of raftkv have too few voters
              runbook: docs/operating/nodes.md#add-a-node
  - name: ReplicaStopped
    interval: 1m
    input_series:
      - { series: 'raftkv_replicas_stopped{job="raftkv",instance="n1"}', values: 1x12 }
      - { series: 'raftkv_replicas_stopped{job="raftkv-well",instance="n1"}', values: 0x12 }
    alert_rule_test:
      - alertname: ReplicaStopped
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 has stopped a damaged replica
              runbook: docs/operating/disks.md#damaged-files
  - name: ReplicasDiffer
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_shards_mismatched{job="raftkv",instance="n1"}', values: 1x12 }
      - { series: 'raftkv_cluster_shards_mismatched{job="raftkv-well",instance="n1"}', values: 0x12 }
    alert_rule_test:
      - alertname: ReplicasDiffer
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: replicas of raftkv have held different data
              runbook: docs/operating/replicas.md
  - name: ShardsDegraded
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_shards_degraded{job="raftkv",instance="n1"}', values: 1x27 }
      - { series: 'raftkv_cluster_shards_degraded{job="raftkv-well",instance="n1"}', values: 0x27 }
    alert_rule_test:
      - { alertname: ShardsDegraded, eval_time: 14m, exp_alerts: [] }
      - alertname: ShardsDegraded
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv }
            exp_annotations:
              summary: shards of raftkv can tolerate fewer failures than they should
              description: "`shardctl status` shows the cause."
              runbook: docs/operating/monitoring.md#what-status-finds
  - name: FewReplicas
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_replicas{job="raftkv",instance="n1"}', values: 2x72 }
      - { series: 'raftkv_cluster_nodes{job="raftkv",instance="n1"}', values: 3x72 }
      - { series: 'raftkv_cluster_replicas{job="raftkv-well",instance="n1"}', values: 3x72 }
      - { series: 'raftkv_cluster_nodes{job="raftkv-well",instance="n1"}', values: 3x72 }
    alert_rule_test:
      - { alertname: FewReplicas, eval_time: 59m, exp_alerts: [] }
      - alertname: FewReplicas
        eval_time: 72m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv }
            exp_annotations:
              summary: raftkv has several nodes, and fewer than three replicas
              runbook: docs/operating/shards.md#settings
  - name: OperationStuck
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_operations_open{job="raftkv",instance="n1"}', values: 1x372 }
      - { series: 'raftkv_cluster_operations_open{job="raftkv-well",instance="n1"}', values: 0x372 }
    alert_rule_test:
      - { alertname: OperationStuck, eval_time: 359m, exp_alerts: [] }
      - alertname: OperationStuck
        eval_time: 372m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv }
            exp_annotations:
              summary: moves, splits or merges of raftkv are stuck
              description: "`shardctl op list` shows what they are waiting for."
              runbook: docs/operating/monitoring.md#where-to-look
  - name: ReplicaLags
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_lag{job="raftkv",instance="n1"}', values: 100001x27 }
      - { series: 'raftkv_cluster_lag{job="raftkv-well",instance="n1"}', values: 100000x27 }
    alert_rule_test:
      - { alertname: ReplicaLags, eval_time: 14m, exp_alerts: [] }
      - alertname: ReplicaLags
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv }
            exp_annotations:
              summary: a replica of raftkv is far behind
              description: "A node is slow or down. `shardctl node list` shows which one."
              runbook: docs/operating/monitoring.md#why-is-it-slow
  - name: OnlyShardIsLarge
    interval: 1m
    input_series:
      - { series: 'raftkv_store_size_bytes{job="raftkv",instance="n1"}', values: 8589934592x72 }
      - { series: 'raftkv_cluster_shards{job="raftkv",instance="n1"}', values: 1x72 }
      - { series: 'raftkv_store_size_bytes{job="raftkv-well",instance="n1"}', values: 8589934592x72 }
      - { series: 'raftkv_cluster_shards{job="raftkv-well",instance="n1"}', values: 2x72 }
      - { series: 'raftkv_store_size_bytes{job="raftkv-auto",instance="n1"}', values: 8589934592x72 }
      - { series: 'raftkv_cluster_shards{job="raftkv-auto",instance="n1"}', values: 1x72 }
      - { series: 'raftkv_cluster_auto_split{job="raftkv-auto",instance="n1"}', values: 1x72 }
    alert_rule_test:
      - { alertname: OnlyShardIsLarge, eval_time: 59m, exp_alerts: [] }
      - alertname: OnlyShardIsLarge
        eval_time: 72m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv }
            exp_annotations:
              summary: the only shard of raftkv holds 8 GiB, and never splits by itself
              runbook: docs/operating/shards.md#a-cluster-of-one-shard
  - name: DiskFull
    interval: 1m
    input_series:
      - { series: 'raftkv_disk_full{job="raftkv",instance="n1"}', values: 1x12 }
      - { series: 'raftkv_disk_full{job="raftkv-well",instance="n1"}', values: 0x12 }
    alert_rule_test:
      - alertname: DiskFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: the disk of n1 has less than the minimum free space
              runbook: docs/operating/disks.md#a-disk-that-fills-up
  - name: DiskStalled
    interval: 1m
    input_series:
      - { series: 'raftkv_disk_stalled{job="raftkv",instance="n1"}', values: 1x12 }
      - { series: 'raftkv_disk_stalled{job="raftkv-well",instance="n1"}', values: 0x12 }
    alert_rule_test:
      - alertname: DiskStalled
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: the disk of n1 has stalled
              runbook: docs/operating/disks.md#a-slow-disk
  - name: ApplyStalled
    interval: 1m
    input_series:
      - { series: 'raftkv_apply_stalled{job="raftkv",instance="n1"}', values: 1x12 }
      - { series: 'raftkv_apply_stalled{job="raftkv-well",instance="n1"}', values: 0x12 }
    alert_rule_test:
      - alertname: ApplyStalled
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 has a stalled APPLY thread
              runbook: docs/operating/monitoring.md#when-apply-stands-still
  - name: NodeDegraded
    interval: 1m
    input_series:
      - { series: 'raftkv_node_degraded{job="raftkv",instance="n1",raftkv_cause="slow-log",peer="none"}', values: 1x12 }
      - { series: 'raftkv_node_degraded{job="raftkv",instance="n2",raftkv_cause="cut-link",peer="n3"}', values: 1x12 }
      - { series: 'raftkv_node_degraded{job="raftkv-well",instance="n1",raftkv_cause="none",peer="none"}', values: 0x12 }
    alert_rule_test:
      - alertname: NodeDegraded
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1, raftkv_cause: slow-log, peer: none }
            exp_annotations:
              summary: "leaders avoid n1: slow-log"
              runbook: docs/operating/degraded-nodes.md#causes
          - exp_labels: { severity: ticket, job: raftkv, instance: n2, raftkv_cause: cut-link, peer: n3 }
            exp_annotations:
              summary: "leaders avoid n2: cut-link to n3"
              runbook: docs/operating/degraded-nodes.md#causes
  - name: ClockDiffers
    interval: 1m
    input_series:
      - { series: 'raftkv_clock_offset_seconds{job="raftkv",instance="n1"}', values: -300x12 }
      - { series: 'raftkv_clock_offset_seconds{job="raftkv-well",instance="n1"}', values: 1x12 }
    alert_rule_test:
      - alertname: ClockDiffers
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: the clock of n1 differs from other nodes' clocks by 300 s
              runbook: docs/operating/clocks.md#a-clock-that-differs
  - name: FloorInFuture
    interval: 1m
    input_series:
      - { series: 'raftkv_idempotency_floor_ahead_seconds{job="raftkv",instance="n1"}', values: 900x12 }
      - { series: 'raftkv_idempotency_floor_ahead_seconds{job="raftkv-well",instance="n1"}', values: 0x12 }
    alert_rule_test:
      - alertname: FloorInFuture
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: a shard of raftkv refuses new idempotency keys for another 900 s
              runbook: docs/operating/clocks.md#a-floor-in-the-future
  - name: AlarmRaised
    interval: 1m
    input_series:
      - { series: 'raftkv_cluster_alarms{job="raftkv",instance="n1"}', values: 1x12 }
      - { series: 'raftkv_cluster_alarms{job="raftkv-well",instance="n1"}', values: 0x12 }
    alert_rule_test:
      - alertname: AlarmRaised
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: an alarm makes raftkv refuse writes
              runbook: docs/reference/etcd.md#alarms
  - name: DiskNearFloor
    interval: 1m
    input_series:
      - { series: 'raftkv_disk_free_bytes{job="raftkv",instance="n1"}', values: 199x27 }
      - { series: 'raftkv_disk_floor_bytes{job="raftkv",instance="n1"}', values: 100x27 }
      - { series: 'raftkv_disk_free_bytes{job="raftkv-well",instance="n1"}', values: 200x27 }
      - { series: 'raftkv_disk_floor_bytes{job="raftkv-well",instance="n1"}', values: 100x27 }
    alert_rule_test:
      - { alertname: DiskNearFloor, eval_time: 14m, exp_alerts: [] }
      - alertname: DiskNearFloor
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: the disk of n1 has less than twice its floor
              description: "The floor is the minimum free space, so puts may soon be rejected."
              runbook: docs/operating/disks.md#a-disk-that-fills-up
  - name: LogOverBudget
    interval: 1m
    input_series:
      - { series: 'raftkv_log_size_bytes{job="raftkv",instance="n1"}', values: 101x72 }
      - { series: 'raftkv_log_budget_bytes{job="raftkv",instance="n1"}', values: 100x72 }
      - { series: 'raftkv_log_size_bytes{job="raftkv-well",instance="n1"}', values: 100x72 }
      - { series: 'raftkv_log_budget_bytes{job="raftkv-well",instance="n1"}', values: 100x72 }
    alert_rule_test:
      - { alertname: LogOverBudget, eval_time: 59m, exp_alerts: [] }
      - alertname: LogOverBudget
        eval_time: 72m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: the Raft log of n1 does not shrink
              description: "It cannot be compacted, because another node is absent or catching up, or some shards have no quorum."
              runbook: docs/operating/disks.md#a-large-raft-log
  - name: SnapshotWaits
    interval: 1m
    input_series:
      - { series: 'raftkv_snapshots_waiting{job="raftkv",instance="n1"}', values: 1x27 }
      - { series: 'raftkv_snapshots_waiting{job="raftkv-well",instance="n1"}', values: 0x27 }
    alert_rule_test:
      - { alertname: SnapshotWaits, eval_time: 14m, exp_alerts: [] }
      - alertname: SnapshotWaits
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 has no free space for a snapshot that it needs
              runbook: docs/operating/disks.md#a-disk-that-fills-up
  - name: BackupOld
    interval: 1m
    input_series:
      - { series: 'raftkv_backup_age_seconds{job="raftkv",instance="n1"}', values: 93601x17 }
      - { series: 'raftkv_backup_age_seconds{job="raftkv-well",instance="n1"}', values: 93600x17 }
    alert_rule_test:
      - { alertname: BackupOld, eval_time: 4m, exp_alerts: [] }
      - alertname: BackupOld
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: the newest backup of raftkv is older than 26 hours
              description: "All backups are failing, or none is running."
              runbook: docs/operating/backup.md#check-it
  - name: BackupBehind
    interval: 1m
    input_series:
      - { series: 'raftkv_backup_destination_behind{job="raftkv",instance="n1",raftkv_destination="far"}', values: 1x3 }
      - { series: 'raftkv_backup_destination_behind{job="raftkv",instance="n1",raftkv_destination="near"}', values: 0x3 }
      - { series: 'raftkv_backup_destination_behind{job="raftkv-well",instance="n1",raftkv_destination="far"}', values: 1x3 }
      - { series: 'raftkv_backup_destination_behind{job="raftkv-well",instance="n2",raftkv_destination="far"}', values: 0x3 }
    alert_rule_test:
      - { alertname: BackupBehind, eval_time: 0m, exp_alerts: [] }
      - alertname: BackupBehind
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, raftkv_destination: far }
            exp_annotations:
              summary: the backup far of raftkv is behind
              runbook: docs/operating/backup.md#monitor-backups
  - name: BackupGap
    interval: 1m
    input_series:
      - { series: 'raftkv_backup_destination_gaps{job="raftkv",instance="n1",raftkv_destination="far"}', values: 2x4 3x70 }
      - { series: 'raftkv_backup_destination_gaps{job="raftkv-well",instance="n1",raftkv_destination="far"}', values: 2x75 }
    alert_rule_test:
      - { alertname: BackupGap, eval_time: 4m, exp_alerts: [] }
      - alertname: BackupGap
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, raftkv_destination: far }
            exp_annotations:
              summary: the backup far of raftkv has missed changes
              description: "That period cannot be restored."
              runbook: docs/operating/backup.md#gaps
      - { alertname: BackupGap, eval_time: 70m, exp_alerts: [] }
  - name: NoBackup
    interval: 1m
    input_series:
      - { series: 'up{job="raftkv",instance="n1"}', values: 1x1572 }
      - { series: 'up{job="raftkv-well",instance="n1"}', values: 1x1572 }
      - { series: 'raftkv_backup_age_seconds{job="raftkv-well",instance="n1"}', values: 1x1572 }
    alert_rule_test:
      - { alertname: NoBackup, eval_time: 1559m, exp_alerts: [] }
      - alertname: NoBackup
        eval_time: 1572m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv }
            exp_annotations:
              summary: no backup of raftkv has been reported
              runbook: docs/operating/backup.md
  - name: QuotaNearlyFull
    interval: 1m
    input_series:
      - { series: 'raftkv_quotas{job="raftkv",instance="n1",raftkv_state="near"}', values: 0 1x7 }
      - { series: 'raftkv_quotas{job="raftkv",instance="n2",raftkv_state="near"}', values: 0 1x7 }
      - { series: 'raftkv_quotas{job="raftkv-well",instance="n1",raftkv_state="near"}', values: 0x8 }
      - { series: 'raftkv_quotas{job="raftkv-well",instance="n1",raftkv_state="ok"}', values: 3x8 }
    alert_rule_test:
      - { alertname: QuotaNearlyFull, eval_time: 5m, exp_alerts: [] }
      - alertname: QuotaNearlyFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv }
            exp_annotations:
              summary: a prefix in raftkv has reached 80 % of its quota
              runbook: docs/operating/quotas.md
  - name: QuotaFull
    interval: 30s
    input_series:
      - { series: 'raftkv_quotas{job="raftkv",instance="n1",raftkv_state="full"}', values: 0 1 0 1 0 1 0 1 0 1 0 1 0 1 }
      - { series: 'raftkv_quotas{job="raftkv-well",instance="n1",raftkv_state="full"}', values: 0 1 0x11 }
      - { series: 'raftkv_quotas{job="raftkv-well",instance="n1",raftkv_state="near"}', values: 1x13 }
    alert_rule_test:
      - { alertname: QuotaFull, eval_time: 5m, exp_alerts: [] }
      - alertname: QuotaFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv }
            exp_annotations:
              summary: a prefix in raftkv has reached its quota
              description: Puts that add to it are refused.
              runbook: docs/operating/quotas.md
  - name: SecurityAlarm
    interval: 1m
    input_series:
      - { series: 'raftkv_security_alarms{job="raftkv",instance="n1",raftkv_kind="certificate-broken"}', values: 1x17 }
      - { series: 'raftkv_security_alarms{job="raftkv-well",instance="n1",raftkv_kind="certificate-broken"}', values: 0x17 }
      - { series: 'raftkv_security_alarms{job="raftkv",instance="n1",raftkv_kind="stream-limit"}', values: 1x17 }
    alert_rule_test:
      - { alertname: SecurityAlarm, eval_time: 4m, exp_alerts: [] }
      - alertname: SecurityAlarm
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1, raftkv_kind: certificate-broken }
            exp_annotations:
              summary: n1 has raised the alarm certificate-broken
              runbook: docs/operating/security.md
  - name: CertificateExpires
    interval: 1m
    input_series:
      - { series: 'raftkv_tls_certificate_remaining_seconds{job="raftkv",instance="n1"}', values: 259199x17 }
      - { series: 'raftkv_tls_certificate_remaining_seconds{job="raftkv-well",instance="n1"}', values: 259200x17 }
    alert_rule_test:
      - { alertname: CertificateExpires, eval_time: 4m, exp_alerts: [] }
      - alertname: CertificateExpires
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: page, job: raftkv, instance: n1 }
            exp_annotations:
              summary: a certificate of n1 expires within three days
              runbook: docs/operating/tls.md#renew
  - name: PlainTextAllowed
    interval: 1m
    input_series:
      - { series: 'raftkv_tls_plain_allowed{job="raftkv",instance="n1"}', values: 1x372 }
      - { series: 'raftkv_tls_plain_allowed{job="raftkv-well",instance="n1"}', values: 0x372 }
    alert_rule_test:
      - { alertname: PlainTextAllowed, eval_time: 359m, exp_alerts: [] }
      - alertname: PlainTextAllowed
        eval_time: 372m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 has TLS, and still allows plain text
              runbook: docs/operating/tls.md#move-a-running-cluster-to-tls
  - name: LimitReached
    interval: 1m
    input_series:
      - { series: 'raftkv_security_alarms{job="raftkv",instance="n1",raftkv_kind="stream-limit"}', values: 0 0 1 0x14 }
      - { series: 'raftkv_security_alarms{job="raftkv",instance="n1",raftkv_kind="certificate-broken"}', values: 1x17 }
      - { series: 'raftkv_security_alarms{job="raftkv-well",instance="n1",raftkv_kind="stream-limit"}', values: 0x17 }
    alert_rule_test:
      - { alertname: LimitReached, eval_time: 2m, exp_alerts: [] }
      - alertname: LimitReached
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1, raftkv_kind: stream-limit }
            exp_annotations:
              summary: n1 has reached a limit, and raised the alarm stream-limit
              runbook: docs/operating/monitoring.md#at-a-limit
      - { alertname: LimitReached, eval_time: 14m, exp_alerts: [] }
  - name: ConnectionsRefused
    interval: 1m
    input_series:
      - { series: 'raftkv_server_connections_refused_total{job="raftkv",instance="n1"}', values: 0+1x22 }
      - { series: 'raftkv_server_connections_refused_total{job="raftkv-well",instance="n1"}', values: 0+0x22 }
    alert_rule_test:
      - { alertname: ConnectionsRefused, eval_time: 9m, exp_alerts: [] }
      - alertname: ConnectionsRefused
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 refuses connections
              description: "Clients are opening more than `--max-connections` or the open file limit allows."
              runbook: docs/operating/monitoring.md#at-the-connection-limit
  - name: RequestsRefused
    interval: 1m
    input_series:
      - { series: 'raftkv_server_request_duration_seconds_count{job="raftkv",instance="n1",http_response_status_code="429"}', values: 0+1x22 }
      - { series: 'raftkv_server_request_duration_seconds_count{job="raftkv-well",instance="n1",http_response_status_code="429"}', values: 0+0x22 }
    alert_rule_test:
      - { alertname: RequestsRefused, eval_time: 9m, exp_alerts: [] }
      - alertname: RequestsRefused
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: n1 rejects requests with status 429
              runbook: docs/operating/monitoring.md#why-is-it-slow
  - name: CallsWaitForMemory
    interval: 1m
    input_series:
      - { series: 'raftkv_memory_pool_waiters{job="raftkv",instance="n1",raftkv_use="answers"}', values: 3+0x22 }
      - { series: 'raftkv_memory_pool_waiters{job="raftkv-well",instance="n1",raftkv_use="answers"}', values: 0+0x22 }
    alert_rule_test:
      - { alertname: CallsWaitForMemory, eval_time: 9m, exp_alerts: [] }
      - alertname: CallsWaitForMemory
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: calls keep waiting for memory on n1
              runbook: docs/operating/memory.md#the-request-pool
  - name: WritesSlow
    interval: 1m
    input_series:
      - { series: 'raftkv_write_duration_seconds_bucket{job="raftkv",instance="n1",le="1"}', values: 0+90x27 }
      - { series: 'raftkv_write_duration_seconds_bucket{job="raftkv",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_duration_seconds_bucket{job="raftkv",instance="n1",le="+Inf"}', values: 0+100x27 }
      - { series: 'raftkv_write_duration_seconds_bucket{job="raftkv-well",instance="n1",le="1"}', values: 0+100x27 }
      - { series: 'raftkv_write_duration_seconds_bucket{job="raftkv-well",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_duration_seconds_bucket{job="raftkv-well",instance="n1",le="+Inf"}', values: 0+100x27 }
    alert_rule_test:
      - { alertname: WritesSlow, eval_time: 14m, exp_alerts: [] }
      - alertname: WritesSlow
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: writes are slow on n1
              runbook: docs/operating/monitoring.md#why-is-it-slow
  - name: PersistSlow
    interval: 1m
    input_series:
      - { series: 'raftkv_write_persist_duration_seconds_bucket{job="raftkv",instance="n1",le="0.5"}', values: 0+90x27 }
      - { series: 'raftkv_write_persist_duration_seconds_bucket{job="raftkv",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_persist_duration_seconds_bucket{job="raftkv",instance="n1",le="+Inf"}', values: 0+100x27 }
      - { series: 'raftkv_write_persist_duration_seconds_bucket{job="raftkv-well",instance="n1",le="0.5"}', values: 0+100x27 }
      - { series: 'raftkv_write_persist_duration_seconds_bucket{job="raftkv-well",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_persist_duration_seconds_bucket{job="raftkv-well",instance="n1",le="+Inf"}', values: 0+100x27 }
    alert_rule_test:
      - { alertname: PersistSlow, eval_time: 14m, exp_alerts: [] }
      - alertname: PersistSlow
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: writes wait for the Raft log on n1
              runbook: docs/operating/monitoring.md#why-is-it-slow
  - name: CommitSlow
    interval: 1m
    input_series:
      - { series: 'raftkv_write_commit_duration_seconds_bucket{job="raftkv",instance="n1",le="0.5"}', values: 0+90x27 }
      - { series: 'raftkv_write_commit_duration_seconds_bucket{job="raftkv",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_commit_duration_seconds_bucket{job="raftkv",instance="n1",le="+Inf"}', values: 0+100x27 }
      - { series: 'raftkv_write_commit_duration_seconds_bucket{job="raftkv-well",instance="n1",le="0.5"}', values: 0+100x27 }
      - { series: 'raftkv_write_commit_duration_seconds_bucket{job="raftkv-well",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_commit_duration_seconds_bucket{job="raftkv-well",instance="n1",le="+Inf"}', values: 0+100x27 }
    alert_rule_test:
      - { alertname: CommitSlow, eval_time: 14m, exp_alerts: [] }
      - alertname: CommitSlow
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: writes wait for a quorum on n1
              runbook: docs/operating/monitoring.md#why-is-it-slow
  - name: ApplySlow
    interval: 1m
    input_series:
      - { series: 'raftkv_write_apply_duration_seconds_bucket{job="raftkv",instance="n1",le="0.5"}', values: 0+90x27 }
      - { series: 'raftkv_write_apply_duration_seconds_bucket{job="raftkv",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_apply_duration_seconds_bucket{job="raftkv",instance="n1",le="+Inf"}', values: 0+100x27 }
      - { series: 'raftkv_write_apply_duration_seconds_bucket{job="raftkv-well",instance="n1",le="0.5"}', values: 0+100x27 }
      - { series: 'raftkv_write_apply_duration_seconds_bucket{job="raftkv-well",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_apply_duration_seconds_bucket{job="raftkv-well",instance="n1",le="+Inf"}', values: 0+100x27 }
    alert_rule_test:
      - { alertname: ApplySlow, eval_time: 14m, exp_alerts: [] }
      - alertname: ApplySlow
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: writes wait for the stores on n1
              runbook: docs/operating/monitoring.md#why-is-it-slow
  - name: ReplySlow
    interval: 1m
    input_series:
      - { series: 'raftkv_write_reply_duration_seconds_bucket{job="raftkv",instance="n1",le="0.5"}', values: 0+90x27 }
      - { series: 'raftkv_write_reply_duration_seconds_bucket{job="raftkv",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_reply_duration_seconds_bucket{job="raftkv",instance="n1",le="+Inf"}', values: 0+100x27 }
      - { series: 'raftkv_write_reply_duration_seconds_bucket{job="raftkv-well",instance="n1",le="0.5"}', values: 0+100x27 }
      - { series: 'raftkv_write_reply_duration_seconds_bucket{job="raftkv-well",instance="n1",le="10"}', values: 0+100x27 }
      - { series: 'raftkv_write_reply_duration_seconds_bucket{job="raftkv-well",instance="n1",le="+Inf"}', values: 0+100x27 }
    alert_rule_test:
      - { alertname: ReplySlow, eval_time: 14m, exp_alerts: [] }
      - alertname: ReplySlow
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: ticket, job: raftkv, instance: n1 }
            exp_annotations:
              summary: responses wait to be sent on n1
              runbook: docs/operating/monitoring.md#why-is-it-slow

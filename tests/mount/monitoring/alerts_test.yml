# For `promtool test rules`: a healthy cluster raises no alert, and each fault raises its own.
rule_files: [../../../packaging/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy, busy cluster
    interval: 1m
    input_series:
      - {series: 'gabion_node_info{instance="a"}', values: 1x120}
      - {series: 'gabion_cluster_health{instance="a"}', values: 0x120}
      - {series: 'up{job="gabion-node", instance="a"}', values: 1x120}
      - {series: 'gabion_shard_snapshot_bytes{instance="b", shard="1"}', values: 900x120}
      - {series: 'gabion_shard_trash_bytes{instance="b", shard="1"}', values: 900x120}
      - {series: 'gabion_quota_used_bytes{instance="b", kind="user", id="7"}', values: 80x120}
      - {series: 'gabion_quota_limit_bytes{instance="b", kind="user", id="7"}', values: 100x120}
      - {series: 'gabion_quota_used_files{instance="b", kind="user", id="7"}', values: 80x120}
      - {series: 'gabion_quota_limit_files{instance="b", kind="user", id="7"}', values: 100x120}
      - {series: 'gabion_snapshot_schedules_missed{instance="b"}', values: 0x120}
      - {series: 'gabion_mirrors_late{instance="b"}', values: 0x120}
      - {series: 'gabion_backup_late{instance="b", command="send"}', values: 0x120}
      - {series: 'gabion_backup_late{instance="b", command="verify"}', values: 0x120}
      - {series: 'gabion_backup_failed{instance="b", command="send"}', values: 0x120}
      - {series: 'up{job="other", instance="z"}', values: 0x120}
      - {series: 'gabion_raft_leader{instance="a", shard="0"}', values: 1x120}
      - {series: 'gabion_raft_leader{instance="b", shard="0"}', values: 0x120}
      - {series: 'gabion_raft_term{instance="a", shard="0"}', values: 3x100 4x20}
      - {series: 'gabion_shard_repair_objects{instance="a", shard="0"}', values: 500-1x120}
      - {series: 'gabion_shard_endangered_objects{instance="a", shard="0"}', values: 0x120}
      - {series: 'gabion_shard_lost_objects{instance="a", shard="0"}', values: 0x120}
      - {series: 'gabion_repair_restored_bytes_total{instance="a"}', values: 0+1000x120}
      - {series: 'gabion_space_total_bytes{instance="a"}', values: 1000x120}
      - {series: 'gabion_space_available_bytes{instance="a"}', values: 900-1x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="a", le="1"}', values: 0+99x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="a", le="5"}', values: 0+100x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="a", le="+Inf"}', values: 0+100x120}
      - {series: 'gabion_scrub_damaged_blocks_total{instance="a"}', values: 0x120}
      - {series: 'gabion_orphan_blocks_held{instance="a"}', values: 0x120}
      - {series: 'gabion_mount_degraded_writes_total{instance="m"}', values: 7x120}
      - {series: 'gabion_mount_session_alive{instance="m"}', values: 1x120}
      - {series: 'gabion_fuse_request_errors_total{instance="m", error="ENOENT"}', values: 0+9x120}
      - {series: 'gabion_fuse_request_errors_total{instance="m", error="EIO"}', values: 2x120}
      - {series: 'gabion_s3_healthy{instance="s"}', values: 1x120}
      - {series: 'gabion_s3_event_gap_timestamp_seconds{instance="s", webhook="a"}', values: 0x120}
      - {series: 'gabion_s3_event_delay_seconds{instance="s", webhook="a"}', values: 2x120}
      - {series: 'gabion_s3_event_failures_total{instance="s", webhook="a"}', values: 0+1x120}
      - {series: 'gabion_s3_events_total{instance="s", webhook="a"}', values: 0+9x120}
      - {series: 'gabion_link_fault{instance="a", peer="all", fault="none"}', values: 0x120}
      - {series: 'gabion_node_slow{instance="a", peer="1", host="a", part="none"}', values: 0x120}
      - {series: 'gabion_space_full{instance="e"}', values: 0x120}
      - {series: 'gabion_metadata_space_full{instance="e"}', values: 0x120}
      - {series: 'gabion_metadata_space_total_bytes{instance="a"}', values: 1000x120}
      - {series: 'gabion_metadata_space_available_bytes{instance="a"}', values: 900x120}
      - {series: 'gabion_certificate_expiry_timestamp_seconds{instance="a", certificate="identity"}', values: 3000000x120}
      - {series: 'gabion_certificate_expiry_timestamp_seconds{instance="a", certificate="authority"}', values: 20000000x120}
      - {series: 'gabion_caller_certificate_expiry_timestamp_seconds{instance="a", identity="admin/ann"}', values: 3000000x120}
      - {series: 'gabion_caller_certificate_expiry_timestamp_seconds{instance="e", identity="admin/ann"}', values: 90000x120}
      - {series: 'gabion_clock_offset_seconds{instance="m"}', values: 1x120}
      - {series: 'gabion_clock_agreed{instance="a"}', values: 1x120}
      - {series: 'gabion_disk_failing{instance="a"}', values: 0x120}
      - {series: 'gabion_certificate_renewal_failing{instance="a"}', values: 0x120}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 120m, exp_samples: []}

  - name: the health of each cluster
    interval: 1m
    input_series:
      - {series: 'gabion_node_info{cluster="unscraped"}', values: 1x30}
      - {series: 'gabion_cluster_health{cluster="unchecked"}', values: 1x30}
      - {series: 'gabion_cluster_health{cluster="split", instance="a"}', values: 2x30}
      - {series: 'gabion_cluster_health{cluster="split", instance="isolated"}', values: 3x30}
      - {series: 'gabion_cluster_health{cluster="bare"}', values: 3x30}
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="GabionClusterHealthUnknown", cluster="unscraped"}', value: 1}
          - {labels: '{alertname="GabionClusterHealthUnknown", cluster="unchecked"}', value: 1}
          - {labels: '{alertname="GabionClusterDegraded", cluster="split"}', value: 1}
          - {labels: '{alertname="GabionClusterDegraded", cluster="bare"}', value: 1}
          - {labels: '{alertname="GabionClusterAtRisk", cluster="bare"}', value: 1}

  - name: classes and durability
    interval: 1m
    input_series:
      - {series: 'gabion_class_spilling{class="ssd"}', values: 1x70}
      - {series: 'gabion_class_available_bytes{class="ssd"}', values: 50x70}
      - {series: 'gabion_class_total_bytes{class="ssd"}', values: 1000x70}
      - {series: 'gabion_class_losable_nodes{class="ssd"}', values: 0x70}
      - {series: 'gabion_class_nodes_down{class="ssd"}', values: 2x70}
      - {series: 'gabion_class_spilling{class="hdd"}', values: 0x70}
      - {series: 'gabion_class_available_bytes{class="hdd"}', values: 500x70}
      - {series: 'gabion_class_total_bytes{class="hdd"}', values: 1000x70}
      - {series: 'gabion_class_losable_nodes{class="hdd"}', values: 1x70}
      - {series: 'gabion_class_nodes_down{class="hdd"}', values: 1x70}
      - {series: 'gabion_cluster_durability_nines{cluster="low"}', values: 8.4x70}
      - {series: 'gabion_cluster_min_nines{cluster="low"}', values: 11x70}
      - {series: 'gabion_cluster_durability_nines{cluster="content"}', values: 8.4x70}
      - {series: 'gabion_cluster_min_nines{cluster="content"}', values: 0x70}
    promql_expr_test:
      - expr: count by (alertname, cluster, class) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="GabionDurabilityLow", cluster="low"}', value: 1}
          - {labels: '{alertname="GabionClassSpilling", class="ssd"}', value: 1}
          - {labels: '{alertname="GabionClassNearlyFull", class="ssd"}', value: 1}
          - {labels: '{alertname="GabionClassAtRisk", class="ssd"}', value: 1}

  - name: every fault
    interval: 1m
    input_series:
      - {series: 'up{job="gabion-node", instance="a"}', values: 0x120}
      - {series: 'gabion_raft_leader{instance="b", shard="0"}', values: 0x120}
      - {series: 'gabion_shard_snapshot_bytes{instance="b", shard="1"}', values: 900x120}
      - {series: 'gabion_shard_trash_bytes{instance="b", shard="1"}', values: 900x120}
      - {series: 'gabion_quota_used_bytes{instance="b", kind="user", id="7"}', values: 95x120}
      - {series: 'gabion_quota_limit_bytes{instance="b", kind="user", id="7"}', values: 100x120}
      - {series: 'gabion_quota_used_files{instance="b", kind="user", id="7"}', values: 95x120}
      - {series: 'gabion_quota_limit_files{instance="b", kind="user", id="7"}', values: 100x120}
      - {series: 'gabion_snapshot_schedules_missed{instance="b"}', values: 1x120}
      - {series: 'gabion_mirrors_late{instance="b"}', values: 1x120}
      - {series: 'gabion_backup_late{instance="b", command="send"}', values: 1x120}
      - {series: 'gabion_backup_late{instance="b", command="verify"}', values: 1x120}
      - {series: 'gabion_backup_failed{instance="b", command="send"}', values: 1x120}
      - {series: 'gabion_raft_term{instance="b", shard="0"}', values: 3+1x120}
      - {series: 'gabion_shard_repair_objects{instance="b", shard="1"}', values: 500x120}
      - {series: 'gabion_shard_endangered_objects{instance="b", shard="1"}', values: 5x120}
      - {series: 'gabion_shard_lost_objects{instance="b", shard="1"}', values: 1x120}
      - {series: 'gabion_repair_restored_bytes_total{instance="b"}', values: 1000x120}
      - {series: 'gabion_space_total_bytes{instance="b"}', values: 1000x120}
      - {series: 'gabion_space_available_bytes{instance="b"}', values: 170-1x120}
      - {series: 'gabion_space_total_bytes{instance="c"}', values: 1000x120}
      - {series: 'gabion_space_available_bytes{instance="c"}', values: 0x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="b", le="1"}', values: 0+50x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="b", le="5"}', values: 0+100x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="b", le="+Inf"}', values: 0+100x120}
      - {series: 'gabion_scrub_damaged_blocks_total{instance="b"}', values: 0x60 1x60}
      - {series: 'gabion_orphan_blocks_held{instance="b"}', values: 900x120}
      - {series: 'gabion_mount_degraded_writes_total{instance="m"}', values: 0+1x120}
      - {series: 'gabion_mount_session_alive{instance="m"}', values: 0x120}
      - {series: 'gabion_fuse_request_errors_total{instance="m", error="EIO"}', values: _x115 1x5}
      - {series: 'gabion_s3_healthy{instance="s"}', values: 0x120}
      - {series: 'gabion_s3_event_gap_timestamp_seconds{instance="s", webhook="a"}', values: 7000x120}
      - {series: 'gabion_s3_event_delay_seconds{instance="s", webhook="a"}', values: 900x120}
      - {series: 'gabion_s3_event_failures_total{instance="s", webhook="b"}', values: 0+1x120}
      - {series: 'gabion_link_fault{instance="b", peer="4", fault="packet_loss"}', values: 1x120}
      - {series: 'gabion_node_slow{instance="b", peer="2", host="b", part="disk", path="/srv/2"}', values: 1x120}
      - {series: 'gabion_node_slow{instance="c", peer="2", host="b", part="disk", path="/srv/2"}', values: 1x120}
      - {series: 'gabion_space_full{instance="e"}', values: 1x120}
      - {series: 'gabion_metadata_space_full{instance="e"}', values: 1x120}
      - {series: 'gabion_metadata_space_total_bytes{instance="d"}', values: 1000x120}
      - {series: 'gabion_metadata_space_available_bytes{instance="d"}', values: 50x120}
      - {series: 'gabion_certificate_expiry_timestamp_seconds{instance="d", certificate="identity"}', values: 2000000x120}
      - {series: 'gabion_certificate_expiry_timestamp_seconds{instance="d", certificate="authority"}', values: 9000000x120}
      - {series: 'gabion_caller_certificate_expiry_timestamp_seconds{instance="d", identity="admin/ann"}', values: 2000000x120}
      - {series: 'gabion_caller_certificate_expiry_timestamp_seconds{instance="e", identity="admin/ann"}', values: 90000x120}
      - {series: 'gabion_clock_offset_seconds{instance="m"}', values: -600x120}
      - {series: 'gabion_clock_agreed{instance="d"}', values: 0x120}
      - {series: 'gabion_disk_failing{instance="d"}', values: 1x120}
      - {series: 'gabion_certificate_renewal_failing{instance="d"}', values: 1x120}
      - {series: 'gabion_fuse_request_errors_total{instance="m", error="ENOSPC"}', values: _x115 1x5}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 120m
        exp_samples:
          - {labels: '{alertname="GabionObjectsLost"}', value: 1}
          - {labels: '{alertname="GabionObjectsEndangered"}', value: 1}
          - {labels: '{alertname="GabionRepairStalled"}', value: 1}
          - {labels: '{alertname="GabionDegradedWrites"}', value: 1}
          - {labels: '{alertname="GabionMassDeletionAlarm", instance="b"}', value: 1}
          - {labels: '{alertname="GabionShardWithoutLeader"}', value: 1}
          - {labels: '{alertname="GabionFrequentElections"}', value: 1}
          - {labels: '{alertname="GabionNodeSlow"}', value: 1}
          - {labels: '{alertname="GabionLinkFaulty", instance="b"}', value: 1}
          - {labels: '{alertname="GabionTargetDown", instance="a"}', value: 1}
          - {labels: '{alertname="GabionDiskFull", instance="c"}', value: 1}
          - {labels: '{alertname="GabionDiskNearlyFull", instance="b"}', value: 1}
          - {labels: '{alertname="GabionDiskFillingUp", instance="b"}', value: 1}
          - {labels: '{alertname="GabionSnapshotScheduleMissed"}', value: 1}
          - {labels: '{alertname="GabionMirrorLate"}', value: 1}
          - {labels: '{alertname="GabionBackupLate"}', value: 1}
          - {labels: '{alertname="GabionBackupUnverified"}', value: 1}
          - {labels: '{alertname="GabionBackupFailed"}', value: 1}
          - {labels: '{alertname="GabionSpaceKept"}', value: 1}
          - {labels: '{alertname="GabionQuotaBytesNearlyUsed"}', value: 1}
          - {labels: '{alertname="GabionQuotaFilesNearlyUsed"}', value: 1}
          - {labels: '{alertname="GabionDiskSlow", instance="b"}', value: 1}
          - {labels: '{alertname="GabionDiskFailing", instance="d"}', value: 1}
          - {labels: '{alertname="GabionDamagedBlocks", instance="b"}', value: 1}
          - {labels: '{alertname="GabionClientDisconnected", instance="m"}', value: 1}
          - {labels: '{alertname="GabionMountIOErrors", instance="m"}', value: 1}
          - {labels: '{alertname="GabionGatewayUnhealthy", instance="s"}', value: 1}
          - {labels: '{alertname="GabionEventsLost", instance="s"}', value: 1}
          - {labels: '{alertname="GabionEventsLate"}', value: 2}
          - {labels: '{alertname="GabionDiskFull", instance="e"}', value: 1}
          - {labels: '{alertname="GabionMetadataDiskFull", instance="e"}', value: 1}
          - {labels: '{alertname="GabionMetadataDiskNearlyFull", instance="d"}', value: 1}
          - {labels: '{alertname="GabionMountOutOfSpace", instance="m"}', value: 1}
          - {labels: '{alertname="GabionCertificateExpiring", instance="d"}', value: 1}
          - {labels: '{alertname="GabionCallerCertificateExpiring"}', value: 1}
          - {labels: '{alertname="GabionClockSkew", instance="m"}', value: 1}
          - {labels: '{alertname="GabionNoAgreedTime"}', value: 1}
          - {labels: '{alertname="GabionAuthorityExpiring"}', value: 1}
          - {labels: '{alertname="GabionCertificateRenewalFailing", instance="d"}', value: 1}

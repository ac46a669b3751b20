# For `promtool test rules`: a healthy cluster raises no alert, and each fault raises its own.
rule_files: [../../../packaging/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy, busy cluster
    interval: 1m
    input_series:
      - {series: 'gabion_node_info{instance="a"}', values: 1x120}
      - {series: 'gabion_cluster_health{instance="a"}', values: 0x120}
      - {series: 'gabion_cluster_condition{condition="disk_full", severity="critical"}', values: 0x120}
      - {series: 'up{job="gabion-node", instance="a"}', values: 1x120}
      - {series: 'up{job="other", instance="z"}', values: 0x120}
      - {series: 'gabion_raft_term{instance="a", shard="0"}', values: 3x100 4x20}
      - {series: 'gabion_shard_repair_objects{instance="a", shard="0"}', values: 500-1x120}
      - {series: 'gabion_shard_lost_objects{instance="a", shard="0"}', values: 0x120}
      - {series: 'gabion_repair_restored_bytes_total{instance="a"}', values: 0+1000x120}
      - {series: 'gabion_space_total_bytes{instance="a"}', values: 1000x120}
      - {series: 'gabion_space_available_bytes{instance="a"}', values: 900-1x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="a", le="1"}', values: 0+99x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="a", le="5"}', values: 0+100x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="a", le="+Inf"}', values: 0+100x120}
      - {series: 'gabion_scrub_damaged_blocks_total{instance="a"}', values: 0x120}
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
      - {series: 'gabion_certificate_expiry_timestamp_seconds{instance="a", certificate="identity"}', values: 3000000x120}
      - {series: 'gabion_clock_offset_seconds{instance="m"}', values: 1x120}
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

  - name: each condition raises one alert
    interval: 1m
    input_series:
      - {series: 'gabion_cluster_condition{condition="objects_lost", severity="critical"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="objects_endangered", severity="critical"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="mass_deletion", severity="critical"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="no_leader", severity="critical"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="durability_low", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="class_spilling", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="class_nearly_full", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="class_at_risk", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="disk_full", severity="critical"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="disk_nearly_full", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="metadata_disk_full", severity="critical"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="metadata_disk_nearly_full", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="space_kept", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="disk_failing", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="slow_disk", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="slow_link", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="no_agreed_time", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="schedule_missed", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="mirror_late", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="backup_late", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="backup_unverified", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="backup_failed", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="quota_bytes", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="quota_files", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="caller_expiring", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="authority_expiring", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="link_faulty", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="clock_skew", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="certificate_expiring", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="renewal_failing", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="key_missing", severity="warning"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="narrow_data", severity="info"}', values: 1x70}
    promql_expr_test:
      - expr: count by (alertname, condition) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="GabionObjectsLost", condition="objects_lost"}', value: 1}
          - {labels: '{alertname="GabionObjectsEndangered", condition="objects_endangered"}', value: 1}
          - {labels: '{alertname="GabionMassDeletionAlarm", condition="mass_deletion"}', value: 1}
          - {labels: '{alertname="GabionShardWithoutLeader", condition="no_leader"}', value: 1}
          - {labels: '{alertname="GabionDurabilityLow", condition="durability_low"}', value: 1}
          - {labels: '{alertname="GabionClassSpilling", condition="class_spilling"}', value: 1}
          - {labels: '{alertname="GabionClassNearlyFull", condition="class_nearly_full"}', value: 1}
          - {labels: '{alertname="GabionClassAtRisk", condition="class_at_risk"}', value: 1}
          - {labels: '{alertname="GabionDiskFull", condition="disk_full"}', value: 1}
          - {labels: '{alertname="GabionDiskNearlyFull", condition="disk_nearly_full"}', value: 1}
          - {labels: '{alertname="GabionMetadataDiskFull", condition="metadata_disk_full"}', value: 1}
          - {labels: '{alertname="GabionMetadataDiskNearlyFull", condition="metadata_disk_nearly_full"}', value: 1}
          - {labels: '{alertname="GabionSpaceKept", condition="space_kept"}', value: 1}
          - {labels: '{alertname="GabionDiskFailing", condition="disk_failing"}', value: 1}
          - {labels: '{alertname="GabionNodeSlow", condition="slow_disk"}', value: 1}
          - {labels: '{alertname="GabionNodeSlow", condition="slow_link"}', value: 1}
          - {labels: '{alertname="GabionNoAgreedTime", condition="no_agreed_time"}', value: 1}
          - {labels: '{alertname="GabionSnapshotScheduleMissed", condition="schedule_missed"}', value: 1}
          - {labels: '{alertname="GabionMirrorLate", condition="mirror_late"}', value: 1}
          - {labels: '{alertname="GabionBackupLate", condition="backup_late"}', value: 1}
          - {labels: '{alertname="GabionBackupUnverified", condition="backup_unverified"}', value: 1}
          - {labels: '{alertname="GabionBackupFailed", condition="backup_failed"}', value: 1}
          - {labels: '{alertname="GabionQuotaBytesNearlyUsed", condition="quota_bytes"}', value: 1}
          - {labels: '{alertname="GabionQuotaFilesNearlyUsed", condition="quota_files"}', value: 1}
          - {labels: '{alertname="GabionCallerCertificateExpiring", condition="caller_expiring"}', value: 1}
          - {labels: '{alertname="GabionAuthorityExpiring", condition="authority_expiring"}', value: 1}
          - {labels: '{alertname="GabionLinkFaulty", condition="link_faulty"}', value: 1}
          - {labels: '{alertname="GabionClockSkew", condition="clock_skew"}', value: 1}
          - {labels: '{alertname="GabionCertificateExpiring", condition="certificate_expiring"}', value: 1}
          - {labels: '{alertname="GabionCertificateRenewalFailing", condition="renewal_failing"}', value: 1}
          - {labels: '{alertname="GabionOtherCondition", condition="key_missing"}', value: 1}

  - name: a node that is cut off neither raises nor hides an alert
    interval: 1m
    input_series:
      - {series: 'gabion_cluster_condition{condition="no_leader", severity="critical", instance="isolated"}', values: 1x70}
      - {series: 'gabion_cluster_condition{condition="no_leader", severity="critical", instance="a"}', values: 0x70}
      - {series: 'gabion_cluster_condition{condition="objects_lost", severity="critical", instance="a", text="t", advice="a"}', values: 1x70}
      - {series: 'gabion_node_info{instance="isolated"}', values: 1x70}
      - {series: 'gabion_link_fault{instance="isolated"}', values: 1x70}
      - {series: 'gabion_cluster_health{instance="a"}', values: 0x70}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 70m
        exp_samples: [{labels: '{alertname="GabionObjectsLost"}', value: 1}]
    alert_rule_test:
      - alertname: GabionObjectsLost
        eval_time: 70m
        exp_alerts:
          - exp_labels: {condition: objects_lost, severity: critical, text: t, advice: a}
            exp_annotations: {summary: t, description: a. The command gabion status has the details.}

  - name: faults of single targets, and trends
    interval: 1m
    input_series:
      - {series: 'up{job="gabion-node", instance="a"}', values: 0x120}
      - {series: 'gabion_raft_term{instance="b", shard="0"}', values: 3+1x120}
      - {series: 'gabion_shard_repair_objects{instance="b", shard="1"}', values: 500x120}
      - {series: 'gabion_shard_lost_objects{instance="b", shard="1"}', values: 1x120}
      - {series: 'gabion_repair_restored_bytes_total{instance="b"}', values: 1000x120}
      - {series: 'gabion_space_total_bytes{instance="b"}', values: 1000x120}
      - {series: 'gabion_space_available_bytes{instance="b"}', values: 170-1x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="b", le="1"}', values: 0+50x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="b", le="5"}', values: 0+100x120}
      - {series: 'gabion_block_sync_seconds_bucket{instance="b", le="+Inf"}', values: 0+100x120}
      - {series: 'gabion_scrub_damaged_blocks_total{instance="b"}', values: 0x60 1x60}
      - {series: 'gabion_mount_degraded_writes_total{instance="m"}', values: 0+1x120}
      - {series: 'gabion_mount_session_alive{instance="m"}', values: 0x120}
      - {series: 'gabion_fuse_request_errors_total{instance="m", error="EIO"}', values: _x115 1x5}
      - {series: 'gabion_s3_healthy{instance="s"}', values: 0x120}
      - {series: 'gabion_s3_event_gap_timestamp_seconds{instance="s", webhook="a"}', values: 7000x120}
      - {series: 'gabion_s3_event_delay_seconds{instance="s", webhook="a"}', values: 900x120}
      - {series: 'gabion_s3_event_failures_total{instance="s", webhook="b"}', values: 0+1x120}
      - {series: 'gabion_link_fault{instance="b", peer="4", fault="packet_loss"}', values: 1x120}
      - {series: 'gabion_certificate_expiry_timestamp_seconds{instance="d", certificate="identity"}', values: 2000000x120}
      - {series: 'gabion_clock_offset_seconds{instance="m"}', values: -600x120}
      - {series: 'gabion_certificate_renewal_failing{instance="d"}', values: 1x120}
      - {series: 'gabion_fuse_request_errors_total{instance="m", error="ENOSPC"}', values: _x115 1x5}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 120m
        exp_samples:
          - {labels: '{alertname="GabionRepairStalled"}', value: 1}
          - {labels: '{alertname="GabionDegradedWrites"}', value: 1}
          - {labels: '{alertname="GabionFrequentElections"}', value: 1}
          - {labels: '{alertname="GabionLinkFaulty", instance="b"}', value: 1}
          - {labels: '{alertname="GabionTargetDown", instance="a"}', value: 1}
          - {labels: '{alertname="GabionDiskFillingUp", instance="b"}', value: 1}
          - {labels: '{alertname="GabionDiskSlow", instance="b"}', value: 1}
          - {labels: '{alertname="GabionDamagedBlocks", instance="b"}', value: 1}
          - {labels: '{alertname="GabionClientDisconnected", instance="m"}', value: 1}
          - {labels: '{alertname="GabionMountIOErrors", instance="m"}', value: 1}
          - {labels: '{alertname="GabionGatewayUnhealthy", instance="s"}', value: 1}
          - {labels: '{alertname="GabionEventsLost", instance="s"}', value: 1}
          - {labels: '{alertname="GabionEventsLate"}', value: 2}
          - {labels: '{alertname="GabionMountOutOfSpace", instance="m"}', value: 1}
          - {labels: '{alertname="GabionCertificateExpiring", instance="d"}', value: 1}
          - {labels: '{alertname="GabionClockSkew", instance="m"}', value: 1}
          - {labels: '{alertname="GabionCertificateRenewalFailing", instance="d"}', value: 1}

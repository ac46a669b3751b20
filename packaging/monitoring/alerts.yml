# Prometheus alerting rules for Gabion. See docs/monitoring.md.
#
# The names of the scrape jobs must begin with "gabion". To watch several clusters with one
# Prometheus, give their targets a label "cluster".
groups:
  # Several nodes export the health. Each counts only what it can verify, so the best view is right.
  - name: gabion-health
    rules:
      - alert: GabionClusterAtRisk
        expr: min by (cluster) (gabion_cluster_health) == 3
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster tolerates no further failure, or is not fully available
          description: Stop no node. "gabion status" gives the reasons.
      - alert: GabionClusterDegraded
        expr: min by (cluster) (gabion_cluster_health) >= 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The cluster is degraded
          description: See "gabion status" for the reasons.
      - alert: GabionClusterHealthUnknown
        expr: >-
          min by (cluster) (gabion_cluster_health) == 1
          or (count by (cluster) (gabion_node_info) unless count by (cluster) (gabion_cluster_health))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: It is not known which failures the cluster survives
          description: See "gabion status", and check that Prometheus scrapes all nodes.

  # The nodes evaluate the conditions of "gabion status", and supply their severity, text and advice.
  - name: gabion-conditions
    rules:
      # A node that is cut off reports false conditions, but rules none out.
      - record: cluster:gabion_cluster_condition:holds
        expr: >-
          max by (cluster, condition, severity, text, advice) (gabion_cluster_condition) == 1
          unless on (cluster, condition) gabion_cluster_condition == 0
      - alert: GabionObjectsLost
        expr: cluster:gabion_cluster_condition:holds{condition="objects_lost"}
        for: 1m
        annotations: &from_the_condition
          summary: "{{ $labels.text }}"
          description: "{{ $labels.advice }}. The command gabion status has the details."
      - alert: GabionObjectsEndangered
        expr: cluster:gabion_cluster_condition:holds{condition="objects_endangered"}
        for: 1m
        annotations: *from_the_condition
      - alert: GabionMassDeletionAlarm
        expr: cluster:gabion_cluster_condition:holds{condition="mass_deletion"}
        annotations: *from_the_condition
      - alert: GabionShardWithoutLeader
        expr: cluster:gabion_cluster_condition:holds{condition="no_leader"}
        for: 1m
        annotations: *from_the_condition
      - alert: GabionDurabilityLow
        expr: cluster:gabion_cluster_condition:holds{condition="durability_low"}
        for: 1h
        annotations: *from_the_condition
      - alert: GabionClassSpilling
        expr: cluster:gabion_cluster_condition:holds{condition="class_spilling"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionClassNearlyFull
        expr: cluster:gabion_cluster_condition:holds{condition="class_nearly_full"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionClassAtRisk
        expr: cluster:gabion_cluster_condition:holds{condition="class_at_risk"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionDiskFull
        expr: cluster:gabion_cluster_condition:holds{condition="disk_full"}
        for: 1m
        annotations: *from_the_condition
      - alert: GabionDiskNearlyFull
        expr: cluster:gabion_cluster_condition:holds{condition="disk_nearly_full"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionMetadataDiskFull
        expr: cluster:gabion_cluster_condition:holds{condition="metadata_disk_full"}
        for: 1m
        annotations: *from_the_condition
      - alert: GabionMetadataDiskNearlyFull
        expr: cluster:gabion_cluster_condition:holds{condition="metadata_disk_nearly_full"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionSpaceKept
        expr: cluster:gabion_cluster_condition:holds{condition="space_kept"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionDiskFailing
        expr: cluster:gabion_cluster_condition:holds{condition="disk_failing"}
        annotations: *from_the_condition
      - alert: GabionNodeSlow
        expr: cluster:gabion_cluster_condition:holds{condition=~"slow_disk|slow_link"}
        for: 3m
        annotations: *from_the_condition
      - alert: GabionNoAgreedTime
        expr: cluster:gabion_cluster_condition:holds{condition="no_agreed_time"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionSnapshotScheduleMissed
        expr: cluster:gabion_cluster_condition:holds{condition="schedule_missed"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionMirrorLate
        expr: cluster:gabion_cluster_condition:holds{condition="mirror_late"}
        for: 5m
        annotations: *from_the_condition
      - alert: GabionBackupLate
        expr: cluster:gabion_cluster_condition:holds{condition="backup_late"}
        for: 5m
        annotations: *from_the_condition
      - alert: GabionBackupUnverified
        expr: cluster:gabion_cluster_condition:holds{condition="backup_unverified"}
        for: 5m
        annotations: *from_the_condition
      - alert: GabionBackupFailed
        expr: cluster:gabion_cluster_condition:holds{condition="backup_failed"}
        for: 5m
        annotations: *from_the_condition
      - alert: GabionQuotaBytesNearlyUsed
        expr: cluster:gabion_cluster_condition:holds{condition="quota_bytes"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionQuotaFilesNearlyUsed
        expr: cluster:gabion_cluster_condition:holds{condition="quota_files"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionCallerCertificateExpiring
        expr: cluster:gabion_cluster_condition:holds{condition="caller_expiring"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionAuthorityExpiring
        expr: cluster:gabion_cluster_condition:holds{condition="authority_expiring"}
        annotations: *from_the_condition
      - alert: GabionLinkFaulty
        expr: cluster:gabion_cluster_condition:holds{condition="link_faulty"}
        for: 3m
        annotations: *from_the_condition
      - alert: GabionClockSkew
        expr: cluster:gabion_cluster_condition:holds{condition="clock_skew"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionCertificateExpiring
        expr: cluster:gabion_cluster_condition:holds{condition="certificate_expiring"}
        for: 10m
        annotations: *from_the_condition
      - alert: GabionCertificateRenewalFailing
        expr: cluster:gabion_cluster_condition:holds{condition="renewal_failing"}
        for: 1h
        annotations: *from_the_condition
      - alert: GabionOtherCondition
        expr: >-
          cluster:gabion_cluster_condition:holds{severity=~"critical|warning"}
          unless on (cluster, condition) ALERTS{alertname!="GabionOtherCondition"}
        for: 15m
        annotations: *from_the_condition

  # These need a history, or concern a single target.
  - name: gabion-nodes
    rules:
      - alert: GabionRepairStalled
        expr: >-
          sum by (cluster) (gabion_shard_repair_objects - gabion_shard_lost_objects) > 0
          and sum by (cluster) (increase(gabion_repair_restored_bytes_total[15m])) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} objects await repair, which makes no progress"
          description: The cluster may have too few nodes or too little space. See "gabion status".
      - alert: GabionDegradedWrites
        expr: sum by (cluster) (increase(gabion_mount_degraded_writes_total[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: New data is stored with reduced redundancy
          description: A node is down, full or unreachable from a client. See "gabion status".
      - alert: GabionFrequentElections
        expr: max by (cluster) (changes(gabion_raft_term[30m])) > 10
        labels: {severity: warning}
        annotations:
          summary: A metadata shard keeps changing its leader
          description: Look for a node with a slow disk, too little CPU or an unreliable network.
      - alert: GabionTargetDown
        expr: up{job=~"gabion.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} ({{ $labels.job }}) does not reply"
          description: Check its host, read its log and start it. See "gabion status".
      - alert: GabionDiskFillingUp
        expr: >-
          predict_linear(gabion_space_available_bytes[1d], 7 * 86400) < 0
          and gabion_space_available_bytes / gabion_space_total_bytes < 0.4
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "At the current rate, {{ $labels.instance }} is full within a week"
          description: Delete files, or add disks.
      - alert: GabionDiskSlow
        expr: >-
          histogram_quantile(0.9, rate(gabion_block_sync_seconds_bucket[10m])) > 1
          or histogram_quantile(0.9, rate(gabion_raft_log_sync_seconds_bucket[10m])) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A tenth of the syncs on {{ $labels.instance }} take more than a second"
          description: The disk is overloaded or failing. Read the kernel's log on its host.
      - alert: GabionDamagedBlocks
        expr: increase(gabion_scrub_damaged_blocks_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The scrub has found damaged blocks on {{ $labels.instance }}"
          description: They are rebuilt automatically. Replace the disk if the damage recurs.

  - name: gabion-clients
    rules:
      - alert: GabionClientDisconnected
        expr: gabion_mount_session_alive == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no session with the cluster"
          description: Check "gabion status", and the network between this client and the nodes.
      - alert: GabionMountIOErrors
        # A series of errors begins with the first error, which increase() alone would miss.
        expr: >-
          sum without (operation, error) (
            increase(gabion_fuse_request_errors_total{error="EIO"}[10m]) > 0
            or (gabion_fuse_request_errors_total{error="EIO"}
                unless gabion_fuse_request_errors_total{error="EIO"} offset 10m))
        labels: {severity: critical}
        annotations:
          summary: "Programs get I/O errors from the mount {{ $labels.instance }}"
          description: Read the mount's log, and see "gabion status".
      - alert: GabionMountOutOfSpace
        expr: >-
          sum without (operation, error) (
            increase(gabion_fuse_request_errors_total{error="ENOSPC"}[10m]) > 0
            or (gabion_fuse_request_errors_total{error="ENOSPC"}
                unless gabion_fuse_request_errors_total{error="ENOSPC"} offset 10m))
        labels: {severity: critical}
        annotations:
          summary: "Writes to the mount {{ $labels.instance }} fail for lack of space"
          description: Delete files, or add disks. See "gabion status".
      - alert: GabionGatewayUnhealthy
        expr: gabion_s3_healthy == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The S3 gateway {{ $labels.instance }} cannot reach the cluster"
          description: Read the gateway's log, and see "gabion status".
      - alert: GabionEventsLost
        expr: (gabion_s3_event_gap_timestamp_seconds > 0) > time() - 3600
        labels: {severity: critical}
        annotations:
          summary: "S3 events for the webhook {{ $labels.webhook }} may be lost"
          description: Read the gateway's log. The receiver must list its buckets again.
      - alert: GabionEventsLate
        # The gateways take turns at a failing webhook.
        expr: >-
          max by (cluster, webhook) (max_over_time(gabion_s3_event_delay_seconds[5m])) > 300
          or (sum by (cluster, webhook) (rate(gabion_s3_event_failures_total[5m])) > 0
              unless sum by (cluster, webhook) (rate(gabion_s3_events_total[5m])) > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "S3 events wait for the webhook {{ $labels.webhook }}"
          description: Check the receiver, and read the gateways' logs. The queue grows meanwhile.

  # For mounts and gateways. The same faults of nodes are conditions.
  - name: gabion-client-hosts
    rules:
      - alert: GabionLinkFaulty
        expr: max_over_time(gabion_link_fault[1m]) > 0 unless on (instance) gabion_node_info
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The link from {{ $labels.instance }} to node {{ $labels.peer }} is faulty: {{ $labels.fault }}"
          description: Check firewalls, cables and the MTU. "gabion status" names the likely cause.
      - alert: GabionClockSkew
        expr: abs(gabion_clock_offset_seconds) > 2 unless on (instance) gabion_node_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          description: Check NTP on that machine.
      - alert: GabionCertificateExpiring
        expr: >-
          gabion_certificate_expiry_timestamp_seconds{certificate!="authority"} - time() < 30 * 86400
          unless on (instance) gabion_node_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in
            {{ $value | humanizeDuration }}
          description: Replace it. See "gabion status".
      - alert: GabionCertificateRenewalFailing
        expr: gabion_certificate_renewal_failing == 1 unless on (instance) gabion_node_info
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot renew its certificate"
          description: Check that a node with authority.pem is up, and read this program's log.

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
      - alert: GabionDurabilityLow
        expr: max by (cluster) (gabion_cluster_durability_nines) < max by (cluster) (gabion_cluster_min_nines)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Some data has only {{ $value | humanize }} nines, fewer than min_nines"
          description: See "gabion durability".

  - name: gabion-classes
    rules:
      - alert: GabionClassSpilling
        expr: max by (cluster, class) (gabion_class_spilling) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "New data for the class {{ $labels.class }} goes to the cold tier"
          description: Its disks are full or down. See "gabion status".
      - alert: GabionClassNearlyFull
        expr: max by (cluster, class) (gabion_class_available_bytes / gabion_class_total_bytes) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The class {{ $labels.class }} has {{ $value | humanizePercentage }} of its space free"
          description: Delete files, or add disks of this class. See "gabion df".
      - alert: GabionClassAtRisk
        expr: >-
          max by (cluster, class) (gabion_class_losable_nodes{class!="unknown"}) == 0
          and min by (cluster, class) (gabion_class_nodes_down) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No further node of the class {{ $labels.class }} may fail"
          description: Bring its nodes back, or replace their disks. See "gabion status".

  - name: gabion-data
    rules:
      - alert: GabionObjectsLost
        expr: sum by (cluster) (gabion_shard_lost_objects) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} objects have lost too many blocks to be read"
          description: >-
            Bring back any node that still has its disk. "gabion fsck" lists the affected files.
      - alert: GabionObjectsEndangered
        expr: sum by (cluster) (gabion_shard_endangered_objects - gabion_shard_lost_objects) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} objects cannot lose another block"
          description: Bring the missing nodes back, and stop no other node. See "gabion status".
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
      - alert: GabionMassDeletionAlarm
        expr: gabion_orphan_blocks_held > 0
        labels: {severity: critical}
        annotations:
          summary: "The metadata has no record of {{ $value }} blocks on {{ $labels.instance }}"
          description: Metadata may be lost. The blocks are kept. See "gabion scrub --help".

  - name: gabion-metadata
    rules:
      - alert: GabionShardWithoutLeader
        expr: count by (cluster) (max by (cluster, shard) (gabion_raft_leader) == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} metadata shards have no leader, so their files are unavailable"
          description: Bring the missing nodes back, and check the network between the nodes.
      - alert: GabionFrequentElections
        expr: max by (cluster) (changes(gabion_raft_term[30m])) > 10
        labels: {severity: warning}
        annotations:
          summary: A metadata shard keeps changing its leader
          description: Look for a node with a slow disk, too little CPU or an unreliable network.

  - name: gabion-nodes
    rules:
      - alert: GabionTargetDown
        expr: up{job=~"gabion.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} ({{ $labels.job }}) does not reply"
          description: Check its host, read its log and start it. See "gabion status".
      - alert: GabionLinkFaulty
        expr: max_over_time(gabion_link_fault[1m]) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The link from {{ $labels.instance }} to node {{ $labels.peer }} is faulty: {{ $labels.fault }}"
          description: Check firewalls, cables and the MTU. "gabion status" names the likely cause.
      - alert: GabionNodeSlow
        expr: max without (instance) (max_over_time(gabion_node_slow[1m])) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.peer }} on {{ $labels.host }} has a slow {{ $labels.part }} {{ $labels.path }}"
          description: Check the disk with smartctl, or the speed of the link. See "gabion status".
      - alert: GabionDiskFull
        expr: gabion_space_full == 1 or gabion_space_available_bytes == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} accepts no more blocks"
          description: Delete files, or add disks.
      - alert: GabionDiskNearlyFull
        expr: gabion_space_available_bytes / gabion_space_total_bytes > 0 < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk free"
          description: Delete files, or add disks.
      - alert: GabionDiskFillingUp
        expr: >-
          predict_linear(gabion_space_available_bytes[1d], 7 * 86400) < 0
          and gabion_space_available_bytes / gabion_space_total_bytes < 0.4
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "At the current rate, {{ $labels.instance }} is full within a week"
          description: Delete files, or add disks.
      - alert: GabionMetadataDiskFull
        expr: gabion_metadata_space_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} accepts no more metadata"
          description: Free some space on its metadata disk. See "gabion status".
      - alert: GabionMetadataDiskNearlyFull
        # GabionDiskNearlyFull covers a disk that also holds the blocks.
        expr: >-
          gabion_metadata_space_available_bytes / gabion_metadata_space_total_bytes > 0 < 0.1
          unless gabion_space_available_bytes / gabion_space_total_bytes < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its metadata disk free"
          description: Free some space on that disk, or add nodes.
      - alert: GabionDiskSlow
        expr: >-
          histogram_quantile(0.9, rate(gabion_block_sync_seconds_bucket[10m])) > 1
          or histogram_quantile(0.9, rate(gabion_raft_log_sync_seconds_bucket[10m])) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A tenth of the syncs on {{ $labels.instance }} take more than a second"
          description: The disk is overloaded or failing. Read the kernel's log on its host.
      - alert: GabionDiskFailing
        expr: gabion_disk_failing == 1
        labels: {severity: warning}
        annotations:
          summary: "Errors accumulate on the disk of {{ $labels.instance }}"
          description: Replace the disk. "gabion status" gives its host and path.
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

  - name: gabion-clocks
    rules:
      - alert: GabionClockSkew
        expr: abs(gabion_clock_offset_seconds) > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          description: Check NTP on that machine.
      - alert: GabionNoAgreedTime
        expr: max by (cluster) (gabion_clock_agreed) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: No majority of the hosts agree on the time
          description: Nothing expires and no certificate is renewed. See "gabion status".

  - name: gabion-usage
    rules:
      - alert: GabionSnapshotScheduleMissed
        expr: max by (cluster) (gabion_snapshot_schedules_missed) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A schedule has missed its latest snapshot
          description: See "gabion status" for the directory and the cause.
      - alert: GabionMirrorLate
        expr: max by (cluster) (gabion_mirrors_late) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The recovery point of a mirror is too old
          description: See "gabion mirror status" for the directory and the cause.
      - alert: GabionBackupLate
        expr: max by (cluster, backup) (gabion_backup_late{command="send"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A directory has no recent backup
          description: See "gabion status" for the directory, the location and the cause.
      - alert: GabionBackupUnverified
        expr: max by (cluster, backup) (gabion_backup_late{command="verify"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The backups of a directory have not been verified for too long
          description: See "gabion status" for the directory, the location and the cause.
      - alert: GabionBackupFailed
        expr: max by (cluster, backup) (gabion_backup_failed) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The last backup of a directory, or its verification, has failed
          description: See "gabion status" for the directory, the location and the cause.
      - alert: GabionSpaceKept
        expr: >-
          sum by (cluster) (gabion_shard_snapshot_bytes + gabion_shard_trash_bytes)
          > sum by (cluster) (gabion_space_available_bytes)
          and sum by (cluster) (gabion_space_available_bytes) / sum by (cluster) (gabion_space_total_bytes) < 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Space is low, and snapshots and the trash keep {{ $value | humanize1024 }}B"
          description: See "gabion snapshot list" and "gabion trash list".
      - alert: GabionQuotaBytesNearlyUsed
        expr: max by (cluster, kind, id) (gabion_quota_used_bytes / gabion_quota_limit_bytes) >= 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The {{ $labels.kind }} {{ $labels.id }} uses {{ $value | humanizePercentage }}
            of its quota of bytes
          description: Find it with "gabion quota list". Delete files, or raise the limit with "gabion quota set".
      - alert: GabionQuotaFilesNearlyUsed
        expr: max by (cluster, kind, id) (gabion_quota_used_files / gabion_quota_limit_files) >= 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The {{ $labels.kind }} {{ $labels.id }} uses {{ $value | humanizePercentage }}
            of its quota of files
          description: Find it with "gabion quota list". Delete files, or raise the limit with "gabion quota set".

  - name: gabion-certificates
    rules:
      - alert: GabionCertificateExpiring
        expr: gabion_certificate_expiry_timestamp_seconds{certificate!="authority"} - time() < 30 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in
            {{ $value | humanizeDuration }}
          description: Replace it. See "gabion status".
      - alert: GabionCallerCertificateExpiring
        expr: >-
          max by (cluster, identity) (gabion_caller_certificate_expiry_timestamp_seconds) - time()
          < 30 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.identity }} expires in {{ $value | humanizeDuration }}"
          description: Replace it with "gabion identity" or "gabion client renew".
      - alert: GabionAuthorityExpiring
        expr: >-
          min by (cluster) (gabion_certificate_expiry_timestamp_seconds{certificate="authority"}) - time()
          < 180 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate authority expires in {{ $value | humanizeDuration }}"
          description: All connections fail from then on. See security.md in the manual.
      - alert: GabionCertificateRenewalFailing
        expr: gabion_certificate_renewal_failing == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot renew its certificate"
          description: Check that a node with authority.pem is up, and read this program's log.

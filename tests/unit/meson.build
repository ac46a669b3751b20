fs = import('fs')

mount_sim = ['lib/file_nodes.c', 'sim/mount/calls_sim.c', 'sim/mount/mount_sim.c',
  'sim/mount/replies_sim.c', 'sim/mount/results_sim.c', 'sim/mount/shards_sim.c',
  'sim/mount/shares_sim.c', 'sim/mount/space_sim.c', 'sim/mount/thread_sim.c']

# Each test, and the sources below tests/ that it shares with others.
unit_tests = {
  'client/annotation/test_portable.c': [],
  'client/test_fs.c': ['lib/fs_fixture.c', 'lib/node_world.c'],
  'client/test_fs_attr.c': ['lib/fs_fixture.c', 'lib/node_world.c'],
  'client/test_fs_end.c': ['lib/fs_fixture.c', 'lib/node_world.c'],
  'client/test_fs_handover.c': ['lib/fs_fixture.c', 'lib/node_world.c'],
  'client/test_fs_idle.c': ['lib/fs_fixture.c', 'lib/node_world.c'],
  'client/test_fs_io.c': ['lib/fs_fixture.c', 'lib/node_world.c'],
  'client/test_fs_lock.c': ['lib/fs_fixture.c', 'lib/node_world.c'],
  'client/whole/test_whole_data.c': ['lib/whole_clients.c', 'lib/node_world.c'],
  'client/whole/test_whole_faults.c': ['lib/whole_clients.c', 'lib/node_world.c'],
  'client/whole/test_whole_names.c': ['lib/whole_clients.c', 'lib/node_world.c'],
  'client/cluster/test_map_watch.c': ['lib/meta_fake.c'],
  'client/data/test_extent_map.c': [],
  'client/data/test_range_set.c': [],
  'client/data/test_io_window.c': [],
  'client/data/test_read_cache.c': [],
  'client/file/test_file.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_change.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_durable.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_flush.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_compact.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_hard.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_read.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_backlog.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_sync_route.c': [],
  'client/file/test_file_stream.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_window.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_layout.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_file_model.c': ['lib/file_fake.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/file/test_flush_outcome.c': ['lib/file_fake.c', 'lib/file_fixture.c', 'lib/file_nodes.c', 'lib/file_shard.c'],
  'client/inode/test_dir_placement.c': [],
  'client/inode/test_dir_slot.c': [],
  'client/inode/test_inode.c': [],
  'client/inode/test_inode_orphan.c': [],
  'client/inode/test_inode_pages.c': [],
  'client/lease/test_lease_writeback.c': ['lib/leases_fixture.c', 'lib/meta_fake.c'],
  'client/lease/test_leases.c': ['lib/leases_fixture.c', 'lib/meta_fake.c'],
  'client/lock/test_file_locks.c': [],
  'client/lock/test_lock_ranges.c': ['lib/lock_model.c'],
  'client/meta/test_ledger.c': [],
  'client/bulk/test_light_client.c': ['lib/meta_fake.c'],
  'client/meta/test_meta_client.c': ['lib/meta_fake.c'],
  'client/meta/test_session.c': ['lib/meta_fake.c'],
  'client/meta/test_session_defer.c': ['lib/meta_fake.c'],
  'client/meta/test_shard_routes.c': [],
  'client/name/test_name_cache.c': ['lib/meta_fixture.c'],
  'client/name/test_rename_guard.c': [],
  'common/test_acl.c': [],
  'common/test_array.c': [],
  'common/test_buf.c': [],
  'common/test_checksum.c': [],
  'common/test_clock_pause.c': [],
  'common/test_local_tree.c': [],
  'common/test_coarse_set.c': [],
  'common/test_command_line.c': [],
  'common/test_config.c': [],
  'common/test_crc.c': [],
  'common/test_encoding.c': [],
  'common/test_err.c': [],
  'common/test_fd_io.c': [],
  'common/test_hash_table.c': [],
  'common/test_log.c': [],
  'common/test_metrics.c': [],
  'common/terminal/test_progress.c': [],
  'common/test_rpc_address.c': [],
  'common/test_slices.c': [],
  'common/test_sorted.c': [],
  'common/test_state_machine.c': [],
  'common/test_token_bucket.c': [],
  'common/crypto/test_cipher.c': [],
  'common/crypto/test_digest.c': [],
  'common/object/test_block_restore.c': ['lib/block_fake.c', 'lib/stored_object.c'],
  'common/object/test_compressed.c': ['lib/block_fake.c', 'lib/objio_world.c'],
  'common/object/test_ec.c': [],
  'common/object/test_get_merger.c': ['lib/block_fake.c', 'lib/objio_world.c'],
  'common/object/test_small_read.c': ['lib/block_fake.c', 'lib/objio_world.c'],
  'common/object/test_objio.c': ['lib/block_fake.c', 'lib/objio_world.c'],
  'common/object/test_objio_write.c': ['lib/block_fake.c', 'lib/objio_world.c'],
  'common/object/test_placement.c': [],
  'common/object/test_placement_change.c': [],
  'common/object/test_policy.c': [],
  'common/rpc/test_express.c': ['lib/cut_links.c', 'lib/express_hook.c', 'lib/identity_files.c', 'lib/rpc_world.c'],
  'common/rpc/test_express_wire.c': [],
  'common/rpc/test_rpc.c': ['lib/rpc_world.c'],
  'common/rpc/test_rpc_link.c': ['lib/cut_links.c', 'lib/rpc_world.c'],
  'common/rpc/test_rpc_message.c': [],
  'common/rpc/test_rpc_path.c': ['lib/rpc_world.c'],
  'common/rpc/test_rpc_stream.c': ['lib/express_hook.c', 'lib/identity_files.c'],
  'common/rpc/test_rpc_trouble.c': ['lib/rpc_world.c'],
  'common/thread/test_spin.c': [],
  'common/thread/test_thread_pool.c': [],
  'common/thread/test_ticket_lock.c': [],
  'common/thread/test_backoff.c': [],
  'common/thread/test_worker.c': [],
  'common/tls/test_identity.c': ['lib/identity_files.c'],
  'common/tls/test_join_token.c': ['lib/identity_files.c'],
  'ctl/test_arguments.c': [],
  'ctl/test_command_list.c': [],
  'ctl/dashboard/test_dashboard.c': [],
  'ctl/notify/test_notifier.c': [],
  'ctl/test_host.c': [],
  'ctl/test_host_alias.c': [],
  'ctl/test_join.c': ['lib/identity_files.c'],
  'ctl/test_scrub.c': ['lib/block_fixture.c'],
  'ctl/test_trash_moment.c': [],
  'ctl/fsck/test_crossings.c': ['lib/cluster_oracle.c', 'lib/crossing_lists.c'],
  'ctl/fsck/test_damaged_files.c': [],
  'ctl/fsck/test_find_files.c': [],
  'ctl/fsck/test_fsck.c': [],
  'ctl/fsck/test_object_check.c': ['lib/block_fake.c', 'lib/stored_object.c'],
  'ctl/status/test_health.c': ['lib/status_fixture.c'],
  'ctl/status/test_slot_balance.c': [],
  'ctl/status/test_status.c': ['lib/status_fixture.c'],
  'ctl/status/test_status_links.c': [],
  'ctl/status/test_top.c': ['lib/status_fixture.c'],
  'transfer/test_archive.c': ['lib/archive_fixture.c'],
  'transfer/test_damaged_stream.c': ['lib/stream_memory.c'],
  'transfer/test_local_target.c': ['lib/archive_fixture.c'],
  'transfer/test_mirror_plan.c': [],
  'transfer/test_protections.c': [],
  'transfer/test_replication_stream.c': ['lib/stream_memory.c'],
  'fusefs/test_mountpoint.c': [],
  'fusefs/test_options.c': [],
  'fusefs/ops/test_channel.c': [],
  'fusefs/ops/test_inflight.c': [],
  'cluster/test_agreed_time.c': ['lib/host_dirs.c'],
  'cluster/test_block_client.c': [],
  'cluster/test_cluster_client.c': ['lib/node_world.c'],
  'cluster/test_cluster_map.c': [],
  'cluster/test_cluster_pause.c': [],
  'cluster/test_leader_search.c': [],
  'cluster/test_routes.c': [],
  'cluster/test_legacy_map.c': [],
  'cluster/test_cluster_space.c': [],
  'cluster/test_failure_domain.c': [],
  'cluster/test_ino.c': [],
  'cluster/test_key_client.c': ['lib/host_dirs.c'],
  'cluster/test_shard_plan.c': [],
  'cluster/test_snapshot_rules.c': [],
  'cluster/test_validate.c': ['lib/valid_op.c'],
  'cluster/test_validate_messages.c': ['lib/valid_op.c'],
  'storaged/test_daemon_options.c': [],
  'storaged/membership/test_admin_change.c': [],
  'storaged/meta/service/test_meta_idle.c': ['lib/bare_session.c', 'lib/node_world.c'],
  'storaged/meta/service/test_meta_mounts.c': ['lib/bare_session.c', 'lib/node_world.c'],
  'test_config_files.c': [],
  'test_setting.c': [],
  'storaged/test_index_move.c': ['lib/block_fixture.c'],
  'storaged/test_journal.c': [],
  'storaged/test_node.c': [],
  'storaged/test_notify.c': [],
  'storaged/access/test_access.c': ['lib/identity_files.c'],
  'storaged/access/test_call_cost.c': [],
  'storaged/access/test_throttle.c': [],
  'storaged/access/test_op_guards.c': [],
  'storaged/access/test_authorize.c': ['lib/valid_op.c'],
  'storaged/access/test_connection_limit.c': [],
  'storaged/backup/test_restore.c': ['lib/host_dirs.c', 'lib/meta_fixture.c'],
  'storaged/block/test_block_background.c': ['lib/block_fixture.c'],
  'storaged/block/test_block_care.c': ['lib/block_fixture.c'],
  'storaged/block/test_block_faults.c': ['lib/block_fixture.c'],
  'storaged/block/test_block_files.c': ['lib/block_fixture.c'],
  'storaged/block/test_block_recovery.c': ['lib/block_fixture.c'],
  'storaged/block/test_block_runs.c': ['lib/block_fixture.c'],
  'storaged/block/test_block_scale.c': ['lib/block_fixture.c', 'lib/synthetic_store.c'],
  'storaged/block/test_block_sectors.c': ['lib/block_fixture.c', 'lib/file_damage.c'],
  'storaged/block/test_block_space.c': ['lib/block_fixture.c'],
  'storaged/block/test_block_store.c': ['lib/block_fixture.c'],
  'storaged/block/service/test_block_service.c': ['lib/block_fixture.c'],
  'storaged/block/service/test_read_ahead.c': ['lib/block_fixture.c'],
  'storaged/block/service/test_restore_service.c': ['lib/block_fixture.c'],
  'storaged/extract/test_extract.c': ['lib/block_fixture.c'],
  'storaged/extract/test_shard_copies.c': ['lib/meta_fixture.c'],
  'storaged/extract/test_tree_copy.c': ['lib/meta_fixture.c'],
  'storaged/health/test_data_repair.c': ['lib/node_world.c'],
  'storaged/health/test_disk_monitor.c': [],
  'storaged/health/test_pace_rules.c': [],
  'storaged/join/test_formation.c': ['lib/host_dirs.c'],
  'storaged/membership/test_client_numbers.c': ['lib/host_dirs.c'],
  'storaged/membership/test_group_step.c': [],
  'storaged/membership/test_map_edit.c': [],
  'storaged/membership/test_membership.c': ['lib/node_world.c'],
  'storaged/meta/usage/test_quota_ledger.c': [],
  'storaged/meta/apply/test_apply.c': ['lib/apply_world.c', 'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_commit.c': ['lib/apply_world.c', 'lib/meta_commit.c',
    'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_cut.c': ['lib/meta_commit.c', 'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_grouping.c': ['lib/meta_commit.c', 'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_file.c': ['lib/apply_world.c', 'lib/meta_commit.c',
    'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_file_lock.c': ['lib/lock_model.c', 'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_lease.c': ['lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_slots.c': ['lib/meta_fixture.c', 'lib/slot_fixture.c',
    'lib/slot_mover.c', 'lib/view_digest.c'],
  'storaged/meta/apply/test_apply_slots_clients.c': ['lib/meta_fixture.c', 'lib/slot_fixture.c',
    'lib/slot_mover.c'],
  'storaged/meta/snapshot/test_history.c': ['lib/apply_world.c', 'lib/meta_commit.c',
    'lib/meta_fixture.c', 'lib/view_digest.c'],
  'storaged/meta/snapshot/test_changes.c': ['lib/meta_fixture.c'],
  'storaged/meta/snapshot/test_history_model.c': ['lib/apply_world.c', 'lib/meta_fixture.c',
    'lib/view_digest.c'],
  'storaged/meta/apply/test_apply_map.c': ['lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_loan.c': ['lib/meta_commit.c', 'lib/meta_fixture.c',
    'lib/whole_fixture.c'],
  'storaged/meta/apply/test_apply_model.c': ['lib/meta_fixture.c', 'lib/meta_model.c',
    'lib/meta_model_bytes.c', 'lib/meta_model_leases.c', 'lib/meta_model_whole.c',
    'lib/random_ops.c'],
  'storaged/meta/apply/test_apply_move.c': ['lib/meta_commit.c', 'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_namespace.c': ['lib/apply_world.c', 'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_refuse.c': ['lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_releases.c': [],
  'storaged/meta/apply/test_apply_repair.c': ['lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_txn.c': ['lib/cluster_oracle.c', 'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_late.c': ['lib/meta_commit.c', 'lib/meta_fixture.c'],
  'storaged/meta/apply/test_apply_retention.c': ['lib/meta_commit.c', 'lib/meta_fixture.c',
    'lib/whole_fixture.c'],
  'storaged/meta/apply/test_apply_whole.c': ['lib/meta_commit.c', 'lib/meta_fixture.c',
    'lib/whole_fixture.c'],
  'storaged/meta/apply/test_apply_whole_txn.c': ['lib/meta_commit.c', 'lib/meta_fixture.c',
    'lib/whole_fixture.c'],
  'storaged/meta/apply/test_apply_xattr.c': ['lib/apply_world.c', 'lib/meta_commit.c',
    'lib/meta_fixture.c'],
  'storaged/meta/db/test_meta_copy.c': ['lib/copy_liar.c', 'lib/meta_fixture.c'],
  'storaged/meta/db/test_meta_db.c': ['lib/meta_fixture.c'],
  'storaged/meta/db/test_meta_hold.c': ['lib/meta_commit.c', 'lib/meta_fixture.c',
    'lib/whole_fixture.c'],
  'storaged/meta/db/test_meta_inline.c': ['lib/meta_commit.c', 'lib/meta_fixture.c',
    'lib/whole_fixture.c'],
  'storaged/meta/db/test_meta_migrate.c': ['lib/meta_fixture.c'],
  'storaged/meta/db/test_meta_transaction.c': ['lib/meta_fixture.c'],
  'storaged/meta/db/test_wal_reset.c': [],
  'storaged/meta/jobs/test_busy_files.c': [],
  'storaged/meta/jobs/test_meta_garbage.c': ['lib/service_fixture.c'],
  'storaged/meta/jobs/test_coding_search.c': ['lib/service_fixture.c'],
  'storaged/meta/jobs/test_meta_healer.c': ['lib/service_fixture.c'],
  'storaged/meta/jobs/test_meta_rewriter.c': ['lib/block_fake.c', 'lib/service_fixture.c'],
  'storaged/meta/jobs/test_packer.c': ['lib/block_fake.c', 'lib/service_fixture.c'],
  'storaged/meta/jobs/test_replica_divergence.c': ['lib/metadata_mounts.c', 'lib/metadata_world.c',
    'lib/cut_links.c'],
  'storaged/meta/jobs/test_partial_blocks.c': ['lib/node_world.c'],
  'storaged/meta/jobs/test_sparse_objects.c': ['lib/meta_fixture.c'],
  'storaged/meta/planner/test_feature_level.c': ['lib/node_world.c'],
  'storaged/meta/planner/test_lifetime.c': ['lib/node_world.c'],
  'storaged/meta/query/test_meta_census.c': ['lib/meta_fixture.c'],
  'storaged/meta/query/test_meta_check.c': ['lib/meta_fixture.c'],
  'storaged/meta/query/test_meta_find.c': ['lib/service_fixture.c'],
  'storaged/meta/query/test_meta_read_whole.c': ['lib/meta_commit.c', 'lib/meta_fixture.c',
    'lib/whole_fixture.c'],
  'storaged/meta/service/test_lease.c': ['lib/metadata_mounts.c', 'lib/metadata_world.c',
    'lib/cut_links.c'],
  'storaged/meta/service/test_meta_admission.c': ['lib/service_fixture.c'],
  'storaged/meta/service/test_meta_verdict.c': ['lib/service_fixture.c'],
  'storaged/meta/service/test_meta_service.c': ['lib/service_fixture.c'],
  'storaged/meta/service/test_meta_sessions.c': ['lib/service_fixture.c'],
  'storaged/meta/session/test_lease_queue.c': [],
  'storaged/meta/service/test_recall_channel.c': [],
  'storaged/meta/session/test_lease_waits.c': [],
  'storaged/meta/session/test_lease_rules.c': ['lib/meta_commit.c', 'lib/meta_fixture.c',
    'lib/whole_fixture.c'],
  'storaged/meta/session/test_sessions.c': [],
  'storaged/meta/session/test_shared_leases.c': [],
  'storaged/meta/session/test_space_grants.c': [],
  'storaged/meta/shard/test_shard.c': ['lib/shard_world.c'],
  'storaged/meta/snapshot/test_catalog.c': ['lib/shard_world.c'],
  'storaged/meta/shard/test_shard_repair.c': ['lib/file_damage.c', 'lib/metadata_mounts.c',
    'lib/metadata_world.c', 'lib/cut_links.c'],
  'storaged/meta/shard/test_shard_job.c': [],
  'storaged/meta/shard/test_shard_job_round.c': ['lib/meta_fixture.c'],
  'storaged/meta/shard/test_shard_store.c': ['lib/shard_world.c'],
  'storaged/meta/trash/test_trash_rows.c': ['lib/meta_fixture.c'],
  'storaged/meta/txn/test_txn_coordinator.c': [],
  'storaged/meta/txn/test_txn_plan.c': [],
  'storaged/raft/test_raft_batch.c': ['lib/group_world.c'],
  'storaged/raft/test_raft_change.c': ['lib/group_world.c', 'sim/raft/raft_plants.c'],
  'storaged/raft/test_raft_group.c': ['lib/group_world.c', 'sim/raft/raft_plants.c',
    'sim/raft/raft_read_quorum.c'],
  'storaged/raft/test_raft_lag.c': ['lib/group_world.c'],
  'storaged/raft/test_raft_log.c': [],
  'storaged/raft/test_raft_log_redo.c': ['lib/file_damage.c'],
  'storaged/raft/test_raft_memory.c': ['lib/raft_nodes.c'],
  'storaged/raft/test_raft_message.c': [],
  'storaged/raft/test_raft_node.c': ['lib/raft_nodes.c'],
  'storaged/raft/test_raft_peers.c': [],
  'storaged/raft/test_raft_rollback.c': ['lib/group_world.c'],
  'storaged/raft/test_read_check.c': [],
  'storaged/replicas/test_leader_balance.c': ['lib/metadata_mounts.c', 'lib/metadata_world.c',
    'lib/cut_links.c'],
  'storaged/replicas/test_metadata.c': ['lib/metadata_mounts.c', 'lib/metadata_world.c',
    'lib/cut_links.c'],
  'storaged/replicas/test_metadata_faults.c': ['lib/metadata_mounts.c', 'lib/metadata_world.c',
    'lib/cut_links.c'],
  'storaged/scrub/test_db_files.c': ['lib/file_damage.c', 'lib/host_dirs.c',
    'lib/synthetic_store.c'],
  'storaged/scrub/test_deletion_guard.c': ['lib/block_fixture.c'],
  'storaged/sql/test_free_pages.c': ['lib/file_damage.c'],
  'storaged/sql/test_meta_replace.c': ['lib/meta_fixture.c'],
  'storaged/sql/test_meta_sql.c': [],
  'storaged/sql/test_page_cache.c': ['lib/file_damage.c'],
  'storaged/sql/test_page_vfs.c': ['lib/file_damage.c'],
  'storaged/sql/test_redo_log.c': [],
  'storaged/sql/test_wal_vfs.c': [],
  'storaged/state/test_data_dir.c': ['lib/host_dirs.c'],
  'storaged/state/test_data_keys.c': ['lib/host_dirs.c'],
  'storaged/state/test_map_tracker.c': ['lib/host_dirs.c'],
  'storaged/state/test_state_file.c': [],
  'storaged/state/test_superblock.c': [],
  '../sim/mount/test_mount_fencing.c': mount_sim,
  '../sim/mount/test_mount_promises.c': mount_sim + ['sim/mount/pair_sim.c'],
  '../sim/mount/test_mount_replace.c': mount_sim,
  '../sim/mount/test_mount_replay.c': mount_sim + ['sim/mount/pair_sim.c'],
  '../sim/mount/test_mount_tools.c': mount_sim + ['sim/mount/pair_sim.c'],
  '../sim/mount/test_mount_inodes.c': mount_sim,
  '../sim/mount/test_mount_appends.c': mount_sim + ['sim/mount/pair_sim.c'],
  '../sim/mount/test_mount_locks.c': mount_sim + ['sim/mount/pair_sim.c'],
  '../sim/mount/test_mount_writes.c': mount_sim + ['sim/mount/pair_sim.c'],
  '../sim/mount/test_mount_cross.c': mount_sim,
  '../sim/mount/test_mount_turns.c': mount_sim + ['sim/mount/pair_sim.c'],
  '../sim/mount/test_mount_progress.c': mount_sim + ['sim/mount/pair_sim.c'],
  '../sim/mount/test_mount_order.c': mount_sim,
  '../sim/raft/test_raft_sim.c': ['sim/raft/raft_sim.c', 'sim/raft/raft_sim_node.c',
    'sim/raft/raft_sim_load.c', 'sim/raft/raft_sim_check.c', 'sim/raft/raft_sim_log.c',
    'sim/raft/raft_plants.c', 'sim/raft/raft_read_quorum.c'],
  '../sim/usage/test_usage_sim.c': ['sim/usage/usage_world.c', 'lib/meta_fixture.c'],
}

# What thread_sim.c replaces.
thread_sim = ['pthread_create', 'pthread_join', 'pthread_mutex_lock', 'pthread_mutex_trylock',
              'pthread_mutex_unlock', 'pthread_cond_wait', 'pthread_cond_timedwait',
              'pthread_cond_signal', 'pthread_cond_broadcast', 'nanosleep', 'clock_gettime',
              'pthread_getspecific', 'pthread_setspecific', 'pthread_mutex_clocklock', 'pthread_self',
              'pthread_setname_np']

# What lib/file_shard.c replaces.
fake_session = ['session_alive_until', 'session_flush_all', 'session_last_deferred', 'session_last_deferred_on',
  'session_message_limit', 'session_n_data_losses', 'session_number', 'session_promise', 'session_promise_broken',
  'session_promise_end', 'session_order_await_turn', 'session_order_get', 'session_order_hold', 'session_order_release']

# Functions of the product that a test looks in on.
wrapped = {
  'archive': ['fd_read_all', 'fsync', 'renameat', 'unlinkat'],
  'local_target': ['syncfs'],
  'auth': ['http_read', 'http_set_header', 'users_find_key', 'users_pace'],
  'disk_monitor': ['fdatasync'],
  'meta_admission': ['fstatvfs64'],
  'meta_healer': ['path_watch_is_slow'],
  'fd_io': ['pwrite64', 'pread64'],
  'file_locks': ['session_submit', 'session_result_attr', 'session_number', 'session_alive_until',
                 'session_is_current', 'meta_client_is_interrupted', 'meta_client_shard',
                 'session_feature_level', 'leases_note_use', 'leases_exclude_locks',
                 'meta_to_inode', 'leases_acquire_locks', 'leases_release_locks'],
  'hash_table': ['calloc'],
  'history_model': ['history_is_seen'],
  'read_cache': ['clock_mono_ms', 'io_window_submit', 'objio_read_slices'],
  'io_window': ['thread_pool_resize'],
  'journal': ['access', 'sd_journal_sendv'],
  'leader_balance': ['fstatvfs64', 'shard_is_lagging'],
  'leases': ['file_store_commit', 'file_store_commit_before',
    'file_store_commit_closed', 'file_store_discard', 'file_store_has_closed',
             'file_store_disowned', 'file_store_hand_over', 'file_store_has_buffered', 'file_store_refusal',
             'meta_client_read_dir'],
  'mount_sim': thread_sim + [
    'block_client_free', 'block_client_io', 'block_client_new', 'cluster_client_get_map',
    'cluster_client_new', 'map_watch_new', 'map_watch_newest', 'map_watch_time',
    'meta_call_run', 'meta_call_scatter',
    'map_watch_expiry', 'map_watch_set_seeds', 'rpc_client_free', 'link_faults_get',
    'shard_routes_count', 'shard_routes_free', 'shard_routes_new', 'shard_routes_of_slot',
    'shard_routes_slots_version'],
  'meta_transaction': ['clock_mono_ms', 'page_vfs_is_damaged'],
  'fs': ['fs_charge_create'],
  'page_vfs': ['posix_fadvise64'],
  'raft_log_redo': ['pread64'],
  'recall_channel': ['rpc_reply', 'rpc_request_message', 'rpc_request_method'],
  'redo_log': ['fd_pwrite_all', 'statx'],
  'replica_divergence': ['rpc_call_start'],
  'rpc_link': ['getaddrinfo'],
  'shard_job_round': ['shard_reader_release', 'shard_reader_take'],
  'spin': ['clock_mono_ns', 'cpu_load_is_saturated'],
  'throttle': ['clock_mono_ns', 'hash_table_insert', 'rpc_request_message', 'rpc_request_method',
               'rpc_request_payload_size', 'rpc_reject'],
  'tree_copy': ['fchownat'],
  'wal_reset': ['sqlite3_wal_checkpoint_v2'],
  'whole_data': ['objio_read', 'objio_read_slices'],
  'whole_faults': ['meta_client_heartbeat', 'meta_client_submit'],
  'whole_names': ['meta_client_inspect'],
}
wrapped += { 'lease_writeback': wrapped['leases'] }
wrapped += { 'mount_fencing': wrapped['mount_sim'] }
wrapped += { 'name_cache': ['meta_client_attr_is_partial', 'meta_client_find_name', 'meta_client_get_attrs',
  'meta_client_round_trip_ms', 'meta_client_read_dir', 'meta_client_shard'] }
wrapped += { 'mount_inodes': wrapped['mount_sim'] + [
  'map_watch_has_level', 'quotas_find_gained', 'quotas_total'] }
wrapped += { 'mount_order': wrapped['mount_sim'] + ['meta_client_submit'] }
wrapped += { 'mount_progress': wrapped['mount_order'] + [
  'file_order_change', 'file_store_hand_over', 'lock_scope_is_ended_by',
  'session_order_hold', 'session_order_hold_locked', 'session_order_release', 'session_order_release_locked'] }
wrapped += { 'mount_turns': wrapped['mount_order'] }
wrapped += { 'mount_writes': wrapped['mount_order'] }
wrapped += { 'mount_cross': wrapped['mount_order'] }
wrapped += { 'mount_replace': wrapped['mount_order'] }
wrapped += { 'mount_appends': wrapped['mount_sim'] }
wrapped += { 'mount_locks': wrapped['mount_sim'] }
wrapped += { 'mount_replay': wrapped['mount_order'] }
wrapped += { 'mount_promises': wrapped['mount_sim'] }
wrapped += { 'mount_tools': wrapped['mount_sim'] + [
  'apply_check_late_removal', 'file_promise_locked', 'log_outage_check_stall', 'session_op_refused_locked'] }

subdir('gateway')

# What several tests share is compiled once.
shared_objects = {}

# With raft_plants.c come copies of the Raft sources in which guards can be disabled.
raft_plants = static_library('raft_plants', '../sim/raft/raft_plants.c',
  '../../storaged/raft/raft_change.c', '../../storaged/raft/raft_group.c',
  '../../storaged/raft/raft_receive.c', '../../storaged/raft/raft_step.c',
  '../../storaged/raft/raft_transfer.c',
  c_args: ['-include', 'tests/sim/raft/raft_plants.h'], dependencies: everything,
  build_by_default: false)
shared_objects += { 'sim/raft/raft_plants.c': raft_plants.extract_all_objects(recursive: false) }

# For tests that read files in data/.
source_dir_arg = '-DTEST_SOURCE_DIR="@0@"'.format(meson.current_source_dir())

# The approximate duration in seconds of the longest tests, which start first.
durations = {
  'deletion_guard': 40, 'membership': 80, 'meta_copy': 70, 'mount_fencing': 20, 'data_repair': 50,
  'metadata_faults': 40, 'shard_repair': 40, 'meta_rewriter': 40, 'lease': 35, 'mount_tools': 35, 'node': 30,
  'replica_divergence': 30, 'objio': 30, 'raft_sim': 30, 'meta_healer': 25,
  'apply_file_lock': 25, 'block_recovery': 25, 'access': 25, 'metadata': 25, 'leader_balance': 25,
}

# These take half of the time under the sanitizers, so `scripts/test --sanitize --quick` omits them.
slow = ['apply_slots', 'block_scale', 'data_repair', 'failure_domain', 'fs_idle', 'lease', 'lifetime', 'membership',
        'meta_healer', 'meta_rewriter', 'metadata_faults', 'mount_fencing', 'mount_progress', 'mount_promises',
        'mount_replay', 'mount_tools', 'mount_turns', 'objio', 'packer', 'placement_change', 'raft_sim',
        'replica_divergence', 'rpc_link', 'shard_repair', 'apply_file_lock', 'block_recovery', 'objio_write', 'usage_sim',
        'mount_order', 'mount_writes']

# Optimizing a test takes longer than it saves, except for these.
optimized = ['block_recovery', 'ec', 'extent_map', 'file_flush', 'file_model', 'objio', 'objio_write',
             'placement', 'placement_change']

# The suite `sqlite` repeats these with a newer SQLite, except those that use none or take long.
database_folders = ['storaged/backup', 'storaged/meta/apply', 'storaged/meta/changes', 'storaged/meta/db',
                    'storaged/meta/history', 'storaged/meta/query', 'storaged/meta/trash', 'storaged/sql']
database_tests = ['block_store', 'catalog', 'crossings', 'db_files', 'raft_log', 'shard_store']
not_repeated = ['apply_file_lock', 'apply_model', 'apply_releases', 'apply_slots', 'history_model', 'redo_log']

foreach source, shared : unit_tests
  t = fs.stem(source).substring(5) # without test_
  link_args = []
  foreach f : wrapped.get(t, []) + ('lib/file_shard.c' in shared ? fake_session : [])
    link_args += '-Wl,--wrap=' + f
  endforeach
  objects = []
  suites = t in slow ? ['unit', 'slow'] : ['unit']
  if source.startswith('../sim/')
    suites += 'sim'
  endif
  env = {'GABION_SESSION_NICE': '-5'} # see isolate.sh
  foreach f : shared
    if f.startswith('sim/')
      # A simulation has its own time. Filling its threads' stacks would double its cost.
      env = {'MALLOC_PERTURB_': '0'}
    endif
    if f not in shared_objects
      library = static_library(fs.stem(f), '..' / f, dependencies: [everything, check],
        build_by_default: false)
      shared_objects += { f: library.extract_all_objects(recursive: false) }
    endif
    objects += shared_objects[f]
  endforeach
  program = executable('test_' + t, source, objects: objects,
    dependencies: [everything, check], link_args: link_args,
    override_options: t in optimized ? [] : ['optimization=0'],
    c_args: t == 'meta_migrate' ? [source_dir_arg] : [])
  test(t, program, env: env, suite: suites, depends: t == 'block_sectors' ? hdd : [],
    priority: durations.get(t, 0), timeout: 300)
  if t in database_tests or (fs.parent(source) in database_folders and t not in not_repeated)
    test(t + '_sqlite', files('newer_sqlite.sh'), args: [meson.project_build_root() / 'newer-sqlite', program],
      env: env, suite: 'sqlite', priority: durations.get(t, 0), timeout: 300)
  endif
endforeach

test('durability', files('test_durability.py'), suite: 'extended', priority: 20, timeout: 300)

test('call_order', find_program('call_order.sh'), suite: 'unit',
  args: [client_lib, meson.project_source_root() / 'client/fs'])

test('handover_state', files('client/test_handover_state.py'), suite: ['unit', 'slow'],
  args: meson.project_build_root(), depends: generated, timeout: 300)

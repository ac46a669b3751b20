protoc_c = find_program('protoc-c')

generated = []
foreach p : ['annotation', 'block', 'carried', 'changes', 'cluster', 'metadata', 'raft',
             'snapshot', 'usage']
  generated += custom_target(p + '.pb-c',
    input: p + '.proto',
    output: [p + '.pb-c.c', p + '.pb-c.h'],
    command: [protoc_c, '--proto_path=' + meson.project_source_root(),
              '--c_out=' + meson.project_build_root(),
              meson.current_source_dir() / p + '.proto'])
endforeach

# Generated code is not ours to mend: without warnings, in a library of its own.
generated_lib = static_library('proto_generated', generated,
  c_args: '-w', include_directories: root, dependencies: protobuf_c)
generated_headers = []
foreach g : generated
  generated_headers += g[1]
endforeach

proto_sources = files(
  'initial_attr.c',
  'block_client.c',
  'cluster_admins.c',
  'cluster_client.c',
  'cluster_map.c',
  'cluster_map_load.c',
  'cluster_settings.c',
  'cluster_slots.c',
  'cluster_space.c',
  'failure_domain.c',
  'identity/cluster_aliases.c',
  'identity/renewal.c',
  'join_address.c',
  'key_client.c',
  'hold_client.c',
  'leader_call.c',
  'legacy_map.c',
  'link_faults.c',
  'map_follow.c',
  'op.c',
  'shard_plan.c',
  'snapshot/backup_job.c',
  'snapshot/cluster_pause.c',
  'snapshot/shard_calls.c',
  'snapshot/op_stamp.c',
  'snapshot/snapshot_client.c',
  'snapshot/snapshot_rules.c',
  'snapshot/snapshot_series.c',
  'time/agreed_time.c',
  'time/clock_poll.c',
  'time/clock_vote.c',
  'usage/quota.c',
  'usage/usage_client.c',
  'trash/trash_rules.c',
  'validate/validate.c',
  'validate/validate_find.c',
  'validate/validate_loan.c',
  'validate/validate_map.c',
  'validate/validate_realm.c',
  'validate/validate_repair.c',
  'validate/validate_slots.c',
  'validate/validate_txn.c',
  'validate/validate_whole.c',
  'weight.c',
  'zone.c',
)
# The generated headers are included root-relative too: proto/x.pb-c.h.
proto_lib = static_library('proto', [proto_sources, generated_headers],
  include_directories: root,
  link_with: generated_lib,
  dependencies: common)
proto = declare_dependency(
  link_with: [proto_lib, generated_lib],
  sources: generated_headers,
  include_directories: root,
  dependencies: common)

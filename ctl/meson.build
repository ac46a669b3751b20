ctl_lib = static_library('ctl', ['arguments.c', 'client.c', 'create.c', 'map_change.c', 'damaged_files.c', 'find_files.c', 'fsck_data.c', 'healing.c', 'help.c', 'host_tolerance.c', 'newest_map.c', 'object_check.c', 'page_check.c', 'path_policy.c', 'realm.c', 'shard_ask.c', 'compare_shards.c', 'crossings.c', 'df.c', 'fsck.c', 'join.c', 'json.c', 'node.c', 'node_files.c', 'node_list.c', 'scrub.c', 'scrub_replicas.c', 'size_text.c', 'status.c', 'status_print.c', 'status_repair.c', 'status_warn.c', 'survey.c', 'top.c'],
  dependencies: proto)
ctl = declare_dependency(link_with: ctl_lib, dependencies: proto)
ctl_program = executable('gabion', 'main.c', dependencies: ctl,
  c_args: version_arg, install: true)

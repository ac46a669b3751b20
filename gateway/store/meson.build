annotation_generated = custom_target('annotation.pb-c',
  input: 'annotation.proto',
  output: ['annotation.pb-c.c', 'annotation.pb-c.h'],
  command: [protoc_c, '--proto_path=' + meson.project_source_root(),
            '--c_out=' + meson.project_build_root(),
            meson.current_source_dir() / 'annotation.proto'])

# Generated code is compiled without warnings.
annotation = declare_dependency(
  link_with: static_library('annotation_generated', annotation_generated,
    c_args: '-w', include_directories: root, dependencies: protobuf_c),
  sources: annotation_generated[1])

gateway_sources += files(
  'annotation.c',
  'bucket.c',
  'change.c',
  'condition.c',
  'content.c',
  'delete.c',
  'history.c',
  'history_name.c',
  'key.c',
  'object.c',
  'put.c',
  'store.c',
  'tree.c',
  'versioning.c',
)

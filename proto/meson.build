protoc_c = find_program('protoc-c')

generated = []
schemas = []
foreach p : ['annotation', 'block', 'carried', 'changes', 'cluster', 'feed', 'handover', 'metadata',
             'raft', 'reclaim', 'snapshot', 'space', 'usage']
  schemas += files(p + '.proto')
  generated += custom_target(p + '.pb-c',
    input: p + '.proto',
    output: [p + '.pb-c.c', p + '.pb-c.h'],
    command: [protoc_c, '--proto_path=' + meson.project_source_root(),
              '--c_out=' + meson.project_build_root(),
              meson.current_source_dir() / p + '.proto'])
endforeach
generated += custom_target('services.pb-c',
  input: ['compile-services', 'services.proto'],
  output: ['services.pb-c.c', 'services.pb-c.h', 'stubs.pb-c.h'],
  depend_files: schemas,
  command: [find_program('python3'), '@INPUT@', '@OUTPUT@'])

# Generated code is not ours to mend: without warnings, in a library of its own.
generated_lib = static_library('proto_generated', generated,
  c_args: '-w', include_directories: root, dependencies: protobuf_c)
generated_headers = []
foreach g : generated
  generated_headers += g[1]
endforeach

# The generated headers are included root-relative too: proto/x.pb-c.h.
proto = declare_dependency(
  link_with: generated_lib,
  sources: generated_headers,
  include_directories: root,
  dependencies: common)

# The program `simulation` has none of the product's code. That is in the image, which it loads once for each
# simulated process: see docs/design/simulation.md.
sim_sources = []
image_sources = []
subdir('run')
subdir('os')
subdir('net')
subdir('disk')
subdir('image')
subdir('admin')
subdir('mount')
subdir('workload')
subdir('features')
subdir('feed')
subdir('patterns')
subdir('scale')
subdir('server')
subdir('classes')
subdir('audit')
subdir('durable')
subdir('conduct')
subdir('undone')

image_parts = [static_library('image_own', image_sources, dependencies: [storaged, fusefs])]
foreach program : ['storaged', 'ctl', 'transfer']
  image_parts += static_library(program + '_main', meson.project_source_root() / program / 'main.c',
    c_args: [version_arg, '-Dmain=@0@_main'.format(program), '-Wno-missing-prototypes'], dependencies: [storaged, ctl])
endforeach
product = [storaged_lib, transfer_lib, gateway_lib, fusefs_lib, ctl_lib, cli_lib, client_lib, cluster_lib, generated_lib, common_lib]
static_sqlite = sqlite3.get_variable('libdir') / 'libsqlite3.a'
link_options = custom_target(input: image_parts + product, output: 'link-options', capture: true,
  command: [find_program('image/link-options'), '@INPUT@', static_sqlite], depend_files: 'image/pure-functions')

if get_option('b_coverage')
  product += custom_target(input: link_options, output: 'libreal_gcov.a',
    command: [find_program('image/real-gcov'), '@INPUT@', '@OUTPUT@'])
endif

# The libraries are named by path, which leaves out gRPC and the shared SQLite on which they depend.
image_args = ['-Wl,@' + link_options.full_path(), '-Wl,-Bsymbolic,-z,lazy', '-Wl,--whole-archive']
foreach library : image_parts
  image_args += library.full_path()
endforeach
image_args += '-Wl,--no-whole-archive'
foreach library : product
  image_args += library.full_path()
endforeach
image = shared_module('image', 'image/locals.c', include_directories: root,
  link_args: image_args + static_sqlite, link_depends: [link_options] + image_parts + product,
  dependencies: [protobuf_c, raft, openssl, gfshare, jansson, isal, jerasure, zstd, fuse3, cc.find_library('m'), fast_linker])

simulation = executable('simulation', sim_sources, include_directories: root, export_dynamic: true,
  dependencies: [protobuf_c, isal, jansson, sqlite3, fast_linker])
alias_target('simulate', simulation, image)
test('patterns', simulation, args: ['--patterns', '*', '1'], depends: image, suite: 'simulation', timeout: 600)
test('staging_patterns', simulation, args: ['--patterns', '*', '--set', 'patterns.staging=1', '--set', 'shape.shards=2', '1'],
  depends: image, suite: 'simulation', timeout: 600)
# With the sanitizers, a run takes five times as long, and each process 90 MB more. scripts/soak runs more seeds.
if get_option('b_sanitize') == 'none'
  test('fixed_seeds', files('fixed_seeds.sh'), args: meson.project_build_root(), depends: [simulation, image],
    suite: 'simulation', priority: 190, timeout: 1200)
  test('many_nodes', simulation, args: ['--nodes', '100', '1'], depends: image, suite: 'simulation', timeout: 600)
else
  test('one_seed', simulation, args: ['--set', 'net.express=1', '--set', 'net.latency_us=100', '1'], depends: image,
    suite: 'simulation', timeout: 600)
endif

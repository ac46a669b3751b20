# By hand only: `ninja -C BUILD tests/bench/bench_rpc`.
foreach b : ['bench_rpc', 'bench_meta', 'bench_block', 'bench_read_check', 'bench_sessions']
  executable(b, [b + '.c', b == 'bench_meta' ? ['../lib/metadata_world.c', '../lib/cut_links.c'] : []],
    dependencies: everything, build_by_default: false)
endforeach
foreach b : ['bench_apply', 'bench_history']
  executable(b, b + '.c', '../lib/meta_fixture.c',
    dependencies: [everything, check], build_by_default: false)
endforeach
executable('make_store', 'make_store.c', '../lib/synthetic_store.c',
  dependencies: everything, build_by_default: false)
executable('run_sql', 'run_sql.c', dependencies: everything, build_by_default: false)
executable('limit', 'limit.c', dependencies: [fuse3, openssl, dependency('threads')],
  build_by_default: false)
# The fault tests need this one.
hdd = executable('hdd', 'hdd.c', dependencies: fuse3)

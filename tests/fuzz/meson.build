# In the build of scripts/fuzz, libFuzzer chooses the inputs.
libfuzzer = []
if '-fsanitize=fuzzer-no-link' in get_option('c_args')
  runtime = run_command(cc.cmd_array(),
    '-print-file-name=libclang_rt.fuzzer_no_main-@0@.a'.format(host_machine.cpu_family()), check: true)
  libfuzzer = declare_dependency(
    link_args: ['-Wl,--undefined=LLVMFuzzerRunDriver', runtime.stdout().strip(), '-lstdc++'])
endif

fuzz_shared = static_library('fuzz_shared', 'fuzz.c', include_directories: root,
  c_args: '-DFUZZ_CORPUS="@0@"'.format(meson.current_source_dir() / 'corpus'),
  dependencies: everything)

# Each target and sources of its own. One for each parser of foreign bytes.
fuzz_targets = {
  'acl': [],
  'apply': ['wire_mutate.c', 'wire_sample.c'],
  'archive': [],
  'arguments': [],
  'compression': [],
  'config': [],
  'express_wire': [],
  'join': [],
  'manifest': [],
  'mount': [],
  'raft': ['wire_mutate.c'],
  'raft_log': [],
  'records': ['records_world.c'],
  'rpc_message': [],
  's3_access': [],
  's3_body': ['../lib/auth_fixture.c'],
  's3_file': [],
  's3_identity': [],
  's3_object': [],
  's3_signature': ['../lib/auth_fixture.c'],
  's3_request': [],
  'secrets': [],
  'state': ['wire_mutate.c', 'wire_sample.c'],
  'stream': ['../lib/stream_memory.c'],
  'superblock': [],
  'wire': ['wire_limits.c', 'wire_mutate.c', 'wire_sample.c'],
  'xml': [],
}

# Time is best spent where a wrong access shows.
fuzz_seconds = get_option('b_sanitize') == 'none' ? '1' : '3'
# For one second, optimizing a target would take longer than running it.
fuzz_options = fuzz_seconds == '1' ? ['optimization=g'] : []

foreach t, more : fuzz_targets
  link_args = []
  if '../lib/auth_fixture.c' in more
    link_args += ['-Wl,--wrap=http_read,--wrap=http_set_header',
                  '-Wl,--wrap=users_find_key,--wrap=users_pace']
  endif
  if t == 's3_file'
    link_args += '-Wl,--wrap=client_check_path'
  endif
  # Arguments: seed, seconds.
  test('fuzz_' + t, executable('fuzz_' + t, ['fuzz_' + t + '.c', more],
                               link_with: fuzz_shared, dependencies: [everything, libfuzzer],
                               link_args: link_args, override_options: fuzz_options),
    args: ['1', fuzz_seconds], suite: 'fuzz', timeout: 180)
endforeach

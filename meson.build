project('gabion', 'c',
  version: '0.6.0',
  license: 'Apache-2.0',
  meson_version: '>= 1.0.0',
  default_options: [
    'warning_level=3',
    'buildtype=debugoptimized',
    'b_ndebug=false',
  ])

cc = meson.get_compiler('c')
if not cc.version().version_compare(cc.get_id() == 'clang' ? '>= 22' : '>= 16')
  error(('Gabion needs GCC 16, Clang 22 or a later version, not @0@ @1@. Run scripts/setup build, ' +
    'and configure a new build folder with CC=$(scripts/compiler).').format(cc.get_id(), cc.version()))
endif

# The option c_std knows c23 only since Meson 1.4, and Debian 12 has 1.0.
add_project_arguments(
  '-std=c23', '-D_GNU_SOURCE', '-D_FILE_OFFSET_BITS=64',
  cc.get_supported_arguments(
    '-Wconversion', '-Wshadow', '-Wvla', '-Wundef', '-Wwrite-strings',
    '-Wcast-qual', '-Wstrict-prototypes', '-Wmissing-prototypes',
    '-Wold-style-definition', '-Wformat=2', '-Wimplicit-fallthrough',
    '-Wnull-dereference', '-Wno-sign-conversion', '-fno-omit-frame-pointer'),
  language: 'c')
# Clang's forms of these also report OpenSSL's macros, small enums and partial initializers.
if cc.get_id() == 'clang'
  add_project_arguments(
    '-Wno-cast-qual', '-Wno-implicit-int-conversion', '-Wno-shorten-64-to-32',
    '-Wno-missing-field-initializers', '-Wno-string-concatenation',
    '-Wno-string-conversion', '-Wno-uninitialized-const-pointer',
    language: 'c')
endif

root = include_directories('.')

threads = dependency('threads')
protobuf_c = dependency('libprotobuf-c')
# pkg-config's list for grpc drags in some sixty absl libraries; the shared
# library names its own.
grpc = [cc.find_library('grpc'), cc.find_library('gpr')]
fuse3 = dependency('fuse3', version: '>= 3.14', include_type: 'system')
openssl = dependency('openssl', version: '>= 3.0')
jansson = dependency('jansson', version: '>= 2.11')
cjose = dependency('cjose', version: '>= 0.6.1')
expat = dependency('expat', version: '>= 2.4')
minizip = dependency('minizip', include_type: 'system')
gfshare = dependency('libgfshare', version: '>= 2.0')
curl = dependency('libcurl', version: '>= 7.84')
microhttpd = dependency('libmicrohttpd', version: '>= 0.9.71')
systemd = dependency('libsystemd')
libmount = dependency('mount', include_type: 'system')
raft_why = '''libraft 0.15 (Debian 12) may lose acknowledged metadata: its leaders
commit entries of earlier terms by counting replicas. Gabion needs cowsql/raft
0.22.0 or 0.22.1: later versions change who frees entries. scripts/setup
installs it.'''
if get_option('servers')
  sqlite3 = dependency('sqlite3', version: '>= 3.40')
  # Only the pure core of cowsql/raft is used, which 0.15 and its kin do not have.
  raft = dependency('raft', version: ['>= 0.22', '<= 0.22.1'], required: false,
    not_found_message: raft_why)
  if not raft.found() or not cc.has_function('raft_step', dependencies: raft)
    error('no raft_step() in libraft 0.22. ' + raft_why)
  endif
endif
isal = dependency('libisal', required: false)
if not isal.found()
  isal = cc.find_library('isal')
endif
zstd = dependency('libzstd', version: '>= 1.4')
# Neither ships a pkg-config file.
jerasure = [cc.find_library('Jerasure'), cc.find_library('gf_complete')]
# jerasure.h includes galois.h without its folder.
jerasure_args = []
foreach prefix : ['/usr/local', '/usr']
  dir = meson.get_external_property('sys_root', '') + prefix + '/include/jerasure'
  if import('fs').is_dir(dir)
    jerasure_args += '-isystem' + dir
    break
  endif
endforeach

version_arg = '-DGABION_VERSION="@0@"'.format(meson.project_version())
subdir('common')
subdir('proto')
subdir('cluster')
subdir('client')
subdir('fusefs')
if get_option('servers')
  subdir('storaged')
endif
subdir('gateway')
subdir('cli')
subdir('ctl')
subdir('transfer')
subdir('csi')
subdir('packaging')
if get_option('tests') and get_option('servers')
  subdir('tests')
endif

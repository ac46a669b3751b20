ctl_sources += files(
  'advice.c',
  'assets.c',
  'dashboard.c',
  'dashboard_command.c',
  'events.c',
  'history.c',
  'login.c',
  'peer_user.c',
  'readings.c',
  'repair_progress.c',
  's3_view.c',
  'sample.c',
  'view.c',
  'web_server.c',
)

if get_option('dygraphs_dir') != ''
  dygraphs = get_option('dygraphs_dir') / 'dygraph.min.js'
  if not import('fs').is_file(dygraphs)
    error(dygraphs + ' is missing: install libjs-dygraphs (scripts/setup does), or set ' +
      '-Ddygraphs_dir to its directory, or to nothing for a dashboard without charts')
  endif
  ctl_args += '-DDYGRAPHS_PATH="@0@"'.format(meson.current_source_dir() / dygraphs)
endif

ctl_sources += files(
  'advice.c',
  'dashboard.c',
  'dashboard_command.c',
  'events.c',
  'history.c',
  'login.c',
  'repair_progress.c',
  's3_view.c',
  'sample.c',
  'view.c',
  'web_server.c',
)

web_files = files(
  'web/charts.js',
  'web/dashboard.css',
  'web/dashboard.js',
  'web/format.js',
  'web/icon.svg',
  'web/index.html',
)
if get_option('dygraphs_dir') != ''
  dygraphs = get_option('dygraphs_dir') / 'dygraph.min.js'
  if not import('fs').is_file(dygraphs)
    error(dygraphs + ' is missing: install libjs-dygraphs (scripts/setup does), or set ' +
      '-Ddygraphs_dir to its directory, or to nothing for a dashboard without charts')
  endif
  web_files += files(dygraphs)
endif
ctl_sources += custom_target('assets.c', input: web_files, output: 'assets.c',
  command: [find_program('python3'), files('embed-assets'), '@OUTPUT@', '@INPUT@'])

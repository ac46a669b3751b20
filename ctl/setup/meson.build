ctl_sources += files(
  'setup.c',
  'setup_identity.c',
  'setup_planned.c',
  'setup_trial.c',
  'setup_undo.c',
  'setup_units.c',
)

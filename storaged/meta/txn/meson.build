storaged_sources += files(
  'txn_coordinator.c',
  'txn_mover.c',
  'txn_op.c',
  'txn_plan.c',
  'txn_run.c',
  'txn_runner.c',
  'txn_serve.c',
  'txn_steps.c',
)

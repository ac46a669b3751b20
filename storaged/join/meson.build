storaged_sources += files(
  'formation.c',
  'formation_file.c',
  'formation_round.c',
  'join_log.c',
  'metadata_lost.c',
  'registrar.c',
  'replica_id.c',
)

sim_sources += files('accounts.c', 'classes.c', 'full.c', 'mishaps.c', 'moves.c', 'pieces.c', 'room.c', 'user.c')
image_sources += files('image_mute_shard.c')

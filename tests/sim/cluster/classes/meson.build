sim_sources += files('classes.c', 'moves.c', 'room.c', 'user.c')

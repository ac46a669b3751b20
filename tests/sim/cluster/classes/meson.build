sim_sources += files('classes.c', 'room.c', 'user.c')

sim_sources += files('crashes.c', 'family.c', 'host.c', 'notes.c', 'server.c')
image_sources += files('image_identities.c', 'image_late_maps.c', 'image_processes.c')

sim_sources += files('scale.c', 'shared_maps.c')
image_sources += files('image_maps.c')

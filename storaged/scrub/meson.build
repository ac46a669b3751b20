storaged_sources += files('caretaker.c', 'deletion_guard.c', 'inventory.c', 'judge.c', 'scrubber.c')

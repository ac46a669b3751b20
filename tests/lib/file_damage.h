/* Damage to a file, done by another process so that this one keeps its POSIX
 * locks. A failure fails the test. */
#pragma once

#include <stdint.h>

enum file_damage {
    DAMAGE_FLIP,     /* one bit */
    DAMAGE_ZERO,     /* 4 KiB */
    DAMAGE_MISPLACE, /* the 4 KiB before them overwrite 4 KiB */
    DAMAGE_TRUNCATE,
    DAMAGE_DELETE,
    DAMAGE_OLDER, /* the copy of file_damage_keep() overwrites the file */
    N_DAMAGES
};

/* Keep a copy of the file as it is now, as `path`.older. */
void file_damage_keep(const char *path);

/* Damage the file at `offset`. */
void file_damage(const char *path, enum file_damage damage, int64_t offset);

/* Run a shell command, which must succeed. */
void file_damage_run(const char *format, ...)
    __attribute__((format(printf, 1, 2)));

/* Counts the bad sectors that were found in the files of a directory.
 *
 * Such a sector can cost the block index or restart the node, so the count is
 * an extended attribute of the directory. It thus also stays with its disk. A
 * filesystem without extended attributes counts nothing.
 *
 * Thread-safe. Both functions block for as long as the disk does. */
#pragma once

#include <stdint.h>

/* Errors are *recent* until the disk has had none for this long. */
constexpr uint64_t DISK_ERRORS_QUIET_S = UINT64_C(30) * 24 * 3600;

struct sector_count {
    uint64_t n_total;
    uint64_t n_recent;
    uint64_t last_s;    /* of the latest one, since the epoch */
    uint64_t last_file; /* identifies the file that had it */
};

/* Count a bad sector of the file `fd` in `dir`. One sector can fail many reads,
 * so successive ones of a file count once. */
void sector_count_add(const char *dir, int fd);

struct sector_count sector_count_get(const char *dir);

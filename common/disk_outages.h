/* Counts how often the disk of a data directory has failed and come back, as
 * with a loose cable. The count is an extended attribute of the directory, so a
 * filesystem without those counts nothing. Both functions block for as long as
 * the disk does. */
#pragma once

#include <stdint.h>

/* So many recent outages are worth a warning. */
constexpr unsigned DISK_OUTAGES_TO_WARN = 3;

struct disk_outages {
    uint64_t n;      /* since the disk last had none for 30 days */
    uint64_t last_s; /* since the epoch */
};

/* Count an outage that has just ended. Only one process may do so at a time. */
void disk_outages_add(const char *data);

struct disk_outages disk_outages_get(const char *data);

/* Their number, or 0 if they are no longer recent. */
uint64_t disk_outages_count_recent(struct disk_outages outages);

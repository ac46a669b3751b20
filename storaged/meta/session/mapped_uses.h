/* Finds the files that two mounts change through shared mappings at the same
 * time.
 *
 * A *use* lasts from one data version of a file to another, so comparing two
 * needs no clock. The table keeps the uses that were reported last. It is only
 * in the leader's memory, because mounts repeat their reports. Not thread-safe.
 */
#pragma once

#include "proto/metadata.pb-c.h"

/* Zero-initialize. */
struct mapped_uses {
    struct mapped_use *table; /* owned; NULL until the first use */
};

void mapped_uses_close(struct mapped_uses *uses);

/* Record the mount's use of a file, in place of its earlier one. Returns
 * whether it overlaps that of another mount; false when out of memory. */
bool mapped_uses_add(struct mapped_uses *uses,
                     uint64_t mount,
                     const Gabion__MappedFile *file);

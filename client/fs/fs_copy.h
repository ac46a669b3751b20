/* copy_file_range(2) from a live file or from a file of a snapshot. */
#pragma once

#include "proto/metadata.pb-c.h"

#include "client/api/fs.h"
#include "client/ledger/handover_marks.h"

/* All pointers are borrowed. */
struct copy_source {
    struct file *file TRANSIENT;
    uint64_t offset TRANSIENT;
    struct fs_file *handle TRANSIENT; /* NULL for a file of a snapshot */
    /* Of such a file, which ends after `offset`. */
    const Gabion__Attr *attr TRANSIENT;
};

/* As fs_copy_range(). */
MUST_CHECK int fs_copy_from(const struct fs_caller *caller,
                            const struct copy_source *source,
                            struct fs_file *target,
                            uint64_t target_offset,
                            uint64_t *length);

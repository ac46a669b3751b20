/* The changes between two snapshots, from all shards (proto/changes.proto). */
#pragma once

#include "proto/changes.pb-c.h"

#include "client/bulk/bulk.h"

struct changes {
    Gabion__ChangesReply **pages; /* owned, as each page; validated */
    size_t n_pages;
};

/* Fill the zeroed `changes`, which the caller clears also after an error. Each
 * change is listed once, even if slots move meanwhile.
 * Errors: -ESTALE a snapshot has been deleted; those of bulk.h */
MUST_CHECK int changes_fetch(struct meta_client *meta,
                             uint64_t older,
                             uint64_t newer,
                             Gabion__ChangeScope scope,
                             struct changes *changes);
void changes_clear(struct changes *changes);

/* A regular file in two snapshots, as in ChangedRangesRequest. */
struct changes_file {
    uint64_t ino;
    uint64_t older;
    uint64_t newer;
};

/* Pass the file's changed ranges to `visit`, in ascending order.
 * Errors: those of `visit` and of changes_fetch() */
typedef int changes_range_cb(void *context, const Gabion__ChangedRange *range);
MUST_CHECK int changes_visit_ranges(struct meta_client *meta,
                                    struct changes_file file,
                                    changes_range_cb *visit,
                                    void *context);

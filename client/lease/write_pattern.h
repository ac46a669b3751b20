/* Predicts which bytes of a file a handle writes next, so that a range lease
 * covers many writes and leaves the other bytes to other mounts.
 *
 * Consecutive writes form a *block*. If blocks have equal lengths and
 * distances, so have the next ones. Otherwise the writes probably stay in the
 * range that they have spanned so far, or continue beyond its end.
 *
 * Zero-initialise. Not thread-safe. */
#pragma once

#include "cluster/meta/byte_set.h"

#include "client/ledger/handover_marks.h"

struct write_pattern {
    struct byte_set span HINT;  /* of the writes since the last long block */
    struct byte_set block HINT; /* the current one; its stride and length
                              describe the one before */
    bool is_regular HINT;       /* they also describe the one before that */
};

/* Record a write of at least one byte. Returns the bytes to lease for it, which
 * include its own. */
struct byte_set write_pattern_add(struct write_pattern *pattern,
                                  uint64_t first,
                                  uint64_t end);

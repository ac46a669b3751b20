/* Reading several inodes of any shards with few RPCs. */
#pragma once

#include "client/meta/meta_client.h"
#include "transfer/diff/parallel.h"

/* NOLINTNEXTLINE(misc-redundant-expression) */
_Static_assert(PARALLEL_CHUNK_MAX <= INSPECT_QUERIES_MAX, "a chunk fits");

struct inspection {
    uint64_t snapshot;  /* 0: the live inodes */
    uint32_t n_extents; /* as in InodeQuery */
    size_t n;
    uint64_t inos[INSPECT_QUERIES_MAX];
    uint64_t offsets[INSPECT_QUERIES_MAX];  /* as in InodeQuery */
    const char *names[INSPECT_QUERIES_MAX]; /* borrowed, or NULL: in `inos` */
    /* The results: owned, and NULL at first. Each may have an error. */
    Gabion__InodeInfo *infos[INSPECT_QUERIES_MAX];
};

/* Fill in the missing results. Errors: those of meta_client.h */
MUST_CHECK int inspect_all(struct meta_client *meta,
                           struct inspection *inspection);

/* Free the results, also after an error. */
void inspect_clear(struct inspection *inspection);

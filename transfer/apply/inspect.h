/* Reading several inodes of any shards with few RPCs. */
#pragma once

#include "client/meta/meta_client.h"

struct inspection {
    uint64_t snapshot;  /* 0: the live inodes */
    uint64_t offset;    /* as in InodeQuery */
    uint32_t n_extents; /* as in InodeQuery */
    size_t n;
    uint64_t inos[INSPECT_QUERIES_MAX];
    /* The results: owned, and NULL at first. Each may have an error. */
    Gabion__InodeInfo *infos[INSPECT_QUERIES_MAX];
};

/* Fill in the missing results. Errors: those of meta_client.h */
MUST_CHECK int inspect_all(struct meta_client *meta,
                           struct inspection *inspection);

/* Free the results, also after an error. */
void inspect_clear(struct inspection *inspection);

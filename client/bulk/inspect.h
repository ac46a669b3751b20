/* Reading several inodes of any shards with few RPCs. */
#pragma once

#include "common/thread/parallel.h"

#include "client/bulk/bulk.h"

/* NOLINTNEXTLINE(misc-redundant-expression) */
static_assert(PARALLEL_CHUNK_MAX <= INSPECT_QUERIES_MAX, "a chunk fits");

struct inspection {
    uint64_t snapshot;  /* 0: the live inodes */
    uint64_t writer;    /* as in InodeQuery */
    uint32_t n_extents; /* as in InodeQuery */
    size_t n;
    uint64_t inos[INSPECT_QUERIES_MAX];
    uint64_t offsets[INSPECT_QUERIES_MAX];  /* as in InodeQuery */
    const char *names[INSPECT_QUERIES_MAX]; /* borrowed, or NULL: in `inos` */
    /* The results: owned, and NULL at first. Each may have an error. */
    Gabion__InodeInfo *infos[INSPECT_QUERIES_MAX];
};

/* Fill in the missing results. Errors: those of bulk.h */
MUST_CHECK int inspect_all(struct meta_client *meta,
                           struct inspection *inspection);

/* Free the results, also after an error. */
void inspect_clear(struct inspection *inspection);

/* Whether a name's shard knew only the number and type of its inode. */
bool inspect_is_partial(const Gabion__InodeInfo *info);

/* Reads the xattrs of inspected inodes with few RPCs. */
struct inspect_reader {
    struct meta_client *meta;            /* borrowed */
    const struct inspection *inspection; /* borrowed */
    /* Private; NULL at first. */
    Gabion__InodeXattrs *known[INSPECT_QUERIES_MAX];
};

/* Pass each xattr of the result `index`, which has no error, to `visit`.
 * Errors: those of `visit` and of bulk.h */
typedef int inspect_xattr_cb(void *context,
                             ProtobufCBinaryData name,
                             ProtobufCBinaryData value);
MUST_CHECK int inspect_xattrs(struct inspect_reader *reader,
                              size_t index,
                              inspect_xattr_cb *visit,
                              void *context);
void inspect_reader_close(struct inspect_reader *reader);

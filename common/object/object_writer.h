/* The object writer's record of which node stored which block. Private to
 * object_write.c and object_sync.c. */
#pragma once

#include "common/object/objio_impl.h"
#include "common/object/stripe.h"

/* How long to wait for the remaining transfers once enough have finished. */
constexpr int PUT_GRACE_MS = 2000;
constexpr int PUT_THROTTLED_GRACE_MS = 10000; /* see objio_set_throttled() */
constexpr int SYNC_GRACE_MS = 5000;

/* How often to check meanwhile whether their nodes are slow, which ends it. */
constexpr int STRAGGLER_POLL_MS = 100;

enum placed_state {
    PLACED_NOWHERE = 0, /* no node stored it */
    PLACED_STORED,      /* a node stored it */
    PLACED_DURABLE,     /* a node stored and synced it */
    PLACED_LOST         /* a node stored it and then lost it */
};

/* Where a block of a stripe is. */
struct placed {
    uint64_t instance; /* of the node when it stored the block */
    uint64_t mark;     /* objio_mark() when the put had ended */
    uint8_t node;      /* index into object_writer.nodes */
    uint8_t state;     /* enum placed_state */
};

struct object_writer {
    struct objio *objio;        /* borrowed */
    struct objio_policy policy; /* validated */
    struct object_id id;
    uint32_t key_version;     /* 0: not encrypted */
    const struct ec *codec;   /* borrowed */
    struct objio_place place; /* at creation; holds a reference */
    /* Ids in placement order. Later spares are appended under `lock`. */
    uint32_t nodes[PLACEMENT_WIDTH_MAX];
    _Atomic uint32_t n_nodes;
    uint32_t n_blocks; /* k + m */
    uint64_t stream;   /* see object_writer_join_stream() */
    bool makes_room;   /* see object_writer_use_reserve() */
    bool is_patient;   /* see patient_writer.h */
    _Atomic bool is_cancelled;
    _Atomic bool is_reserved; /* see object_writer_use_set_aside() */
    _Atomic bool is_waived;   /* a stripe has fewer than min_write blocks */
    struct cipher_key key;    /* if policy.is_encrypted */

    pthread_mutex_t lock;  /* protects the fields below */
    struct placed *placed; /* owned: n_blocks for each stripe below n_stripes */
    bool *is_put;          /* owned: per stripe, whether its put succeeded */
    uint32_t n_stripes;    /* capacity of the arrays */
    uint64_t size;         /* the end of the last stripe that was put */
    uint32_t missing;      /* bit i: block i of some stripe is not stored;
                              atomic for readers */
    bool has_misplaced; /* Some block is on a spare node; atomic for readers. */
};

/* Map the `rc` of a put or sync to an error that callers may see. */
int object_writer_error(int rc);

/* Whether to stop waiting for entry `node` of the writer's list, because it is
 * slow. Its transfer has lagged behind the others for `lag_ms`. */
bool object_writer_skips(const struct object_writer *writer,
                         uint32_t node,
                         int64_t lag_ms);

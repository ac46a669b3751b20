/* Asks the shards what has become of objects (JudgeObjects). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"
#include "proto/validate.h"

/* An object in question, and the answer. */
struct judged {
    struct object_id id;
    bool is_old;      /* see HeldObject of metadata.proto, as the next one */
    uint32_t damaged; /* blocks */
    enum object_verdict verdict; /* 0: no answer */
    uint64_t layout;             /* that the answer is about */
};

/* All borrowed. */
struct judge {
    struct rpc_client *rpc;
    const struct cluster_map *map;
    bool (*is_over)(void *context); /* whether to give up */
    void *context;                  /* for is_over */
};

/* Ask about `n` objects, no two of which are equal; they are put in order of
 * their shards. Blocks for some seconds when shards do not answer: their
 * objects are then without a verdict. Errors: -ENOMEM; -ECANCELED it is over */
MUST_CHECK int judge_objects(const struct judge *judge,
                             struct judged *objects,
                             size_t n);

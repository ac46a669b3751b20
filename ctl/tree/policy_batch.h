/* Sets the policies of many inodes, or moves them to a tier, in few messages.
 * Errors: those of light_client.h */
#pragma once

#include "client/bulk/light_client.h"

constexpr unsigned POLICY_BATCH_MAX = 2048;

/* Zero it, and set the first three members, which are borrowed. */
struct policy_batch {
    struct light_client *client;
    /* Called for an inode that still exists, but keeps its policy. */
    void (*refused)(void *context, uint64_t ino, int rc);
    void *context;
    Gabion__Tier tier; /* optional: move the files there, and ignore `policy` */
    size_t n;
    struct policy_change {
        uint64_t ino;
        uint32_t policy;
        uint32_t former;   /* the present policy */
        uint64_t reserved; /* as in Attr */
    } changes[POLICY_BATCH_MAX];
};

/* Add a change, and flush the batch if it is full. `attr` has the inode's
 * present attributes; a move to a tier needs none. */
MUST_CHECK int policy_batch_add(struct policy_batch *batch,
                                uint64_t ino,
                                const Gabion__Attr *attr,
                                uint32_t policy);
MUST_CHECK int policy_batch_flush(struct policy_batch *batch);

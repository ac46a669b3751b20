/* Object I/O: immutable objects as stripes, stripes as erasure-coded blocks on
 * nodes.
 *
 * A stripe holds up to k * unit bytes of the object. Only the last stripe of
 * an object may be shorter; its blocks are then ceil(length / k) bytes rounded
 * up to EC_BLOCK_ALIGN, the rest is zeros. Data block i holds the contiguous
 * bytes i * block_size .. of the stripe, so a small read touches one node.
 *
 * An object whose id has the number of a key is encrypted before it is coded,
 * so that whoever handles its blocks, or restores them, needs no key.
 *
 * Thread-safe. Calls block; each thread has several transfers in flight. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/crypto/key_ring.h"
#include "common/object/block_io.h"
#include "common/object/ec.h"
#include "common/object/placement.h"

struct objio_policy {
    uint32_t k;    /* data blocks, 1..EC_K_MAX */
    uint32_t m;    /* parity blocks, 0..EC_M_MAX */
    uint32_t unit; /* bytes of a full block: a multiple of 4096 up to 1 MiB */
    uint32_t min_write; /* blocks that must be stored, k..k+m */
    bool is_encrypted;  /* of new objects: what nodes get is encrypted */
};

/* An object as a reader must know it. */
struct object_info {
    struct object_id id;
    uint64_t size;    /* 1..OBJECT_SIZE_MAX */
    uint32_t k, m;    /* as written */
    uint32_t unit;    /* as written */
    uint32_t missing; /* bit i: block i of some stripe could not be stored */
    uint64_t layout;  /* of a new object: object_writer_layout(); else 0 */
    bool may_be_gone; /* it may have been deleted: a read ends with -EIO once
                         the homes of more than m blocks do not have them, even
                         if other nodes that might are away now */
    bool as_stored;   /* read what the nodes have, even if it is encrypted */
};

struct objio;

struct objio_config {
    struct block_io *io;         /* borrowed for the life of the objio */
    struct placement *placement; /* borrowed; the objio takes a reference */
    uint64_t layout;             /* see objio_set_placement() */
    int64_t timeout_ms; /* a put, get or sync ends after this at the latest */
    bool is_hard;       /* puts outlast it: see objio_must_retry() */
    int64_t hedge_ms;   /* a block that takes longer, and several times longer
                           than reads took lately, is also rebuilt from
                           others; 0: never hedge */
    /* Asked before a read fails with -EIO: returns when the newest placement
     * there is has been set, or that cannot be found out; NULL: nobody to ask
     */
    void (*find_newest)(void *context);
    void *context;         /* borrowed, for find_newest */
    struct key_ring *keys; /* borrowed: of encrypted objects; NULL: there are
                              none, or they are read as they are stored */
};

/* Errors: -ENOMEM */
MUST_CHECK int objio_new(const struct objio_config *config,
                         struct objio **ret_objio);
void objio_free(struct objio *objio);

/* Find blocks by a newer placement, of which a reference is taken. `layout`
 * tells it from all others (cluster_map_layout()); 0: nobody asks. What is
 * being read or written keeps the placement it began with. */
void objio_set_placement(struct objio *objio,
                         struct placement *placement,
                         uint64_t layout);

/* Whether nodes may have blocks wait for some seconds before they take them, as
 * those of clients that have limits: then one that is behind the others is not
 * left out at once. False at first. Any thread. */
void objio_set_patient(struct objio *objio, bool is_patient);

/* Whether a call that failed with `rc` is to be repeated: the objio is hard and
 * nodes were unreachable. Puts repeat themselves. Reads and syncs leave it to
 * the caller, so that read-ahead does not wait for ever, and data that is not
 * committed yet can be sent to other nodes. */
bool objio_must_retry(const struct objio *objio, int rc);

/* Bytes that the buffer of objio_put_stripe() needs: data, then parity. */
size_t objio_stripe_buf_size(const struct objio_policy *policy);

/* An object being written: which nodes took which of its blocks. Its functions
 * may be called by several threads at once, for different stripes. */
struct object_writer;

/* Begin an object. Nothing is sent. If it is to be encrypted, the number of the
 * key becomes part of `*id`.
 * Errors: -EINVAL the policy is out of range; -ENOKEY; -ENOMEM */
MUST_CHECK int object_writer_new(struct objio *objio,
                                 const struct objio_policy *policy,
                                 struct object_id *id,
                                 struct object_writer **ret_writer);
void object_writer_free(struct object_writer *writer);

/* More can be deleted once the object is there than it takes: nodes that are
 * full for others take it. Before the first put. */
void object_writer_make_room(struct object_writer *writer);

/* Encode and store one stripe.
 *
 * `buf` is at least objio_stripe_buf_size(): its first `length` bytes are the
 * stripe's data, the rest is scratch that this call overwrites (padding,
 * parity). The buffer must not change until its last reference goes: gRPC may
 * hold it for longer than the call. A block whose home is down goes to a spare
 * of the partition; without a spare it is recorded as missing.
 *
 * Errors: -EIO, -ETIMEDOUT, -EHOSTUNREACH  fewer than min_write blocks stored;
 *                  calling again with the same bytes is allowed
 *         -ENOSPC  the same, because nodes are full: at once when no node that
 *                  might come back could change it
 *         -EINVAL  length 0 or above k * unit, or stripe beyond OBJECT_SIZE_MAX
 *         -ENOMEM */
MUST_CHECK int object_writer_put(struct object_writer *writer,
                                 uint32_t stripe,
                                 struct buf *buf,
                                 size_t length);

/* Make all stored blocks durable: SYNC to every node that took one. A node that
 * restarted since is asked whether it still has its blocks; a node that fails
 * or lost some counts as missing. No put may be running.
 *
 * Errors: -EIO, -ETIMEDOUT, -EHOSTUNREACH, -ENOSPC  some stripe has fewer than
 *         min_write durable blocks; calling again is allowed
 *         -ENOMEM */
MUST_CHECK int object_writer_sync(struct object_writer *writer);

/* Bit i set: block i of at least one stripe is not stored. */
uint32_t object_writer_missing(const struct object_writer *writer);

/* The layout of the placement that the object was begun with, when each of its
 * blocks is stored at its home; else 0. */
uint64_t object_writer_layout(const struct object_writer *writer);

/* Read `length` bytes of the object from `offset` into `target`: from the data
 * blocks, or from any k when some are missing, damaged or slow. Never returns
 * bytes that fail their checksum. Several stripes are in flight at once.
 *
 * Errors: -EIO     more than m blocks of a stripe are lost or damaged
 *         -ETIMEDOUT, -EHOSTUNREACH  too many nodes cannot be reached now
 *         -ENOKEY  it is encrypted, and the key cannot be had
 *         -EINVAL  the range leaves the object
 *         -ENOMEM */
MUST_CHECK int objio_read(struct objio *objio,
                          const struct object_info *object,
                          uint64_t offset,
                          size_t length,
                          uint8_t *target);

/* Whether a stripe that is being stored waits for nodes to come back, since
 * those that are there are too few for it. */
bool objio_lacks_nodes(struct objio *objio);

/* Counters since objio_new(), for logs and metrics. */
struct objio_stats {
    uint64_t blocks_put, blocks_got;
    uint64_t reads_degraded;  /* stripes read with at least one block rebuilt */
    uint64_t blocks_damaged;  /* answers that failed a checksum */
    uint64_t writes_degraded; /* stripes stored with blocks missing */
};
void objio_get_stats(struct objio *objio, struct objio_stats *ret_stats);

/* Object I/O: immutable objects are split into stripes, and stripes are stored
 * as erasure-coded blocks on nodes.
 *
 * A stripe holds up to k * unit bytes of the object. Only the last stripe of an
 * object may be shorter; its blocks are then ceil(length / k) bytes rounded up
 * to EC_BLOCK_ALIGN, padded with zeros. Data block i holds the contiguous bytes
 * i * block_size .. of the stripe, so a small read touches one node.
 *
 * An object whose id contains a key number is encrypted before it is encoded,
 * so storing or restoring its blocks needs no key.
 *
 * The stripes of a compressed object are compressed first, each on its own, and
 * then have shorter blocks (compressed_read.h). Sizes and offsets in this
 * interface always count uncompressed bytes.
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
    bool is_encrypted;  /* encrypt new objects before sending them */
    bool is_compressed; /* compress new objects before that */
    uint8_t disk_class; /* which the caller puts into the ids of new objects */
    bool is_narrow;     /* it stands in for a wider one: see policy_narrow() */
    bool is_spilled;    /* it stands in for a hot tier: see write_outage.h */
};

/* Set in the `unit` of a compressed object, in memory, in messages and in the
 * database. */
constexpr unsigned OBJECT_COMPRESSED = 1;

/* The bits of `unit` that hold an extended key version (key_version.h): its
 * number below the size of a block, and its generation above. */
constexpr unsigned OBJECT_KEY_BITS = 0xffe00ffe;
constexpr unsigned OBJECT_GENERATION_SHIFT = 21;

/* What a reader needs to know about an object. */
struct object_info {
    struct object_id id;
    uint64_t size;    /* 1..OBJECT_SIZE_MAX */
    uint32_t k, m;    /* as written */
    uint32_t unit;    /* with the bits above: see object_unit() */
    uint32_t missing; /* bit i: block i of some stripe could not be stored */
    uint64_t layout;  /* of a new object: object_writer_layout(); else 0 */
    /* The object may have been deleted. A read fails with -EIO once more than m
     * blocks are missing from their assigned nodes, or if one is and it would
     * have to wait for unreachable nodes. */
    bool may_be_deleted;
    /* No shard knows of it. The read then waits if it has found any block. */
    bool is_uncommitted;
    bool as_stored; /* do not decrypt; not for compressed objects */
    bool is_narrow; /* its policy had objio_policy.is_narrow */
};

static inline bool object_is_compressed(const struct object_info *object)
{
    return (object->unit & OBJECT_COMPRESSED) != 0;
}

/* Bytes of a full block before compression. */
static inline uint32_t object_unit(const struct object_info *object)
{
    bool may_extend = object_id_key(&object->id) == OBJECT_KEYS_MAX;

    return object->unit &
           ~(OBJECT_COMPRESSED | (may_extend ? OBJECT_KEY_BITS : 0));
}

/* 0: the object is not encrypted. */
static inline uint32_t object_key_version(const struct object_info *object)
{
    uint32_t generation = object->unit >> OBJECT_GENERATION_SHIFT;

    return (object->unit & OBJECT_KEY_BITS) != 0
               ? generation << KEY_NUMBER_BITS |
                     key_version_number(object->unit >> 1)
               : object_id_key(&object->id);
}

/* The `unit` of the objects that are written with `policy`, without
 * OBJECT_KEY_BITS. */
static inline uint32_t objio_policy_object_unit(
    const struct objio_policy *policy)
{
    return policy->unit | (policy->is_compressed ? OBJECT_COMPRESSED : 0);
}

/* Whether the size and the coding of the object are in range. */
bool object_is_valid(const struct object_info *object);

/* Whether the blocks of `stripe`, which must be one of the object's, can have
 * `size` bytes. Only a compressed object allows more than one size. */
bool object_allows_block_size(const struct object_info *object,
                              uint32_t stripe,
                              uint32_t size);

struct objio;

struct objio_config {
    struct block_io *io;         /* borrowed for the life of the objio */
    struct placement *placement; /* borrowed; the objio takes a reference */
    uint64_t layout;             /* see objio_set_placement() */
    int64_t timeout_ms;          /* time limit of a put, get or sync */
    bool is_hard; /* retry past the timeout: see objio_must_retry() */
    /* Hedged reads: a block that takes longer than this, and several times
     * longer than recent reads, is also rebuilt from other blocks. 0: never
     * hedge. */
    int64_t hedge_ms;
    /* Whether processor time matters more than latency at the moment. Small
     * reads of several threads from one node then share an RPC (get_merger.h).
     * NULL: never. */
    bool (*is_cpu_bound)(void);
    /* Called before a read fails with -EIO. Returns after it has set the newest
     * placement, or has failed to determine it. May be NULL. */
    void (*find_newest)(void *context);
    void *context; /* borrowed, for find_newest */
    /* Borrowed: the keys of encrypted objects. NULL if there are no such
     * objects, or they are read without decryption. */
    struct key_ring *keys;
};

/* Errors: -ENOMEM */
MUST_CHECK int objio_new(const struct objio_config *config,
                         struct objio **ret_objio);
void objio_free(struct objio *objio);

/* Switch to a newer placement and take a reference to it. `layout` is its
 * fingerprint (cluster_map_layout()), or 0 if the caller does not need one.
 * Reads and writes in progress keep the placement that they began with. */
void objio_set_placement(struct objio *objio,
                         struct placement *placement,
                         uint64_t layout);

/* Set whether nodes may delay puts by some seconds, as they do for rate-limited
 * clients. If so, a node that lags behind the others gets more time before it
 * is skipped. Initially false. Thread-safe. */
void objio_set_throttled(struct objio *objio, bool is_throttled);

/* Whether a call that failed with `rc` must be retried: `is_hard` is set and
 * nodes were unreachable. Puts retry internally. Reads and syncs leave the
 * retry to the caller, so that read-ahead does not block indefinitely and
 * uncommitted data can be sent to other nodes. */
bool objio_must_retry(const struct objio *objio, int rc);

/* Bytes that the buffer of object_writer_put() needs: data, then parity. */
size_t objio_stripe_buf_size(const struct objio_policy *policy);

/* An object being written, with a record of which nodes stored which blocks.
 * Several threads may call its functions concurrently, for different
 * stripes. */
struct object_writer;

/* Begin an object. Nothing is sent. If it is to be encrypted, the number of the
 * key becomes part of `*id`.
 * Errors: -EINVAL the policy is out of range; -ENOKEY; -ENOMEM */
MUST_CHECK int object_writer_new(struct objio *objio,
                                 const struct objio_policy *policy,
                                 struct object_id *id,
                                 struct object_writer **ret_writer);
void object_writer_free(struct object_writer *writer);

/* Mark the object as one that allows more space to be freed than it occupies,
 * so that nodes accept it even when they are full for other writes. Call this
 * before the first put. */
void object_writer_use_reserve(struct object_writer *writer);

/* Let the further puts use the space that nodes have set aside for preallocated
 * ranges. */
void object_writer_use_set_aside(struct object_writer *writer);

/* Have nodes store the object next to the others of its stream, which is named
 * by the serial of its first object. Call this before the first put. */
void object_writer_join_stream(struct object_writer *writer, uint64_t stream);

/* Encode and store one stripe.
 *
 * The first `length` bytes of `buf` are the stripe's data; this call may
 * overwrite the rest with padding and parity. It allocates the parity if `buf`
 * has less than objio_stripe_buf_size() bytes. The buffer must not change until
 * its last reference is dropped, because gRPC may hold it after the call
 * returns. A block whose assigned node is down goes to a spare of the
 * partition; without a spare it is recorded as missing.
 *
 * Errors: -EIO     Fewer than min_write blocks were stored (also -ETIMEDOUT,
 *                  -EHOSTUNREACH). The caller may retry with the same bytes.
 *         -ENOSPC  Fewer than min_write blocks were stored because nodes are
 *                  full; the caller may retry. write_outage.h specifies how
 *                  soon.
 *         -ERR_TOO_WIDE  See write_outage.h.
 *         -EINVAL  `length` is 0 or above k * unit, or the stripe is beyond
 *                  OBJECT_SIZE_MAX, or `buf` has no room for k whole blocks.
 *         -ENOMEM  Out of memory. */
MUST_CHECK int object_writer_put(struct object_writer *writer,
                                 uint32_t stripe,
                                 struct buf *buf,
                                 size_t length);

/* Make all stored blocks durable by sending SYNC to every node that stored one.
 * If a node has restarted since, this checks that it still has its blocks. A
 * node that fails or has lost blocks counts as missing. No put may be running.
 *
 * Errors: -EIO     Some stripe has fewer than min_write durable blocks (also
 *                  -ETIMEDOUT, -EHOSTUNREACH, -ENOSPC). The caller may retry.
 *         -ERR_TOO_WIDE  See write_outage.h.
 *         -ENOMEM  Out of memory. */
MUST_CHECK int object_writer_sync(struct object_writer *writer);

/* As object_writer_sync(), but do not wait for nodes that have failed. */
MUST_CHECK int object_writer_try_sync(struct object_writer *writer);

/* Make all puts that still lack blocks fail with -ECANCELED within a second. */
void object_writer_cancel(struct object_writer *writer);

/* The `unit` of the object's struct object_info. */
uint32_t object_writer_unit(const struct object_writer *writer);

/* Bit i set: block i of at least one stripe is not stored. */
uint32_t object_writer_missing(const struct object_writer *writer);

/* Return the layout that the object was begun with if every stored block is on
 * its assigned node, otherwise 0. */
uint64_t object_writer_layout(const struct object_writer *writer);

/* Read `length` bytes of the object from `offset` into `target`. The bytes come
 * from the data blocks, or from any k blocks when some are missing, damaged or
 * slow. Never returns bytes that fail their checksum. Several stripes are in
 * flight at once.
 *
 * Errors: -EIO        More than m blocks of a stripe are lost or damaged, or
 *                     its compressed form is malformed.
 *         -ETIMEDOUT  Too many nodes are unreachable (also -EHOSTUNREACH).
 *         -ENOKEY     The object is encrypted and its key is unavailable.
 *         -EINVAL     The range extends beyond the object.
 *         -ENOMEM     Out of memory. */
MUST_CHECK int objio_read(struct objio *objio,
                          const struct object_info *object,
                          uint64_t offset,
                          size_t length,
                          uint8_t *target);

/* As objio_read(), into memory that the caller releases with slices_close().
 * There are at most BLOCK_SLICES_MAX slices. If the range is one block that
 * needs no decoding, they are usually those that the network has filled. */
MUST_CHECK int objio_read_slices(struct objio *objio,
                                 const struct object_info *object,
                                 uint64_t offset,
                                 size_t length,
                                 struct slices *ret_slices);

/* Whether reads of the object probably have to rebuild a data block. Sends no
 * request. */
bool objio_is_degraded(struct objio *objio, const struct object_info *object);

/* Whether a stripe write is waiting because too few nodes are up. */
bool objio_lacks_nodes(struct objio *objio);

/* Counters since objio_new(), for logs and metrics. */
struct objio_stats {
    uint64_t blocks_put, blocks_got;
    uint64_t reads_degraded;  /* stripes read with at least one block rebuilt */
    uint64_t blocks_damaged;  /* replies that failed a checksum */
    uint64_t writes_degraded; /* stripes stored with blocks missing */
};
void objio_get_stats(struct objio *objio, struct objio_stats *ret_stats);

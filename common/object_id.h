/* Identifiers of objects and blocks. */
#pragma once

#include <stdint.h>

constexpr unsigned OBJECT_ID_SIZE = 16;
constexpr unsigned OBJECT_SIZE_MAX = 64u << 20;

/* Bits of the serial that hold the shard number. SQLite's integers are signed,
 * so the highest bit of a serial stays 0. */
constexpr unsigned OBJECT_SHARD_BITS = 8;
constexpr unsigned OBJECT_SHARD_SHIFT = 64u - OBJECT_SHARD_BITS;

/* The session half of the ids of objects that a shard creates. No mount has
 * this session number. */
constexpr uint64_t OBJECT_SESSION_SHARD = (uint64_t)INT64_MAX;

/* A 128-bit object id, never reused: the unique number of the session that
 * created the object, and a serial number within that session. The top
 * OBJECT_SHARD_BITS of the serial are the only metadata shard that may record
 * the object, so a node that holds one of its blocks can query the object's
 * state there. The remaining bits count up: of two objects of one session and
 * shard, the one with the lower serial was begun first. */
struct object_id {
    uint64_t session; /* not 0 */
    uint64_t serial;  /* shard, then a count from 1 */
};

/* An object with data of files in a nonzero *realm* (cluster/meta/ino.h) has
 * the realm in its session half, above the session number. A node that holds a
 * block can therefore decide which clients may read it. A session uses one
 * counter for all realms. */
constexpr unsigned OBJECT_REALM_SHIFT = 48;
constexpr unsigned OBJECT_REALMS_MAX = 4096;

/* Upper bound of session numbers, exclusive. */
constexpr uint64_t OBJECT_SESSION_MAX = (UINT64_C(1) << OBJECT_REALM_SHIFT) - 1;

/* An encrypted object has key_version_in_id() above the realm. A
 * field with all bits set, as in OBJECT_SESSION_SHARD, means no key. */
constexpr unsigned OBJECT_KEY_SHIFT = 60;
constexpr unsigned OBJECT_KEYS_MAX = 6;

/* The id of an object that belongs on one class of disks is *marked*, and has
 * the class in the lowest bits of its serial. A node can thus place a block
 * without knowing its file.
 *
 * Ids have no spare bit, but no realm is above OBJECT_REALM_LAST. So the mark
 * adds OBJECT_REALM_LAST + 1 to the realm. The two realms for which that
 * overflows have all bits of the key field set, and their key in the realm
 * field. */
constexpr unsigned OBJECT_CLASSES = 4;
constexpr unsigned OBJECT_REALM_LAST = 2048;
constexpr unsigned OBJECT_KEY_NONE = OBJECT_KEYS_MAX + 1;

/* object_id_is_marked() in SQL. The index object_class has this condition. */
#define OBJECT_IS_MARKED_SQL \
    "((session >> 48 & 4095) > 2048) <> (session >> 60 = 7)"

static inline bool object_id_is_marked(const struct object_id *id)
{
    uint64_t field = (id->session >> OBJECT_REALM_SHIFT) % OBJECT_REALMS_MAX;

    return (field > OBJECT_REALM_LAST) !=
           (id->session >> OBJECT_KEY_SHIFT == OBJECT_KEY_NONE);
}

/* The class of disks (common/object/disk_class.h); 0: any. */
static inline uint32_t object_id_class(const struct object_id *id)
{
    return object_id_is_marked(id) ? (uint32_t)(id->serial % OBJECT_CLASSES)
                                   : 0;
}

/* The key times OBJECT_REALMS_MAX, plus the realm. */
static inline uint32_t object_id_prefix(const struct object_id *id)
{
    uint32_t prefix = (uint32_t)(id->session >> OBJECT_REALM_SHIFT);
    uint32_t field = prefix % OBJECT_REALMS_MAX;

    if (object_id_is_marked(id)) {
        prefix = field > OBJECT_REALM_LAST ? prefix - (OBJECT_REALM_LAST + 1)
                                           : field / 2 * OBJECT_REALMS_MAX +
                                                 OBJECT_REALM_LAST - field % 2;
    }
    return prefix / OBJECT_REALMS_MAX <= OBJECT_KEYS_MAX ? prefix : 0;
}

static inline uint64_t object_serial(uint32_t shard, uint64_t count)
{
    return (uint64_t)shard << OBJECT_SHARD_SHIFT | count;
}

static inline uint32_t object_id_shard(const struct object_id *id)
{
    return (uint32_t)(id->serial >> OBJECT_SHARD_SHIFT);
}

/* 0 if the object is not encrypted. For its key, see object_key_version(). */
static inline uint32_t object_id_key(const struct object_id *id)
{
    return object_id_prefix(id) / OBJECT_REALMS_MAX;
}

static inline uint32_t object_id_realm(const struct object_id *id)
{
    return object_id_prefix(id) % OBJECT_REALMS_MAX;
}

/* The number of the session that created the object, without realm and key. */
static inline uint64_t object_id_session(const struct object_id *id)
{
    uint64_t session = id->session & OBJECT_SESSION_MAX;

    return session == OBJECT_SESSION_MAX ? OBJECT_SESSION_SHARD : session;
}

/* Set the realm. The id must have neither a key number nor a mark yet. */
static inline void object_id_set_realm(struct object_id *id, uint32_t realm)
{
    if (realm != 0) {
        id->session = (uint64_t)realm << OBJECT_REALM_SHIFT |
                      (id->session & OBJECT_SESSION_MAX);
    }
}

/* Make the lowest bits of the serial count as the class. */
static inline void object_id_mark(struct object_id *id)
{
    uint32_t realm = object_id_realm(id);
    uint32_t prefix = realm < OBJECT_REALM_LAST - 1
                          ? object_id_prefix(id) + OBJECT_REALM_LAST + 1
                          : OBJECT_KEY_NONE * OBJECT_REALMS_MAX +
                                2 * object_id_key(id) + OBJECT_REALM_LAST -
                                realm;

    id->session = (uint64_t)prefix << OBJECT_REALM_SHIFT |
                  (id->session & OBJECT_SESSION_MAX);
}

static inline void object_id_set_key(struct object_id *id, uint32_t key)
{
    bool is_marked = object_id_is_marked(id);

    id->session = (uint64_t)key << OBJECT_KEY_SHIFT |
                  (uint64_t)object_id_realm(id) << OBJECT_REALM_SHIFT |
                  (id->session & OBJECT_SESSION_MAX);
    if (is_marked) {
        object_id_mark(id);
    }
}

/* The realm of the objects whose ids have these bits from OBJECT_REALM_SHIFT
 * on. */
static inline uint32_t object_realm_at(uint64_t bits)
{
    return object_id_realm(
        &(struct object_id){ bits << OBJECT_REALM_SHIFT, 0 });
}

/* A *pool* is a combination of shard and realm. Only files of the same pool may
 * share an object. */
static inline uint32_t object_pool(uint32_t shard, uint32_t realm)
{
    return realm << OBJECT_SHARD_BITS | shard;
}

static inline uint32_t object_pool_shard(uint32_t pool)
{
    return pool & ((1u << OBJECT_SHARD_BITS) - 1);
}

static inline uint32_t object_pool_realm(uint32_t pool)
{
    return pool >> OBJECT_SHARD_BITS;
}

static inline uint32_t object_id_pool(const struct object_id *id)
{
    return object_pool(object_id_shard(id), object_id_realm(id));
}

/* Write the id as 16 bytes: both halves big-endian, so that byte order is
 * numeric order. */
void object_id_encode(const struct object_id *id, uint8_t ret_bytes[16]);
void object_id_decode(const uint8_t bytes[16], struct object_id *ret_id);

/* <0, 0, >0 like memcmp(3) on the encoded ids. */
int object_id_compare(const struct object_id *a, const struct object_id *b);

/* Identifies one block: block `index` of stripe `stripe` of `object`. */
struct block_key {
    struct object_id object;
    uint32_t stripe; /* from 0 */
    uint32_t index;  /* 0..k-1 data, k..k+m-1 parity */
};

int block_key_compare(const struct block_key *a, const struct block_key *b);

/* Which version of an S3 key a file is. Gateways and mounts must agree on it.
 *
 * A version id never stands for other bytes than it once did. A file has the id
 * in its record only while that is intact (record.h), and is the null version
 * only under the key that it was written for. In a bucket with versions, any
 * other file has an id that is *derived* from its inode and content version. */
#pragma once

#include <stdint.h>
#include <sys/stat.h>

#include "client/annotation/record.h"

/* The bit that is set in derived version ids. */
constexpr uint64_t OBJECT_VERSION_DERIVED = UINT64_C(1) << 63;

/* The bit of the mode that gives a file without a record a derived id in the
 * history, where it would otherwise be the null version. */
constexpr int VERSION_ID_UNRECORDED = S_ISVTX;

/* What version_id_at() needs to know of a file and its record. */
struct object_claim {
    uint64_t version;  /* in the record */
    uint64_t key_hash; /* in the record */
    uint64_t derived;  /* the derived version id */
    bool is_intact;
    bool is_delete_marker;
    /* Release 0.2 stored no `key_hash` or `content_version`. */
    bool is_old_upload; /* its bytes are as that release received them */
    bool is_old_entry; /* in the history, that release has given it `version` */
};

/* Where a file was found. */
enum object_place {
    OBJECT_UNVERSIONED, /* at its key's path, in a bucket without versions */
    OBJECT_CURRENT,     /* at its key's path, in a bucket with versions */
    OBJECT_IN_HISTORY,
};

/* These hashes are stored. The second is also the number of the key's mutex. */
uint64_t version_id_hash_origin(struct record_bytes origin);
uint64_t version_id_hash_key(const char *key);

struct object_claim version_id_claim(const Gabion__S3__Object *record,
                                     struct record_bytes file,
                                     mode_t mode);

/* Returns 0 for the null version. */
uint64_t version_id_at(const struct object_claim *claim,
                       const char *key,
                       enum object_place place);

/* The lowest position that this version can have in the history. */
uint64_t version_id_lowest_position(uint64_t version);

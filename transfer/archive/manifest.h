/* The description of one stored backup (docs/design/stored-backups.md). */
#pragma once

#include "transfer/store/store.h"
#include "transfer/stream/stream.h"

constexpr unsigned MANIFEST_SIZE_MAX = 2u << 20;
constexpr unsigned MANIFEST_RUNS_MAX = 16384;
constexpr unsigned MANIFEST_UNREADABLE_MAX = 16384;

#define MANIFEST_COMPLETE ".manifest"
#define MANIFEST_PARTIAL  ".partial"
#define MANIFEST_EXPIRED  ".expired" /* empty: retention deletes the backup */

/* Names a backup in its archive. All zeros: none. */
struct backup_id {
    uint32_t number; /* later backups have higher ones */
    uint32_t random;
};

/* The id as one number, which is higher for later backups. */
static inline uint64_t manifest_rank(struct backup_id id)
{
    return (uint64_t)id.number << 32 | id.random;
}

/* Consecutive parts that one process wrote. */
struct manifest_run {
    uint32_t random;
    uint32_t end; /* the index after its last part */
};

struct manifest {
    struct backup_id id;
    struct backup_id base; /* has a lower number; none: a full backup */
    uint64_t origin;       /* as in the stream's header */
    uint64_t source; /* identifies the cluster and directory; 0: version 1 */
    uint64_t key_id; /* 0: not encrypted */
    int64_t created_ms;
    uint64_t size;             /* of all parts */
    struct manifest_run *runs; /* owned */
    size_t n_runs;
    /* Owned, ascending: the source's inodes whose contents the backup lacks.
     * With MANIFEST_UNREADABLE_MAX of them there may be more. */
    uint64_t *unreadable;
    size_t n_unreadable;
    struct stream_mark mark; /* of an unfinished backup that has parts */
    char name[NAME_MAX + 1];
    char path[PATH_MAX];
};

void manifest_close(struct manifest *manifest);

/* The caller frees the text. Errors: -ENOMEM */
MUST_CHECK int manifest_encode(const struct manifest *manifest,
                               char **ret_text);

/* The caller closes the manifest, which is zeroed after an error.
 * Errors: -EBADMSG; -EPROTONOSUPPORT a newer version; -ENOMEM */
MUST_CHECK int manifest_decode(const void *data,
                               size_t size,
                               struct manifest *ret_manifest);

/* Decode a file of manifest_put(), also if one byte of it is damaged. The
 * buffer is modified. Errors: those of manifest_decode() */
MUST_CHECK int manifest_load(struct store_buffer *file,
                             struct manifest *ret_manifest,
                             bool *ret_is_repaired);

/* Store it as MANIFEST_COMPLETE or MANIFEST_PARTIAL. A store that forbids
 * overwriting keeps the first partial one. Errors: those of store.h */
MUST_CHECK int manifest_put(const struct manifest *manifest,
                            const char *suffix,
                            struct store *store,
                            struct errmsg *msg);

uint32_t manifest_n_parts(const struct manifest *manifest);

/* Append a part to the run `random`. Errors: -ENOMEM; -E2BIG */
MUST_CHECK int manifest_add_part(struct manifest *manifest,
                                 uint32_t random,
                                 size_t size);

/* Add an inode, unless the list has it or is full. Errors: -ENOMEM */
MUST_CHECK int manifest_add_unreadable(struct manifest *manifest, uint64_t ino);
bool manifest_is_unreadable(const struct manifest *manifest, uint64_t ino);

/* The fingerprints of a key file, as in `key_id`. */
struct manifest_key_ids {
    uint64_t current;
    uint64_t former; /* equal to `current` unless it has a former key */
};

/* Both are 0 if `key` is NULL. Errors: -ENOMEM */
MUST_CHECK int manifest_key_ids(const struct stream_key *key,
                                struct manifest_key_ids *ret_ids);

bool manifest_has_key(const struct manifest *manifest,
                      struct manifest_key_ids ids);

struct stored_name {
    char text[48];
};

/* The name of a backup's manifest or, with the suffix "", of its folder. */
struct stored_name manifest_name(struct backup_id id, const char *suffix);
struct stored_name manifest_part_name(const struct manifest *manifest,
                                      uint32_t index);

/* Parse the start of a backup's name, or of the last component of a part's,
 * which has the same form. Returns the suffix, or NULL for another name. */
const char *manifest_parse_name(const char *name, struct backup_id *ret_id);

/* Whether this file of the backup's folder is one of its parts. */
bool manifest_has_part(const struct manifest *manifest, const char *name);

/* The history of a bucket: its noncurrent versions and delete markers, as one
 * sorted index in .gabion-s3/versions/ (see history_name.h). A version is a
 * hard link to the file that was once at the key's path, or a copy of it. A
 * delete marker is an empty file. Mounts add versions too (fs_versions.h).
 *
 * The file at a key's path, its *current* file, is the latest version by
 * definition. Without such a file, the key is deleted. The history may also
 * have an entry for the current file, and entries that an unfinished change has
 * left; history_is_hidden() recognizes both.
 *
 * An entry's position is normally its version id. It is higher if the version
 * became current after one with a higher id, as by a rename on a mount. The
 * positions of the null version and of derived ids are unrelated to them.
 *
 * A version is added to the history before it leaves the key's path, and stays
 * until it is deleted. A reader therefore misses none if it reads the current
 * files first and the history afterwards. */
#pragma once

#include <stdint.h>

#include "client/annotation/history_name.h"
#include "gateway/store/object.h"

/* NOLINTNEXTLINE(misc-redundant-expression) */
static_assert(HISTORY_KEY_SIZE_MAX == S3_KEY_SIZE_MAX);

#define HISTORY_KEY STORE_RESERVED_NAME "/" HISTORY_DIRECTORY "/"

struct history_entry {
    char key[S3_KEY_SIZE_MAX + 1];
    uint64_t position;    /* higher for the newer entries of a key */
    struct object object; /* as from object_describe() */
    /* For a delete marker: the `file_id` of the key's next older entry, or 0.
     */
    uint64_t covered_id;
    bool is_second_null;            /* a newer entry is the null version, too */
    uint64_t first_null_covered_id; /* the `covered_id` of that entry */
};

/* Reads entries in the order of their keys, and newest first within a key. It
 * needs one RPC for hundreds of entries, however large the history is. */
struct history_cursor;

/* Return a cursor over the keys that start with `prefix`, which is at the first
 * of them. It is freed with the arena. */
struct history_cursor *history_open(struct arena *arena,
                                    const struct store *store,
                                    const struct bucket *bucket,
                                    const char *prefix);

/* Like history_open(), for the entries of one key. */
struct history_cursor *history_open_key(struct arena *arena,
                                        const struct store *store,
                                        const struct bucket *bucket,
                                        const char *key);

/* Announce a listing of about `n_wanted` entries. If the borrowed `delimiter`
 * is not empty, and follows the first `prefix_size` bytes of a key anywhere,
 * only `key` and `position` of that key's entries are valid. */
void history_expect_listing(struct history_cursor *cursor,
                            uint32_t n_wanted,
                            size_t prefix_size,
                            const char *delimiter);

/* Move to the first entry whose key is at or above `key`, which may be any
 * string. */
void history_seek(struct history_cursor *cursor, const char *key);

/* Resume a listing behind one version of a key, which may have been deleted.
 * `current` is the key's current file, or NULL. `*ret_is_current_after` is set
 * if that file is older than the version, and so has not been listed yet.
 * Errors: -EINVAL the version id is malformed */
MUST_CHECK int history_seek_after(struct history_cursor *cursor,
                                  const char *key,
                                  const char *version_id,
                                  const struct object *current,
                                  bool *ret_is_current_after);

/* Get the next entry, or NULL at the end. It is valid until the next call. */
MUST_CHECK int history_next(struct history_cursor *cursor,
                            const struct history_entry **ret_entry);

/* Get the entry of one version that `current`, which may be NULL, does not
 * hide, and move behind it. A version that is not at the position of its id is
 * found by reading the newer entries. Errors: -ENOENT */
MUST_CHECK int history_find(struct history_cursor *cursor,
                            const char *key,
                            uint64_t version,
                            const struct object *current,
                            const struct history_entry **ret_entry);

/* Whether the entry must not be shown. `current` is the current file of its
 * key, or NULL. Hidden are the current file's own entry, a delete marker
 * directly above that entry, and all null versions but the newest. */
bool history_is_hidden(const struct history_entry *entry,
                       const struct object *current);

/* The bucket and the S3 key of a name on a mount. */
#pragma once

#include "client/annotation/history_name.h"
#include "client/annotation/version_gate.h"
#include "client/api/fs_whole.h"

/* What a name is to its key. */
enum version_place {
    VERSION_AT_KEY,
    VERSION_IN_HISTORY, /* one of its entries */
    VERSION_INDEX,      /* the directory of the history; there is no key */
    /* The client is confined to a directory that has no bucket around the name,
     * but may be in one. `text` is the path from the filesystem's root. */
    VERSION_UNSEEN,
};

struct version_key {
    enum version_place place;
    uint64_t bucket;      /* 0 if it is unseen */
    uint64_t position;    /* of an entry */
    size_t unseen_length; /* of the path of the client's directory in `text` */
    bool is_suspended;
    bool has_moved; /* a directory between the bucket and the key */
    struct version_gate gate;
    struct fs_name name; /* borrowed */
    char text[HISTORY_KEY_SIZE_MAX + 1];
};

/* Whether the last known attributes show an annotation at or above `ino`.
 * Otherwise it is in no bucket. Makes no RPC. */
bool version_key_is_possible(struct client *client, uint64_t ino);

/* Errors: -ESRCH the name has no place in a bucket with versions */
MUST_CHECK int version_key_find(struct client *client,
                                struct fs_name name,
                                struct version_key *ret_key);

/* Turn the key of a directory into that of a name in it. Errors: -ESRCH */
MUST_CHECK int version_key_descend(struct version_key *key,
                                   const struct fs_info *directory,
                                   const char *name);

/* Get the nearest bucket at or above a directory in its realm, or 0. The result
 * is 0 without an RPC if no annotation was seen at or above the inode `hint`.
 */
MUST_CHECK int version_key_find_bucket(struct client *client,
                                       uint64_t directory,
                                       uint64_t hint,
                                       uint64_t *ret_bucket);

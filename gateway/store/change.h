/* What puts and deletions share. Private to gateway/store/.
 *
 * A change is a series of attempts. Each attempt reads what it depends on, and
 * commits with one operation that the shard applies only if the key's path
 * still refers to what was read. An attempt that loses a race is repeated. */
#pragma once

#include <errno.h>

#include "gateway/store/condition.h"
#include "gateway/store/object.h"
#include "gateway/store/tree.h"

/* The result of an attempt whose condition does not hold. */
constexpr int CHANGE_REFUSED = -EDOM;

/* The caller of change_run() fills in the first group. Pointers are borrowed.
 */
struct change {
    const struct store *store;
    const struct bucket *bucket;
    const char *key; /* has passed key_check() */
    const struct condition *condition;
    const unsigned *slot; /* as for tree_make_parent() */
    bool is_deletion;
    bool bypasses_governance;
    bool has_siblings;  /* set by a deletion that leaves its directory in use */
    bool names_version; /* needs the history even without versioning */

    /* Set by change_run(): see intent_cause(). */
    Gabion__S3__Cause *cause;

    /* Set before each attempt. */
    Gabion__S3__Bucket__Versioning versioning;
    struct fs_mutex *mutex; /* owned; held if the change uses the history */
    struct arena arena;     /* closed after the attempt */

    /* Set by change_look(). */
    struct object occupant; /* of the key's path; `info.ino` is 0 if none */
    const struct object *current; /* `occupant` if that is an object, or NULL */

    /* Set by intent_begin(). */
    struct {
        uint64_t ino;  /* 0: the attempt has none */
        uint64_t root; /* the directory of the intents */
        const char *path;
    } intent;

    enum s3_error refusal; /* the reason for CHANGE_REFUSED */
};

/* Returns 0 or a negative errno. An error of store_is_conflict() causes another
 * attempt. -EISDIR and -ENOTDIR mean that the key cannot have its path. */
typedef int change_attempt_cb(struct change *change, void *context);

/* Make attempts until one is conclusive. After a deletion or a failure, remove
 * the directories that the key no longer needs. */
MUST_CHECK enum s3_error change_run(struct s3_request *request,
                                    struct change *change,
                                    change_attempt_cb *attempt,
                                    void *context);

/* The directory of the bucket. */
struct tree change_tree(const struct change *change);

/* Read what the key's path refers to. */
MUST_CHECK int change_look(struct change *change);

/* Test the request's condition on an object, or on NULL.
 * Errors: CHANGE_REFUSED */
MUST_CHECK int change_check(struct change *change, const struct object *object);

/* The condition that the key's path refers to what change_look() has found. */
struct fs_condition change_unchanged(const struct change *change);

/* Get the name for the key's file, and create its directories for this owner.
 * Errors: -EISDIR change_look() has found a directory; those of tree_make() */
MUST_CHECK int change_make_name(const struct change *change,
                                uid_t uid,
                                gid_t gid,
                                struct fs_name *ret_name);

/* Remove the file that change_look() has found, unless it has changed. */
MUST_CHECK int change_remove_current(const struct change *change);

/* Set the record of the directory that change_look() has found, unless that has
 * changed. With NULL, the directory is no longer an object. */
MUST_CHECK int change_set_folder(struct change *change,
                                 Gabion__S3__Object *record);

/* Translate the error of an attempt, other than CHANGE_REFUSED. */
MUST_CHECK enum s3_error change_fail(struct s3_request *request,
                                     const char *key,
                                     int rc);

/* Creation and replacement of objects in `request->bucket`.
 *
 * Nothing is visible until put_commit(), which replaces the object in one step.
 * A put that fails or is not committed leaves nothing behind. */
#pragma once

#include <stddef.h>

#include "gateway/store/condition.h"
#include "gateway/store/object.h"

/* The largest body of a key that ends in a slash. */
constexpr unsigned PUT_FOLDER_SIZE_MAX = 1024;

/* The caller fills in all but the last two members. Pointers are borrowed. */
struct put {
    const char *key;
    struct condition condition;
    /* From annotation_new_object(). It may change until put_commit(), which
     * sets its version. */
    Gabion__S3__Object *record;
    /* The version id that s3_keep_alive() sends, if it does; or 0. */
    uint64_t announced_version;
    bool encrypts; /* even if the key's directory does not */
    mode_t mode;   /* permissions of the file; see protection.h */
    uid_t uid;     /* of the file and of the directories created for it */
    gid_t gid;
    /* The directory of the upload whose parts it joins or, without a key, of
     * which it is a part. Otherwise 0. */
    uint64_t upload;
    struct fs_retention retention; /* requested; put_commit() completes it */
    /* Set by put_begin(), except for a folder, and freed with the request. A
     * caller that has its own draft sets both instead of calling that. */
    struct fs_draft *draft;
    unsigned slot; /* of the draft, and of the directories created for it */
};

/* Find the deepest directory of `key` that exists, and the slot that the key's
 * own directory has or is to get. Both are also set after -ENOTDIR.
 * Errors: those of fs_whole_walk(), except -ENOENT */
MUST_CHECK int put_find_slot(const struct s3_request *request,
                             const char *key,
                             uint64_t *ret_nearest,
                             unsigned *ret_slot);

/* Prepare to receive the bytes. The key and the condition are checked now, so
 * that a client need not send a body in vain.
 * Errors: those of put_commit() */
MUST_CHECK enum s3_error put_begin(struct s3_request *request, struct put *put);

/* Charge `size` bytes and a file to the quotas, as put_commit() does. Pass
 * `*ret_charge` to fs_whole_end_charge(). Errors: S3_QUOTA_EXCEEDED */
MUST_CHECK enum s3_error put_charge(struct s3_request *request,
                                    const struct put *put,
                                    uint64_t size,
                                    struct quota_charge **ret_charge);

/* Append bytes. Errors: S3_INVALID_ARGUMENT too many for a folder, or any for
 * one that must be encrypted */
MUST_CHECK enum s3_error put_write(struct s3_request *request,
                                   struct put *put,
                                   const void *data,
                                   size_t size);

/* Make the object durable and visible if the condition holds at that moment.
 * In a bucket with versioning, the previous version is kept. `*ret_object` is
 * as from object_describe().
 *
 * Errors: those of key_check() and condition_check(); S3_NO_SUCH_BUCKET;
 *         S3_KEY_CONFLICT a directory has this name, or a file has the name of
 *         one of the key's directories; S3_CONDITIONAL_REQUEST_CONFLICT too
 *         many conflicts */
MUST_CHECK enum s3_error put_commit(struct s3_request *request,
                                    struct put *put,
                                    struct object *ret_object);

/* If the record has a storage class, give the empty draft the cold tier of its
 * policy. put_begin() does this. Errors: those of fs_draft_set_policy() */
MUST_CHECK int put_follow_class(const struct put *put);

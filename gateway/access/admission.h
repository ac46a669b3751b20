/* When the permissions of a mount apply to an S3 request, besides decision.h.
 *
 * Renaming a file needs no right to read it, so its presence in a bucket gives
 * nobody that right. S3 *admits* a file when it writes it or sets its ACL, and
 * records the bucket, the mode and the uid.
 *
 * A1. The rules of S3 alone decide on an admitted file while it is in that
 *     bucket, has lost no permission to read, and belongs to that uid or to the
 *     bucket's.
 * A2. Any other file has no grants, and the user's uid and gid must be able to
 *     read it and to search the directories between it and the bucket.
 * A3. A directory that a mount has created for another uid than the bucket's,
 *     and that the user cannot read and search, is *barred*. The user cannot
 *     change the keys below it, or list those that A2 covers.
 * A4. A1 does not hold for a user who cannot search a directory that a mount
 *     has closed, or a private one into which it has moved the file. The mode
 *     that the gateway would give to the directory does not count as either.
 * A5. A user is refused if a named entry of a POSIX ACL denies it to read the
 *     file, or to search one of its directories, including the bucket's.
 * A6. A key changes only if the user or the bucket's uid could rename a file to
 *     its path, or remove it. The exception is a directory that is as Gabion
 *     has made it for an S3 user. There, the rules of S3 alone decide on the
 *     files of A1, and on new keys unless the directory has been moved.
 * A7. The record of a file changes only if one of the two may write to it, or
 *     A1 holds and it has lost no permission to write. For its ACL and its
 *     lock, owning it suffices.
 *
 * Only those who could chmod a file, or whom S3 allows it for an upload under
 * A1, admit it by setting its ACL, unless everyone can read it already.
 *
 * A grant does not return when a mount undoes the change that has ended it: see
 * client/api/fs_grants.h.
 *
 * A record of release 0.6.0 or older has no admission, and a copy of a bucket
 * that a mount has created cannot be recognized. Such a file counts as being in
 * its bucket if neither it nor a directory above it has ever been moved.
 *
 * Errors are those of client/api/fs_whole.h. */
#pragma once

#include <errno.h>

#include "gateway/store/object.h"

constexpr int ADMISSION_REFUSED = -EDOM;

/* What the directories between a bucket and a key allow. */
struct admission_path {
    uint64_t directory; /* the last of them; 0: one is missing */
    bool has_moved;
    bool is_closed;  /* one cannot be searched */
    bool is_private; /* and does not have the gateway's mode: see A4 */
    bool is_shut;    /* and has been changed since its creation */
    size_t bar_size; /* of the key of the first barred one; 0: none is */
};

/* A bucket as one user sees it, for one request. Pointers are borrowed. */
struct admission_view {
    struct client *client;
    const struct bucket *bucket;
    uid_t uid;
    gid_t gid;
    bool is_bucket_uid; /* it also has the rights of the bucket's uid */

    /* The latest path, which the keys of a listing share. */
    char prefix[S3_KEY_SIZE_MAX + 1];
    struct admission_path path;
};

/* The view of the request's user. An anonymous one has the rights of others,
 * and the administrator also those of the bucket's uid. */
struct admission_view admission_view_of(const struct s3_request *request,
                                        const struct bucket *bucket);

/* The view of the uid of the bucket's directory. */
struct admission_view admission_view_of_owner(struct client *client,
                                              const struct bucket *bucket);

/* Apply A5 to the bucket's directory. Errors: ADMISSION_REFUSED */
MUST_CHECK int admission_enter(const struct admission_view *view, bool lists);

/* Apply A3, A5 and A6 to a change of a key, which may be invalid. Unless the
 * check `is_final`, it passes if that depends on the present file, and then
 * normally costs no RPC.
 * Errors: ADMISSION_REFUSED; -EPERM it is the folder of a protected directory
 */
MUST_CHECK int admission_check_key(struct admission_view *view,
                                   const char *key,
                                   bool is_final);

/* Apply A7 to an object that has passed admission_apply().
 * Errors: as above, and -ESTALE as there */
MUST_CHECK int admission_check_record(struct admission_view *view,
                                      const char *key,
                                      const struct object *object,
                                      bool is_right_of_owner);

/* Apply A1, A2, A4 and A5 to an object that was looked up: remove the grants
 * that have ended from its record, and the owner too if it is of another
 * bucket. Errors: ADMISSION_REFUSED; -ESTALE it has been moved or removed
 * meanwhile */
MUST_CHECK int admission_apply(struct admission_view *view,
                               const char *key,
                               struct object *object);

/* What setting the ACL of a file may do. */
enum admission_power {
    ADMISSION_REVOKES, /* it may only remove grants */
    ADMISSION_ADMITS,  /* the mode stays */
    ADMISSION_CHANGES_MODE,
};

/* Get the user's power over an object that has passed admission_apply().
 * Errors: -ESTALE as there */
MUST_CHECK int admission_get_power(struct admission_view *view,
                                   const char *key,
                                   const struct object *object,
                                   enum admission_power *ret_power);

/* Find the first barred directory above the last name in `key`. Returns the
 * size of that directory's key, 0 if there is none, or a negative errno. */
MUST_CHECK int admission_find_bar(struct admission_view *view, const char *key);

/* Prepare a described object for a listing or an event: conceal its digests if
 * A2 refuses it. If A3 hides it, the result is that of admission_find_bar(). */
MUST_CHECK int admission_screen(struct admission_view *view,
                                const char *key,
                                struct object *object);

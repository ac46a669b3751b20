/* The users of the gateway: the clients of the cluster map that have an access
 * key. Every function consults the newest map, so changes need no restart.
 * Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/crypto/access_key.h"
#include "common/err.h"
#include "common/tls/role.h"

#include "gateway/protocol/request.h"

struct client;

/* The uid and gid of a user that has none of its own, or is squashed. */
#define USER_NOBODY 65534u

/* A user at the time of a lookup. It is allocated in the request's arena. */
struct user {
    uint64_t id;             /* of the client: not 0, never reused */
    const uint64_t *aliases; /* its ids in other clusters */
    size_t n_aliases;
    char name[ROLE_NAME_SIZE];
    char access_key[ACCESS_KEY_ID_SIZE];
    struct access_key_import import;
    uint32_t uid, gid; /* of new files, after the client's --squash */
    /* The client's --path, from the root of the filesystem, such as
     * "/buckets/www"; "": not confined to a directory. */
    const char *path;
    uint64_t root; /* the inode that was created for `path`; 0: none was */
    bool is_read_only;
};

/* Whether a stored owner or grantee is this user, which may be NULL. */
static inline bool user_has_id(const struct user *user, uint64_t id)
{
    for (size_t i = 0; user != NULL && i < user->n_aliases; i++) {
        if (user->aliases[i] == id) {
            return true;
        }
    }
    return user != NULL && user->id == id;
}

enum users_direction {
    USERS_UPLOAD,
    USERS_DOWNLOAD,
    N_USERS_DIRECTIONS
};

/* `client` is borrowed for the life of `*ret_users`. On a cluster with TLS it
 * needs an administrator's identity, because nodes hide the other clients from
 * a client. Errors: -ENOMEM */
MUST_CHECK int users_new(struct client *client, struct users **ret_users);

/* NULL is allowed. */
void users_free(struct users *users);

/* Find a user, or return NULL. If several users have the uid, the result is the
 * one with the lowest id. Before users_find_name() returns NULL it queries the
 * newest map, which takes about 100 ms. */
const struct user *users_find_id(struct s3_request *request, uint64_t id);
const struct user *users_find_name(struct s3_request *request,
                                   const char *name);
const struct user *users_find_uid(struct s3_request *request, uint32_t uid);

/* Query the newest map, and find a user whose path is `directory` or below it.
 * Returns NULL if there is none. `directory` has no final slash. */
const struct user *users_find_within(struct s3_request *request,
                                     const char *directory);

/* Find the user that has an access key, and derive the secret key. If the key
 * could be one that was created a moment ago, this first queries the newest
 * map.
 *
 * Errors: S3_INVALID_ACCESS_KEY_ID; S3_SERVICE_UNAVAILABLE and others if the
 * cluster's master secret cannot be read */
MUST_CHECK enum s3_error users_find_key(
    struct s3_request *request,
    const char *access_key,
    const struct user **ret_user,
    char ret_secret[ACCESS_KEY_SECRET_SIZE]);

/* Count an authenticated request against the rate limits of its user. Anonymous
 * requests are not limited. Errors: S3_SLOW_DOWN, S3_INVALID_ACCESS_KEY_ID */
MUST_CHECK enum s3_error users_admit(struct s3_request *request);

/* Count a piece of a transfer, of at most a few MiB, against the byte limit of
 * the request's user, and sleep as long as the limit demands. payload_read()
 * does this for uploads; a handler that sends an object calls it for each
 * piece.
 *
 * Errors: S3_INVALID_ACCESS_KEY_ID  The key has been revoked meanwhile. */
MUST_CHECK enum s3_error users_pace(struct s3_request *request,
                                    enum users_direction direction,
                                    size_t size);

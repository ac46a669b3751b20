/* The users of the gateway: the clients of the cluster map that have an access
 * key. Every function consults the newest map, so changes need no restart.
 * Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/crypto/access_key.h"
#include "common/err.h"
#include "common/tls/role.h"
#include "proto/cluster.pb-c.h"

#include "gateway/protocol/request.h"

struct client;

/* The policies of a request besides the bucket's. */
enum user_policy {
    USER_POLICY,         /* replaces the rights of an owner */
    USER_KEY_POLICY,     /* only narrows */
    USER_SESSION_POLICY, /* only narrows */
    N_USER_POLICIES
};

/* A user at the time of a lookup. It is allocated in the request's arena. */
struct user {
    uint64_t id;             /* of the client: not 0, never reused */
    const uint64_t *aliases; /* its ids in other clusters */
    size_t n_aliases;
    char name[ROLE_NAME_SIZE];
    bool has_predecessor; /* a removed user had that name */
    uint32_t uid, gid;    /* of new files, after the client's --squash */
    /* The client's --path, from the root of the filesystem, such as
     * "/buckets/www"; "": not confined to a directory. */
    const char *path;
    uint64_t root; /* the inode that was created for `path`; 0: none was */
    bool is_read_only;

    /* The rest is set only for a user that was found with a credential: a key,
     * or a web identity. A temporary key has the credential of its parent. */
    char credential[ACCESS_KEY_ID_SIZE];   /* its generated id */
    const char *key_id;                    /* its id in `gabion s3 user keys` */
    int64_t expires_s;                     /* of the credential; 0: never */
    const char *policies[N_USER_POLICIES]; /* each may be NULL */
    const char *session_name;              /* NULL: the key is not temporary */
};

/* Whether the user, which may be NULL, has a policy of its own. */
static inline bool user_has_policy(const struct user *user)
{
    return user != nullptr && user->policies[USER_POLICY] != nullptr;
}

/* Whether a stored owner or grantee is this user, which may be NULL. */
static inline bool user_has_id(const struct user *user, uint64_t id)
{
    for (size_t i = 0; user != nullptr && i < user->n_aliases; i++) {
        if (user->aliases[i] == id) {
            return true;
        }
    }
    return user != nullptr && user->id == id;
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
 * map. A temporary key needs its token in x-amz-security-token.
 *
 * Errors: S3_INVALID_ACCESS_KEY_ID the key, or the parent of a temporary one,
 * is unknown or has expired; S3_INVALID_TOKEN; S3_EXPIRED_TOKEN; those of
 * users_get_master() */
MUST_CHECK enum s3_error users_find_key(
    struct s3_request *request,
    const char *access_key,
    const struct user **ret_user,
    char ret_secret[ACCESS_KEY_SECRET_SIZE]);

/* Find the user of a name with one of its keys, or if `key_id` is NULL, with
 * only its own policy. Returns NULL if there is no such user or key. */
struct user *users_find_with_key(struct s3_request *request,
                                 const char *name,
                                 const char *key_id);

/* As users_find_with_key() without a key. `*ret_identity` lives as long as the
 * arena, and is NULL if the user has none. Before this returns no web identity,
 * it queries the newest map. */
struct user *users_find_with_webs(struct s3_request *request,
                                  const char *name,
                                  const Gabion__S3Identity **ret_identity);

/* Errors: S3_SERVICE_UNAVAILABLE and others if the secret cannot be read */
MUST_CHECK enum s3_error users_get_master(struct s3_request *request,
                                          struct access_key_master *ret_master);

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

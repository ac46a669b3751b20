/* The S3 users in a cluster map: their keys, policies and web identities.
 *
 * A user with one unrestricted key has it in S3User. Any other user has an
 * S3Identity, which lists all its keys. The pair in S3User then opens nothing.
 * It is one of the user's keys that no policy and no expiry restricts, or else
 * a random id.
 *
 * Nodes treat policies and key sets as opaque text. Pure. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/crypto/access_key.h"
#include "common/err.h"

constexpr unsigned CLUSTER_S3_KEYS_MAX = 100; /* of a user */
constexpr unsigned CLUSTER_S3_WEBS_MAX = 16;  /* web identities of a user */

/* An issuer, audience or claim. */
constexpr unsigned CLUSTER_S3_NAME_SIZE_MAX = 512;

/* A policy, key set or CA. */
constexpr unsigned CLUSTER_S3_TEXT_SIZE_MAX = 20u << 10;

/* The identities of a map. */
constexpr unsigned CLUSTER_S3_TOTAL_SIZE_MAX = 1u << 20;

/* The longest life of a temporary key. */
constexpr unsigned CLUSTER_S3_SESSION_S_MAX = 43200; /* 12 hours */

bool cluster_s3_is_user(const struct cluster_client_entry *client);

/* The keys of a user, in either form. They are borrowed from the map. */
size_t cluster_s3_count_keys(const struct cluster_s3_user *user);
Gabion__S3Key cluster_s3_key(const struct cluster_s3_user *user, size_t index);

/* The id with which clients sign. It is borrowed from `key`. */
const char *cluster_s3_key_id(const Gabion__S3Key *key);

/* Find the key with which clients sign as `id`. */
bool cluster_s3_find_key(const struct cluster_s3_user *user,
                         const char *id,
                         Gabion__S3Key *ret_key);

/* Get the secret key of a validated key.
 * Errors: those of access_key_find_secret() */
MUST_CHECK int cluster_s3_key_secret(const struct access_key_master *master,
                                     const Gabion__S3Key *key,
                                     char ret_secret[ACCESS_KEY_SECRET_SIZE]);

/* Whether an id, generated or imported, occurs in both users. */
bool cluster_s3_share_id(const Gabion__S3User *a, const Gabion__S3User *b);

/* Whether the keys and web identities are well-formed and within the limits. */
bool cluster_s3_is_valid(const Gabion__S3Identity *identity);

/* Check the form and the limits of the user called `name`.
 * Errors: -EINVAL, described in `msg`, which may be NULL */
MUST_CHECK int cluster_s3_validate(const char *name,
                                   const Gabion__S3User *user,
                                   struct errmsg *msg);

/* A user that a stream has brought is a *copy*. The map remembers the removed
 * ones, because the entry of a removed client is soon dropped. So a stream in
 * the other direction can remove the original, and an older stream cannot bring
 * the user back. */
constexpr unsigned CLUSTER_S3_REMOVED_MAX = 2048;

/* Call this before the S3 access of `client` is replaced by `next`, which is
 * NULL for a removal. Errors: -ENOMEM */
MUST_CHECK int cluster_s3_track_copy(Gabion__ClusterMap *message,
                                     const Gabion__Client *client,
                                     const Gabion__S3User *next);

/* Parts of cluster_map_decode() and cluster_map_encode(). Errors: -ENOMEM */
MUST_CHECK int cluster_s3_decode_removed(const Gabion__ClusterMap *message,
                                         struct cluster_map *map);
MUST_CHECK int cluster_s3_encode_removed(const struct cluster_map *map,
                                         Gabion__ClusterMap *message);

/* Changing the keys, the policy and the web identities of an S3 user.
 *
 * The caller copies the identity into an arena, edits it, and saves it. The
 * save is one change of the cluster map, which fails if another command has
 * changed the user meanwhile. cluster/map/cluster_s3.h has the limits. */
#pragma once

#include "cli/admin/s3_master.h"
#include "cluster/map/cluster_s3.h"
#include "common/memory/arena.h"

/* Copy the identity of a client, whichever form the map has. It is empty if
 * `client` is NULL or no S3 user. */
Gabion__S3Identity *s3_identity_copy(struct arena *arena,
                                     const struct cluster_client_entry *client);

/* Find the key with which clients sign as `id`, or return NULL. */
Gabion__S3Key *s3_identity_find_key(const Gabion__S3Identity *identity,
                                    const char *id);

/* Append an unrestricted key: `pair`, which must be importable, or a generated
 * one if its id is NULL. Errors: -ENOMEM; those of getentropy(3) */
MUST_CHECK int s3_identity_add_key(struct arena *arena,
                                   Gabion__S3Identity *identity,
                                   const struct access_key_master *master,
                                   struct access_key_pair pair,
                                   Gabion__S3Key **ret_key);

/* Give a key, which has its generated id, an importable pair.
 * Errors: -ENOMEM */
MUST_CHECK int s3_identity_seal_key(struct arena *arena,
                                    const struct access_key_master *master,
                                    struct access_key_pair pair,
                                    Gabion__S3Key *key);

/* Remove one of the identity's keys. The others keep their order. */
void s3_identity_remove_key(Gabion__S3Identity *identity,
                            const Gabion__S3Key *key);

/* Whether clients know the key as `pair`, whose id may be NULL. */
bool s3_identity_key_has_pair(const struct access_key_master *master,
                              const Gabion__S3Key *key,
                              struct access_key_pair pair);

/* Whether `revoked`, which may be NULL, has `pair`, whose id may be NULL. */
bool s3_identity_is_revoked(const Gabion__RemovedCopies *revoked,
                            const struct access_key_master *master,
                            struct access_key_pair pair);

/* Remove the keys and web identities that `revoked` has, and return their
 * number. Without `master`, only their generated ids are compared. */
size_t s3_identity_drop_revoked(Gabion__S3Identity *identity,
                                const Gabion__RemovedCopies *revoked,
                                const struct access_key_master *master);

/* Add a web identity, or replace the one with the same issuer, audience, claim
 * and value, whose temporary keys stay valid. The id of `wanted` is ignored,
 * and its strings are borrowed. Errors: those of getentropy(3) */
MUST_CHECK int s3_identity_add_web(struct arena *arena,
                                   Gabion__S3Identity *identity,
                                   const Gabion__S3WebIdentity *wanted);

/* Whether both have the same policy, keys and web identities. */
bool s3_identity_is_equal(const Gabion__S3Identity *a,
                          const Gabion__S3Identity *b);

/* Check that the cluster can store `identity` for the user called `name`.
 *
 * Errors, described in `msg`: -EEXIST another user has one of the keys; -EINVAL
 * a limit is exceeded */
MUST_CHECK int s3_identity_check(const struct cluster_map *map,
                                 const char *name,
                                 Gabion__S3Identity *identity,
                                 struct errmsg *msg);

/* The bytes that `identity` would take of CLUSTER_S3_TOTAL_SIZE_MAX. */
size_t s3_identity_size(Gabion__S3Identity *identity);

/* Give a client an identity, or with NULL, revoke its S3 access. `client` is
 * its entry in the map, or a copy with another `uid`, `gid` or `owns_client`.
 *
 * Errors, described in `msg`: those of s3_identity_check() and to_planner();
 * -EBUSY the user has been changed meanwhile; -E2BIG */
MUST_CHECK int s3_identity_save(const struct tree_call *call,
                                const struct cluster_client_entry *client,
                                Gabion__S3Identity *identity,
                                struct errmsg *msg);

/* As s3_identity_save(), for a change that only follows another cluster. What
 * the client loses is not revoked, because a later stream may have it. */
MUST_CHECK int s3_identity_save_copy(const struct tree_call *call,
                                     const struct cluster_client_entry *client,
                                     Gabion__S3Identity *identity,
                                     struct errmsg *msg);

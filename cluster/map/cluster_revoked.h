/* The revoked keys and removed users of S3, in ClusterMap.removed_copies.
 *
 * A key is known by its generated id, which its copies in other clusters keep,
 * so that nodes can refuse it without a secret. Its entry also keeps the pair,
 * so that commands can refuse to import that again under a new generated id.
 * Below FEATURE_LEVEL_REVOKED_KEYS nothing is recorded. Pure. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/feature.h"

/* Of each list. The oldest entry makes room, so a revocation never fails. */
constexpr unsigned CLUSTER_REVOKED_MAX = 4096;

/* In these queries, `all` may be NULL. Find a key or a web identity by its
 * generated id, or return NULL. */
const Gabion__S3Key *cluster_revoked_find_key(const Gabion__RemovedCopies *all,
                                              const char *id);

/* Whether a user with this Client.id, or with this name, has been removed. */
bool cluster_revoked_has_user(const Gabion__RemovedCopies *all, uint64_t id);
bool cluster_revoked_has_name(const Gabion__RemovedCopies *all,
                              const char *name);

/* Whether the cluster's master secret gives the secret key of an entry. It does
 * not if a stream has brought the entry without the sender's master secret. */
bool cluster_revoked_has_pair(const Gabion__S3Key *entry);

/* Whether an entry has one of the forms that RemovedCopies.key describes. */
bool cluster_revoked_is_key(const Gabion__S3Key *entry);

/* Whether the keys and users are well-formed, and within the limit. */
bool cluster_revoked_is_valid(const Gabion__RemovedCopies *all);

/* Record the removal of a user. Errors: -ENOMEM */
MUST_CHECK int cluster_revoked_add_user(Gabion__ClusterMap *message,
                                        uint64_t id,
                                        const char *name);

/* Call this before `change` is made to the S3 access of `client`, or with NULL,
 * before the client is removed. It records what the client loses.
 * Errors: -EKEYREVOKED the change would add a revoked key; -ENOMEM */
MUST_CHECK int cluster_revoked_track(Gabion__ClusterMap *message,
                                     const Gabion__Client *client,
                                     const Gabion__ChangeS3User *change);

/* Add the keys and users that another cluster has revoked, as far as they fit:
 * they never displace an entry. The caller has removed them from the clients.
 * Errors: -EALREADY nothing is added; -EINVAL; -ENOMEM */
MUST_CHECK int cluster_revoked_merge(Gabion__ClusterMap *message,
                                     const Gabion__RemovedCopies *other);

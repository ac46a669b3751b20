/* Temporary keys, which no server stores.
 *
 * A temporary key has a random id, a secret key and a *session token*. The
 * token is an S3Session, encrypted and bound to the id under a key that is
 * derived from the master secret. The secret key is an HMAC of the id under the
 * master secret, so a token, which presigned URLs expose, does not reveal it.
 * Any gateway can thus verify a key that another one has issued.
 *
 * A session only names its parent. Each request looks that up in the cluster
 * map, and gets the parent's present rights or none. Pure. */
#pragma once

#include "common/crypto/access_key.h"
#include "common/memory/arena.h"
#include "proto/cluster.pb-c.h"

/* A token must fit into a request's headers, also in a presigned URL. */
constexpr unsigned TEMPORARY_KEY_POLICY_SIZE_MAX = 4096;
constexpr unsigned TEMPORARY_KEY_NAME_SIZE_MAX = 64;

/* What a request reveals of a temporary key. Both are borrowed. */
struct temporary_key {
    const char *id, *token;
};

/* Whether `text` has the form of a temporary key's id. */
bool temporary_key_is_id(const char *text);

/* Issue a key, in the arena, for a session that is within the limits above.
 * Errors: -ENOMEM; those of getentropy(3) */
MUST_CHECK int temporary_key_issue(struct arena *arena,
                                   const struct access_key_master *master,
                                   const Gabion__S3Session *session,
                                   struct temporary_key *ret_key,
                                   char ret_secret[ACCESS_KEY_SECRET_SIZE]);

/* Get the session, in the arena, and the secret key. The caller checks the
 * expiry. Errors: -EBADMSG the token is altered, or of another id or cluster;
 * -ENOMEM */
MUST_CHECK int temporary_key_open(struct arena *arena,
                                  const struct access_key_master *master,
                                  struct temporary_key key,
                                  const Gabion__S3Session **ret_session,
                                  char ret_secret[ACCESS_KEY_SECRET_SIZE]);

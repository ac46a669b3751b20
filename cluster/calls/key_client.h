/* Fetching data encryption keys from the nodes. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/crypto/cipher.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* Identifies the key to fetch. */
struct key_query {
    uint32_t realm;
    uint32_t number;     /* the key version */
    int64_t deadline_ms; /* clock_mono_ms() */
};

/* Request the key from each node of the map in turn. Retries until the deadline
 * while some nodes do not reply or do not know of the key yet. On failure `msg`
 * holds the message of the last node.
 *
 * Errors: -ENOKEY     No node that replied has the key.
 *         -ETIMEDOUT  No node replied (also -EHOSTUNREACH). */
MUST_CHECK int key_client_get(struct rpc_client *rpc,
                              const struct cluster_map *map,
                              const struct key_query *query,
                              struct cipher_key *ret_key,
                              struct errmsg *msg);

/* Have `node` at `address` confirm that `key` is in its key file. The cluster
 * need not use the key yet. Errors: -ENOKEY it is not; any other if that is
 * unknown */
MUST_CHECK int key_client_confirm(struct rpc_client *rpc,
                                  uint32_t node,
                                  const char *address,
                                  uint64_t cluster,
                                  const Gabion__DataKey *key);

/* Have `node` confirm that its key file is on no data disk (KEY_FILE_EXPOSED).
 * Errors, described in `msg`: -EKEYREJECTED it is; any other if that is unknown
 */
MUST_CHECK int key_client_check_unexposed(struct rpc_client *rpc,
                                          uint32_t node,
                                          const char *address,
                                          uint64_t cluster,
                                          struct errmsg *msg);

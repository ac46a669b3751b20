/* Getting keys of encrypted data from the nodes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/crypto/cipher.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* Which key is wanted. */
struct key_query {
    uint32_t realm;
    uint32_t number;     /* of the cluster's key that it belongs to */
    int64_t deadline_ms; /* clock_mono_ms() */
};

/* Ask the nodes of the map, one after the other; until the deadline if some are
 * silent or have not heard of the key yet.
 *
 * Errors, with the words of the last node in `msg`: -ENOKEY none that answers
 * has it; -ETIMEDOUT, -EHOSTUNREACH none answers */
MUST_CHECK int key_client_get(struct rpc_client *rpc,
                              const struct cluster_map *map,
                              const struct key_query *query,
                              struct cipher_key *ret_key,
                              struct errmsg *msg);

/* Whether the node at the address answers that it has this key in its file,
 * though the cluster may not use it yet. */
bool key_client_confirm(struct rpc_client *rpc,
                        const char *address,
                        uint64_t cluster,
                        const Gabion__DataKey *key);

/* The cluster's keys for encrypted data, as this node has them: in a file that
 * storaged.conf names and that is read whenever a key is needed, so that keys
 * can be added to it while the node runs. The cluster map tells which keys are
 * in use, and a check of each: no node uses or gives out another one by
 * mistake.
 *
 * Thread-safe. Errors are told in `msg`, with the node and the file. */
#pragma once

#include <stdint.h>

#include "common/crypto/key_ring.h"
#include "common/err.h"
#include "proto/cluster_map.h"

struct data_keys;

/* `path` is copied; NULL: the node has no such file. A reference is taken of
 * `map`. Errors: -ENOMEM */
MUST_CHECK int data_keys_new(uint32_t node,
                             const char *path,
                             struct cluster_map *map,
                             struct data_keys **ret_keys);
void data_keys_free(struct data_keys *keys); /* NULL is allowed */

/* Follow a newer map; what this node lacks of new keys is logged. */
void data_keys_set_map(struct data_keys *keys, struct cluster_map *map);

/* By which the node itself reads and writes objects. Borrowed. */
struct key_ring *data_keys_ring(struct data_keys *keys);

/* Find the key of a realm that belongs to the cluster's key `number`.
 * Errors: -ENOKEY this node does not have it; -EAGAIN nor has it heard of it
 * yet; -ENOMEM */
MUST_CHECK int data_keys_find(struct data_keys *keys,
                              uint32_t realm,
                              uint32_t number,
                              struct cipher_key *ret_key,
                              struct errmsg *msg);

/* Whether the node's file has the key with this number and check, known to the
 * cluster or not. Errors: -ENOKEY; -ENOMEM */
MUST_CHECK int data_keys_confirm(const struct data_keys *keys,
                                 uint32_t number,
                                 uint64_t check,
                                 struct errmsg *msg);

/* Have new data encrypted with the last key of the file; `*ret_number` is that.
 * The version of the map, to which the key is added, is left alone. `keys` may
 * be NULL. Errors: -EALREADY it is so; -ENOKEY there is none, or the cluster
 * uses a newer one; -ENOMEM */
MUST_CHECK int data_keys_admit(struct data_keys *keys,
                               Gabion__ClusterMap *map,
                               uint32_t *ret_number,
                               struct errmsg *msg);

/* This node's copy of the cluster's data encryption keys. They are in a file
 * named in storaged.conf. The file is read whenever a key is needed, so keys
 * can be added while the node runs. The cluster map lists the keys in use, each
 * with a check value, so that no node uses or returns a wrong key by mistake.
 *
 * Thread-safe. Errors are described in `msg`, which names the node and the
 * file. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/crypto/key_ring.h"
#include "common/err.h"

struct data_keys;

/* `path` is copied; NULL means that the node has no key file. Takes a reference
 * to `map`. Errors: -ENOMEM */
MUST_CHECK int data_keys_new(uint32_t node,
                             const char *path,
                             struct cluster_map *map,
                             struct data_keys **ret_keys);
void data_keys_free(struct data_keys *keys); /* NULL is allowed */

/* Switch to a newer map, and log any new keys that this node lacks. */
void data_keys_set_map(struct data_keys *keys, struct cluster_map *map);

/* Return the key ring with which the node itself reads and writes objects;
 * borrowed. It waits some seconds for a key that the map does not list yet. */
struct key_ring *data_keys_ring(struct data_keys *keys);

/* Derive the key of `realm` that has this key version.
 * Errors: -ENOKEY this node does not have the key; -EAGAIN this node's map does
 *         not list it yet; -ENOMEM */
MUST_CHECK int data_keys_find(struct data_keys *keys,
                              uint32_t realm,
                              uint32_t version,
                              struct cipher_key *ret_key,
                              struct errmsg *msg);

/* Check that the node's file has the key with this number and check value,
 * whether or not the cluster map lists it. For number 0, check instead that the
 * file is not exposed (KEY_FILE_EXPOSED).
 * Errors: -ENOKEY; -EKEYREJECTED it is exposed; -ENOMEM */
MUST_CHECK int data_keys_confirm(const struct data_keys *keys,
                                 uint32_t number,
                                 uint64_t check,
                                 struct errmsg *msg);

/* Declare, before other threads use `keys`, that secrets in the metadata are to
 * be encrypted. */
void data_keys_begin_sealing(struct data_keys *keys);
bool data_keys_are_sealing(const struct data_keys *keys);

/* The node's key file, borrowed; NULL: it has none. */
const char *data_keys_path(const struct data_keys *keys);

/* Store in `ret_has`, for each key of `map`, whether the node's file has it. */
void data_keys_list(const struct data_keys *keys,
                    const struct cluster_map *map,
                    protobuf_c_boolean *ret_has);

/* Add the file's last key to `map`, so that new data is encrypted with it, and
 * return its number in `*ret_number`. The map's version is not changed. `keys`
 * may be NULL.
 * Errors: -EALREADY the key is already in use; -ENOKEY there is no key, or the
 *         cluster uses a newer one; -EKEYREJECTED it is exposed
 *         (KEY_FILE_EXPOSED); -ENOMEM */
MUST_CHECK int data_keys_activate(struct data_keys *keys,
                                  Gabion__ClusterMap *map,
                                  uint32_t *ret_number,
                                  struct errmsg *msg);

/* The client library for commands that read or change a few inodes.
 *
 * A light client has only the metadata layer of a client: no caches, leases,
 * keys or file data. It uses the caller's connections, and contacts a shard
 * only when a call needs it, so it also works while other shards are down.
 * Reads need no session and no thread. Not thread-safe.
 *
 * Errors, described in `msg`: -EHOSTUNREACH a shard has no leader; -ETIMEDOUT a
 * mount does not return its lease; the others of bulk.h */
#pragma once

#include "proto/stubs.pb-c.h"

#include "client/bulk/bulk_change.h"

/* Zero it, and set the members up to `is_undo`. */
struct light_client {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed; is replaced when slots move */
    struct errmsg *msg;            /* borrowed; may be NULL */
    bool is_undo; /* as for bulk_set_undo(), but it does not wait for space */

    /* Private. */
    struct meta_client *meta;  /* owned; NULL until the first call */
    struct cluster_map *newer; /* counted: `map`, once it has been replaced */
    int64_t follow_until_ms;   /* 0: the latest step has met no move */
};

void light_client_close(struct light_client *light);

/* The calls of this header follow slots to other shards. This does the same for
 * a step that routes its own requests, and must take `light->map` afresh:
 *
 *     do {
 *         rc = step(light->map);
 *     } while (light_client_follows(light, rc));
 *
 * After -ERR_SLOT_MOVED, it fetches the map and returns true, unless the map
 * has failed to catch up for too long. */
bool light_client_follows(struct light_client *light, int rc);

/* Do that for one request to the shard of `ino`, which becomes the target of
 * `by_shard`. Errors: those of that route */
MUST_CHECK int light_client_send(struct light_client *light,
                                 uint64_t ino,
                                 struct stub_route by_shard,
                                 const struct rpc_method *method,
                                 ProtobufCMessage *request,
                                 ProtobufCMessage **ret_reply);

/* ------------------------------------------------------------------- reads */

/* The route of any read to the shard of an inode (proto/route.h). It waits
 * until the lease of a dead mount has expired. */
struct stub_route light_to_inode(struct light_client *light, uint64_t ino);

/* Get the attributes of `name` in the directory `ino` or, if the name is empty,
 * of `ino` itself. Their `ino` is 0 if there is no such inode. The shard of a
 * name may know only the number and the type, and `nlink` is then 0. */
MUST_CHECK int light_client_look_up(struct light_client *light,
                                    uint64_t ino,
                                    ProtobufCBinaryData name,
                                    Gabion__Attr *ret_attr);

/* Pass the entries of a directory to `visit`, until that returns a value other
 * than 0, which is then the result. A removed directory has no entries. With
 * `wants_attrs`, most entries have their attributes. */
typedef int light_visit_cb(void *context,
                           uint64_t directory,
                           const Gabion__DirEntry *entry);
MUST_CHECK int light_client_list(struct light_client *light,
                                 uint64_t directory,
                                 bool wants_attrs,
                                 light_visit_cb *visit,
                                 void *context);

/* ----------------------------------------------------------------- changes */

/* Open a session for the changes of bulk_change.h, other than drafts and
 * series of removals. This sets `queue->client`, which is good for nothing
 * else. The caller calls light_client_end() also after an error. */
MUST_CHECK int light_client_begin(struct light_client *light,
                                  struct op_queue *queue);

/* Call op_queue_finish(), and close the session. `purpose` completes the
 * message "cannot ..." for an error. */
int light_client_end(struct light_client *light,
                     struct op_queue *queue,
                     int rc,
                     const char *purpose);

/* Create one directory in a session of its own, in the slot of its parent. */
MUST_CHECK int light_client_mkdir(struct light_client *light,
                                  struct fs_name name,
                                  uint32_t realm,
                                  const struct bulk_owner *owner,
                                  uint64_t *ret_ino);

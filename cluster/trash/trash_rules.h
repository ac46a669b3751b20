/* Finds how long the trash keeps a removed name, by walking up from its
 * directory through the shards. Not thread-safe. */
#pragma once

#include "cluster/calls/leader_call.h"
#include "common/hash_table.h"
#include "proto/metadata.pb-c.h"
#include "proto/route.h"

/* A cache of rules. It suits only entries that were read before its first use.
 * The caller zeroes it and sets the first two members, or else `route`. */
struct trash_rules {
    struct leader_call call; /* only `rpc`, `map`, `should_abort`, `context` */
    int64_t timeout_ms;      /* of each RPC */
    struct stub_route route; /* to the directory that is put in its `target` */
    struct hash_table known; /* owned */
};

void trash_rules_close(struct trash_rules *rules);

/* Get the rule and the parent of a directory, which may have been removed. One
 * that no longer exists has neither.
 * Errors: -EPROTO; those of leader_call_run() and of ReadTrashReply */
MUST_CHECK int trash_rules_get(struct trash_rules *rules,
                               uint64_t directory,
                               Gabion__TrashRule *ret_rule);

/* Replace the cached period of a directory, to find what a new rule would do.
 * Errors: those of trash_rules_get() */
MUST_CHECK int trash_rules_assume(struct trash_rules *rules,
                                  uint64_t directory,
                                  const Gabion__TrashRule *rule);

/* Find for how long to keep an entry that has attributes; 0: not at all. A new
 * entry is also covered by the rule of the place where it was removed.
 * Errors: -EAGAIN directories have moved meanwhile; those of trash_rules_get()
 */
MUST_CHECK int trash_rules_keep(struct trash_rules *rules,
                                const Gabion__TrashEntry *entry,
                                uint32_t *ret_keep_s);

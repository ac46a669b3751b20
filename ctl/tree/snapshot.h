/* `gabion snapshot`. The functions are those of struct tree_command. */
#pragma once

#include "cli/output/json.h"
#include "cli/tree_command.h"
#include "cluster/calls/leader_call.h"
#include "cluster/snapshot/snapshot_client.h"

/* snapshot_edit.c */
int snapshot_run_create(const struct tree_call *call, struct errmsg *msg);
int snapshot_run_delete(const struct tree_call *call, struct errmsg *msg);
int snapshot_run_hold(const struct tree_call *call, struct errmsg *msg);
int snapshot_run_release(const struct tree_call *call, struct errmsg *msg);
int snapshot_run_lock(const struct tree_call *call, struct errmsg *msg);

/* snapshot_schedule.c */
int snapshot_run_schedule(const struct tree_call *call, struct errmsg *msg);

/* snapshot_show.c */
int snapshot_run_list(const struct tree_call *call, struct errmsg *msg);

/* The file data that deleting would free. */
struct snapshot_space {
    bool is_known;
    uint64_t size;
    uint64_t raw_size; /* with parity */
};

/* Request the sizes from all shards. The caller closes `*ret_calls`, also after
 * an error. Errors: those of shard_calls_check() */
MUST_CHECK int snapshot_space_read(const struct tree_call *call,
                                   struct shard_calls *ret_calls,
                                   struct errmsg *msg);

/* Add up the sizes of the snapshot `number` or, if that is 0, of all together.
 */
struct snapshot_space snapshot_space_sum(const struct shard_calls *calls,
                                         uint64_t number);

/* `path` is that of its directory. `space` may be NULL. */
json_t *snapshot_json(const Gabion__Snapshot *snapshot,
                      const char *path,
                      const struct snapshot_space *space);

/* Print "DIR@NAME". */
void snapshot_print_name(const Gabion__Snapshot *snapshot,
                         const char *path,
                         FILE *file);

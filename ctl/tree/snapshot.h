/* `gabion snapshot`. The functions are those of struct tree_command. */
#pragma once

#include "cli/output/json.h"
#include "cli/tree_command.h"
#include "cluster/snapshot/shard_calls.h"
#include "cluster/snapshot/snapshot_client.h"

/* snapshot_edit.c */
int snapshot_run_create(const struct tree_call *call, struct errmsg *msg);
int snapshot_run_delete(const struct tree_call *call, struct errmsg *msg);
int snapshot_run_hold(const struct tree_call *call, struct errmsg *msg);
int snapshot_run_release(const struct tree_call *call, struct errmsg *msg);
int snapshot_run_lock(const struct tree_call *call, struct errmsg *msg);

/* Parse the time in an option, if it was given. Errors: -EINVAL, described in
 * `msg` */
MUST_CHECK int snapshot_option_seconds(const struct tree_call *call,
                                       const char *name,
                                       uint32_t max_s,
                                       uint32_t *seconds,
                                       struct errmsg *msg);

/* snapshot_consent.c: warn if the schedule will delete snapshots earlier than
 * the directory's present one, or does not fit the cluster. The first needs
 * consent (cli/consent.h), which the option "yes" gives. Errors, described
 * in `msg`: -ECANCELED; those of snapshot_client_list() */
MUST_CHECK int snapshot_confirm_schedule(
    const struct tree_call *call,
    const Gabion__SnapshotSchedule *schedule,
    struct errmsg *msg);

/* snapshot_consent.c: unless the directory is a volume, warn that its snapshots
 * keep the data of its neighbors. A lock needs consent.
 * Errors, described in `msg`: -ECANCELED */
MUST_CHECK int snapshot_confirm_scope(const struct tree_call *call,
                                      uint64_t directory,
                                      bool is_locked,
                                      struct errmsg *msg);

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

/* Read the options of a schedule, without checking their combination.
 * Errors: -EINVAL, described in `msg` */
MUST_CHECK int snapshot_parse_schedule(const struct tree_call *call,
                                       Gabion__SnapshotSchedule *ret_schedule,
                                       struct errmsg *msg);

struct snapshot_options {
    char text[256];
};

/* The options that give this schedule, such as "--daily 7 --lock 1d". */
struct snapshot_options snapshot_schedule_options(
    Gabion__SnapshotSchedule schedule);

/* The commands of gabion-transfer, and what they share. All errors are
 * described in `msg`, and select the exit status as in cli/tree_command.h.
 */
#pragma once

#include "cli/admin/tree_path.h"
#include "cli/command_list.h"
#include "cluster/snapshot/snapshot_client.h"

#include "client/api/fs.h"
#include "transfer/diff/diff.h"

/* How long a call waits for the cluster. */
constexpr int COMMAND_TIMEOUT_MS = 30000;

/* One run of a command. All pointers are borrowed. */
struct command_run {
    const struct tree_call *call;
    struct snapshot_client cluster;
    struct meta_client *meta; /* has no session */
    bool (*is_interrupted)(void);
    struct progress *progress;
    struct errmsg *msg;
};

#define COMMAND_PROTOTYPE(group, word, function) \
    MUST_CHECK int function(const struct command_run *run);
COMMAND_TRANSFERS(COMMAND_PROTOTYPE)

/* An operand PATH@NAME. */
struct command_version {
    struct tree_path live; /* what PATH is now */
    const char *name;      /* borrowed from the operand */
    struct diff_root root; /* what it was in the snapshot */
};

MUST_CHECK int command_find_version(const struct command_run *run,
                                    const char *operand,
                                    struct command_version *ret_version);

/* Errors: -ENOTDIR the version is not a directory, or with `is_live`, the path
 * is not one now */
MUST_CHECK int command_check_directory(const struct command_run *run,
                                       const struct command_version *version,
                                       bool is_live);

/* Take a snapshot of a directory, named by `prefix` and the time, also on a
 * full cluster. The caller frees the message. */
MUST_CHECK int command_take_snapshot(const struct command_run *run,
                                     struct tree_path *directory,
                                     const char *prefix,
                                     Gabion__Snapshot **ret_snapshot);

/* The settings of command_connect(), which borrow from `run`. */
struct client_config command_client_config(const struct command_run *run,
                                           bool is_read_only);

/* Open a session without leases. The caller ends it with fs_disconnect(). */
MUST_CHECK int command_connect(const struct command_run *run,
                               bool is_read_only,
                               struct client **ret_client);

/* Make an existing directory a volume, with its policy and rules, and update
 * `directory`. Errors: -ENOTEMPTY, without `msg`, it stays a plain directory
 * because it has entries or snapshots; those of `gabion volume convert` */
MUST_CHECK int command_convert_unused(const struct command_run *run,
                                      struct tree_path *directory);

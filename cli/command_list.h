/* The lists of all commands. A row without its definition does not link. */
#pragma once

#include "cli/tree_command.h"

/* clang-format off */

/* In the order of `gabion --help`. GROUP(df) is the struct `df_group`. */
#define COMMAND_GROUPS(HEADING, GROUP) \
    HEADING("On one machine") \
    GROUP(server) GROUP(keys) \
    HEADING("Monitoring") \
    GROUP(status) GROUP(df) GROUP(du) GROUP(top) GROUP(dashboard) GROUP(notify) \
    GROUP(mounts) GROUP(durability) \
    HEADING("Configuration") \
    GROUP(config) GROUP(quota) GROUP(cluster) GROUP(node) GROUP(shards) \
    GROUP(disk) GROUP(client) GROUP(s3) GROUP(identity) GROUP(policy) GROUP(tier) \
    HEADING("Directory trees") \
    GROUP(snapshot) GROUP(volume) GROUP(send) GROUP(receive) GROUP(verify) \
    GROUP(mirror) GROUP(watch) \
    HEADING("Maintenance") \
    GROUP(fsck) GROUP(scrub) GROUP(repair) GROUP(rebalance) GROUP(trash) \
    GROUP(backup) \
    HEADING("Disaster recovery, with the nodes stopped") \
    GROUP(restore) GROUP(recover) GROUP(extract)

/* The commands without `run`, which need a full client: the group, the
 * subcommand or NULL, and the function in gabion-transfer. */
#define COMMAND_TRANSFERS(X) \
    X(snapshot, "diff", command_diff) \
    X(snapshot, "restore", command_restore) \
    X(snapshot, "rollback", command_rollback) \
    X(volume, "convert", command_convert) \
    X(s3, "policy", command_s3_policy) \
    X(s3, "add-key", command_s3_add_key) \
    X(s3, "trust", command_s3_trust) \
    X(s3, "explain", command_s3_explain) \
    X(s3, "apply", command_s3_apply) \
    X(s3, "convert", command_s3_convert) \
    X(send, nullptr, command_send) \
    X(receive, nullptr, command_receive) \
    X(verify, nullptr, command_verify) \
    X(mirror, "add", command_mirror_add) \
    X(mirror, "run", command_mirror_run) \
    X(mirror, "promote", command_mirror_promote) \
    X(mirror, "switch", command_mirror_switch) \
    X(mirror, "check", command_mirror_check) \
    X(mirror, "remove", command_mirror_remove)

/* clang-format on */

#define COMMAND_SKIP(heading)
#define COMMAND_DECLARE(name) extern const struct tree_group name##_group;
#define COMMAND_ADDRESS(name) &name##_group,

/* The initializer of an array of all groups, for tree_arguments_parse(). */
#define COMMAND_LIST \
    COMMAND_GROUPS(COMMAND_SKIP, COMMAND_ADDRESS) & version_group, nullptr

/* It has no `run`: each program prints its own name. */
extern const struct tree_group version_group;

COMMAND_GROUPS(COMMAND_SKIP, COMMAND_DECLARE)

/* Runs the command `gabion`, which has the code for quotas, policies, the trash
 * and snapshots. It gets the cluster from the mount, and the administrator's
 * identity from $GABION_IDENTITY. No shell is involved. */
#pragma once

#include <jansson.h>

#include "csi/call/call.h"

/* Run `gabion` with `words`, which end with NULL, after call_enter(). A word
 * that comes from a user must not begin with '-'. Unless `ret_output` is NULL,
 * it gets the JSON that the command prints, which the call owns.
 *
 * The command shares the call's locks. If the driver is killed, a repeated call
 * therefore waits until the command has ended.
 *
 * Errors: -EINVAL a usage error, or too few nodes for a policy; -EHOSTUNREACH;
 * -ENOSPC the cluster is full; -EDQUOT a quota or another limit is reached;
 * -ENODATA an operand does not exist; -EPERM; -EACCES; -EIO */
MUST_CHECK int tool_run(struct call *call,
                        const char *const *words,
                        json_t **ret_output);

#define TOOL_RUN(call, ...) \
    tool_run(call, (const char *const[]){ __VA_ARGS__, nullptr }, nullptr)

/* The operand for a path below the driver's directory. It is in the arena. */
const char *tool_path(struct call *call, const char *path);

/* Have call_close() release `json`, and return it. NULL is allowed. */
json_t *tool_keep_json(struct call *call, json_t *json);

/* The option `inotify`: a thread that reads the feed of changes and *echoes*
 * them, so that the kernel raises their events (docs/design/inotify.md).
 *
 * A mount without the option has an echo too, because it may inherit requests
 * from one with it. Only echo_yield() is thread-safe. */
#pragma once

#include "common/config/mountpoint_line.h"
#include "fusefs/ops/ops.h"

struct echo;

/* Call once the client is connected. `ops` is borrowed. Errors: -ENOMEM */
MUST_CHECK int echo_new(struct ops_context *ops,
                        bool is_enabled,
                        struct echo **ret_echo);

/* No request may be read any more. NULL is allowed. */
void echo_free(struct echo *echo);

/* For a new mount: wait until the shards record all changes.
 * Errors: described in `msg` */
MUST_CHECK int echo_listen(struct echo *echo, struct errmsg *msg);

/* Continue the echo of an earlier process, before any request is read. `saved`
 * may be NULL. */
void echo_load(struct echo *echo, const Gabion__SavedEcho *saved);

/* Start the thread, unless it runs. A failure is logged. */
void echo_start(struct echo *echo, const struct mountpoint_line *mount);

/* End the thread and its process, while requests are still served.
 * Errors: -EBUSY the process is blocked in the kernel */
MUST_CHECK int echo_stop(struct echo *echo);

/* After echo_stop(). The result borrows from `echo`. */
Gabion__SavedEcho *echo_save(struct echo *echo, struct arena *arena);

/* Leave the mount unused for a moment, so that it can be unmounted. */
void echo_yield(struct echo *echo);

/* The lines of `gabion watch`, as text or JSON (docs/watch.md).
 *
 * Each line is flushed by itself, so a pipe gets short lines whole or not at
 * all. Errors, described in `msg`: -EPIPE the reader has gone; -EINTR; -EIO */
#pragma once

#include "cli/tree_command.h"

#include "client/api/feed.h"

const char *watch_output_kind_name(enum feed_kind kind);

MUST_CHECK int watch_output_event(const struct tree_call *call,
                                  const struct feed_event *event,
                                  struct errmsg *msg);
MUST_CHECK int watch_output_cursor(const struct tree_call *call,
                                   const char *line,
                                   struct errmsg *msg);

/* Without --json, these two go to standard error. */
MUST_CHECK int watch_output_ready(const struct tree_call *call,
                                  struct errmsg *msg);
MUST_CHECK int watch_output_unreachable(const struct tree_call *call,
                                        size_t n_shards,
                                        struct errmsg *msg);

/* Make the lines so far durable, if they go to a file. */
MUST_CHECK int watch_output_sync(const struct tree_call *call,
                                 struct errmsg *msg);

/* Whether the reader has gone. */
bool watch_output_is_closed(const struct tree_call *call);

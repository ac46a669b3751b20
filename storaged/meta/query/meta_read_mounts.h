/* What the database of a shard records about its sessions. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/query/meta_read.h"

/* `host` is borrowed for the call. Returns 0 or an error. */
typedef int meta_mount_cb(void *context,
                          uint64_t session,
                          const char *host,
                          int64_t opened_ns);

/* Call `take` for each session, in ascending order. Errors: those of SQLite and
 * of `take` */
MUST_CHECK int meta_read_mounts(struct meta_reader *reader,
                                meta_mount_cb *take,
                                void *context);

/* Call `visit` for each idle session (db/meta_session_rows.h). Errors: those of
 * meta_read.h */
MUST_CHECK int meta_read_idle_sessions(struct meta_reader *reader,
                                       void (*visit)(void *context,
                                                     uint64_t session),
                                       void *context);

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

/* Call `visit` for each dormant session, or for the session `only` if that is
 * not 0. Errors: those of meta_read.h */
MUST_CHECK int meta_read_dormant_sessions(struct meta_reader *reader,
                                          uint64_t only,
                                          void (*visit)(void *context,
                                                        uint64_t session,
                                                        uint64_t next_orphan),
                                          void *context);

/* Read the number from which shard 0 numbers new sessions. Errors: those of
 * SQLite */
MUST_CHECK int meta_read_next_session(struct meta_reader *reader,
                                      uint64_t *ret_number);

/* Read the highest number of an open or closed session; the shard accepts all
 * higher ones. A client can claim any number, and must not use them up that
 * way, so the last eighth of the range is ignored. Errors: those of SQLite */
MUST_CHECK int meta_read_highest_session(struct meta_reader *reader,
                                         uint64_t *ret_number);

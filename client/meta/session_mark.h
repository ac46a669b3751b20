/* What a mount leaves on its machine for the next one to find if it is killed:
 * an empty file that bears the number of its session, locked (flock(2)) for as
 * long as the process lives.
 *
 * Otherwise the locks and leases of a dead mount would be in force until its
 * session expires. Who waits for them only loses time; but SQLite takes a lock
 * of the dead for a sign that somebody keeps the -shm file up to date, and
 * would not look at what has been committed.
 *
 * Those of root lie in $XDG_STATE_HOME/gabion/sessions, without that variable
 * in /var/lib/gabion/sessions, and outlive a restart of the machine; those of
 * others in $XDG_RUNTIME_DIR/gabion/sessions: a home may be shared with other
 * machines, where the locks are not seen. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#include "client/meta/meta_client.h"

struct session_mark;

/* Close the sessions of mounts of the cluster that have died on this machine,
 * and mark this one's. The client is borrowed for the call. Shards that do not
 * answer within seconds expire the sessions by themselves.
 * Errors: -ENOMEM; -ETIMEDOUT another mount has been at this for too long;
 * those of mkdir(2), open(2) and flock(2) */
MUST_CHECK int session_mark_new(struct meta_client *meta,
                                uint64_t cluster,
                                uint64_t number,
                                struct session_mark **ret_mark);

/* The session has another number now. NULL is allowed. */
void session_mark_set(struct session_mark *mark, uint64_t number);

/* At the end of the mount. `is_closed`: the shards know that the session has
 * ended; else the next mount tells them. NULL is allowed. */
void session_mark_free(struct session_mark *mark, bool is_closed);

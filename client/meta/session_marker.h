/* A marker file that lets the next mount on this machine close the session of a
 * killed mount. The file is named after the session number, and is
 * locked (flock(2)) for the lifetime of the process.
 *
 * Only the running kernel knows that a process has died. A copy of the file is
 * unlocked too, as on a cloned disk or in a restored backup, while its mount
 * may still run elsewhere. The file therefore contains the kernel's boot id and
 * its own device and inode numbers, and counts only while all three match. It
 * need not survive a reboot.
 *
 * Without it, the locks and leases of a dead mount would stay in force until
 * its session times out. That only delays most waiters. But SQLite takes such a
 * lock as a sign that another process keeps the -shm file up to date, and would
 * miss committed transactions.
 *
 * The markers are in the directory `sessions` of client/meta/state_dir.h. */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/meta/meta_client.h"

struct session_marker;

/* A marker without a file. Errors: -ENOMEM; those of mkdir(2) and open(2) */
MUST_CHECK int session_marker_new(uint64_t cluster,
                                  struct session_marker **ret_mark);

/* Close the sessions of this cluster's dead mounts on this machine, and create
 * the file for session `number`. Shards that do not reply within seconds are
 * left to expire the sessions. Errors: -ETIMEDOUT another mount has been
 * running this cleanup for too long; those of open(2) and flock(2) */
MUST_CHECK int session_marker_create(struct session_marker *mark,
                                     struct meta_client *meta,
                                     uint64_t number);

/* Close the session of a dead mount, as above. */
void session_close_dead(struct meta_client *meta, uint64_t number);

/* The locked file, or -1 if there is none. The mount counts as alive while any
 * process has a copy of this descriptor. */
int session_marker_fd(const struct session_marker *mark);

/* Update the marker to a new session number. NULL is allowed. */
void session_marker_set(struct session_marker *mark, uint64_t number);

/* Remove the marker, and also lock that of another process's session `number`,
 * if it has one. NULL is allowed. Errors: those of open(2) and flock(2) */
MUST_CHECK int session_marker_share(struct session_marker *mark,
                                    uint64_t number);

/* Free the marker at unmount. `is_closed`: the session was closed at the
 * shards. Otherwise the file stays, and the next mount closes the session. NULL
 * is allowed. */
void session_marker_free(struct session_marker *mark, bool is_closed);

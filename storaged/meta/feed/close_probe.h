/* Finds out whether a session has closed the files whose close it has not
 * reported (apply/feed_debts.h). A mount may have lost a report in a crash, so
 * it is asked about a file that has not changed between two heartbeats.
 *
 * A mount answers one question about open files: its next heartbeat lists
 * the *orphans* of a reply that it still holds. A probe adds the files to those
 * orphans. A mount that has closed one only drops what it has cached of it.
 *
 * A reply may be lost, and the next heartbeat then also lacks the files. So the
 * reply sets `wants_known`, and only a heartbeat with `known` is an answer. No
 * probe is sent in the reply to such a heartbeat, which may be repeated.
 *
 * Thread-safe. */
#pragma once

#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/shard/shard_job.h"

/* The most files of one probe. */
constexpr unsigned CLOSE_PROBE_MAX = 1024;

struct close_probe;
extern const struct shard_job_type close_probe_job;

/* Take the answer from a heartbeat, if it has one. Otherwise list the files to
 * ask for, and return their number. After an error, a later heartbeat does so.
 */
size_t close_probe_heartbeat(struct close_probe *probe,
                             const Gabion__HeartbeatRequest *request,
                             uint64_t ret_inos[CLOSE_PROBE_MAX]);

/* Limits on the resources that a hostile or broken client can accumulate in a
 * shard. The leader enforces them before ops enter the log, so concurrent
 * requests may exceed a limit. Thread-safe. */
#pragma once

#include "cluster/meta/session_number.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"

/* Maximum locks and exclusive leases of one session. It exceeds the number of
 * names that a mount keeps in leased directories. */
constexpr unsigned SESSION_LOCKS_MAX = 300000;

/* Check the ops, which are valid and belong to one session, against the limits.
 * Errors: -EUSERS the client has too many sessions
 *         -ENOLCK the session has too many locks and leases to get more
 *         those of shard_reader_take() */
MUST_CHECK int session_limits_check(struct sessions *sessions,
                                    struct shard *shard,
                                    const Gabion__SubmitRequest *request);

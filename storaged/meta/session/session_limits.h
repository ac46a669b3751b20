/* What a hostile or broken client may pile up at a shard. The leader sees to it
 * before ops go into the log, so requests that are under way together may go
 * beyond a limit. Thread-safe. */
#pragma once

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"

/* Sessions of one confined client, and of all other clients together. */
#define SESSIONS_OF_CLIENT_MAX 256u
#define SESSIONS_OF_OTHERS_MAX 4096u

/* Locks and exclusive leases of one session: more than a mount has names in
 * leased directories. */
#define SESSION_HOLDINGS_MAX 300000u

/* Whether the ops, which are valid and of one session, may go on.
 * Errors: -EUSERS the client has too many sessions
 *         -ENOLCK the session has too many locks and leases to get more
 *         those of shard_reader_take() */
MUST_CHECK int session_limits_check(struct sessions *sessions,
                                    struct shard *shard,
                                    const Gabion__SubmitRequest *request);

/* The identity of a commit, kept until its outcome is known.
 *
 * A commit that fails without a reply is *in doubt*: the shard may have applied
 * it. Sending its data again as a new op could overwrite what another mount has
 * written since. The ticket holds back the session's acknowledged mark, so that
 * the shard keeps the result of the op, and later fetches that result.
 *
 * It does so with a no-op that has the commit's session and sequence number. If
 * the shard has applied the commit, it replies with the kept result. Otherwise
 * the no-op takes the number, and the commit can never be applied. A shard
 * drops the results of an expired session; it then refuses the commit as well.
 *
 * Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct commit_ticket;
struct session;

enum commit_outcome {
    COMMIT_APPLIED,
    COMMIT_NOT_APPLIED, /* and it never will be */
    COMMIT_FORGOTTEN,   /* applied before the session expired, or never */
};

/* Prepare a commit to the shard under the session `number`. Earlier commits to
 * that shard that are in doubt are resolved first, which bounds their number.
 * The caller owns one reference to `*ret_ticket`.
 *
 * Errors: -EIO  The session has been replaced.
 *         -ENOMEM, and those of meta_client_submit(). */
MUST_CHECK int commit_ticket_new(struct session *session,
                                 uint32_t shard,
                                 uint64_t number,
                                 struct commit_ticket **ret_ticket);

/* Record that the commit was sent as the op `sequence` and is in doubt. */
void commit_ticket_set_in_doubt(struct commit_ticket *ticket,
                                uint64_t sequence);

/* Find out the outcome of a commit that is in doubt. Only the first successful
 * call makes an RPC. Errors: those of meta_client_submit(). */
MUST_CHECK int commit_ticket_resolve(struct commit_ticket *ticket,
                                     enum commit_outcome *ret_outcome);

struct commit_ticket *commit_ticket_ref(struct commit_ticket *ticket);
void commit_ticket_unref(struct commit_ticket *ticket); /* NULL is allowed */

/* What becomes of an op whose reply is lost. It is *in doubt*: the shard may
 * have applied it, so sending it as a new op could undo what another mount has
 * done since. Thread-safe.
 *
 * 1. While the session lasts, the shard keeps the result under the op's
 *    sequence number, and the client gets it by sending that number again: at
 *    once (meta_call.h), with the next flush (session_defer.c), or through a
 *    *ticket*. The ticket of a commit holds back the session's acknowledged
 *    mark, and later sends a *probe*, a no-op with the commit's number. Either
 *    the shard replies with the kept result, or the probe takes the number, and
 *    the commit can never be applied.
 * 2. When the session expires, the shard turns the results into receipts
 *    (meta_receipt.h), from which it answers the probes for commits and
 *    deferred ops.
 * 3. Otherwise an op is sent again only with conditions under which it destroys
 *    nothing, and the failure of the second attempt may show that the first has
 *    succeeded. For a commit, the shard's record of the file's last writer
 *    decides (client/file/file_state.c). */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/ledger/saved.h"

struct commit_ticket;
struct session;

/* The numbers are those of OutcomeState in handover.proto. */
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

/* Keep the outcome of `op`, which is about to be submitted, in the ledger under
 * `id`. If the commit ends in doubt, the record lasts as long as the ticket.
 * Otherwise the caller erases it. */
void commit_ticket_record(struct commit_ticket *ticket,
                          const Gabion__Op *op,
                          uint64_t id);

/* The commit has its result, or was never sent. */
void commit_ticket_set_result(struct commit_ticket *ticket, bool is_applied);

/* A ticket for a commit or step of a crashed process. Call before the session
 * sends an op. Errors: -ENOMEM */
MUST_CHECK int commit_ticket_load(struct session *session,
                                  const Gabion__SavedOutcome *saved,
                                  struct commit_ticket **ret_ticket);

/* Record that the commit was sent as the op `sequence` and is in doubt. */
void commit_ticket_set_in_doubt(struct commit_ticket *ticket,
                                uint64_t sequence);

/* Find out the outcome of a commit that is in doubt. Only the first successful
 * call makes an RPC. Errors: those of meta_client_submit(). */
MUST_CHECK int commit_ticket_resolve(struct commit_ticket *ticket,
                                     enum commit_outcome *ret_outcome);

/* The value of a loaded ticket, once it is resolved. For a clone, that is the
 * length in its result. */
uint64_t commit_ticket_value(const struct commit_ticket *ticket);

struct commit_ticket *commit_ticket_ref(struct commit_ticket *ticket);
void commit_ticket_unref(struct commit_ticket *ticket); /* NULL is allowed */

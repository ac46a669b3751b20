#include "client/meta/session_journal.h"

#include <assert.h>
#include <errno.h>

#include "cluster/meta/session_number.h"

#include "client/ledger/ledger_changes.h"
#include "client/meta/session_impl.h"

/* ---------------------------------------------------------------- any mount */

/* A replay settles nothing, because the mount may still run, with changes that
 * its journal lacks. */
void session_stamp_op_locked(const struct session *session, Gabion__Op *op)
{
    if (op->change == 0 && op->replays == 0 &&
        (op->body_case != GABION__OP__BODY_COMMIT_WRITES ||
         op->commit_writes->n_file == 0)) {
        return;
    }
    op->journal = ledger_journal_id(session->ledger);
    if (op->journal != 0) {
        op->replays = session->replaying.number;
        op->settled = op->replays == 0 ? ledger_settled(session->ledger) : 0;
        op->cancelled = session->cancelled;
        assert(op->change == 0 || op->settled <= op->change); /* H8 */
    }
}

void session_note_duplicates(struct session *session,
                             struct session_shard *shard,
                             const Gabion__JournalMarks *marks)
{
    LOCK_GUARD(&session->lock);
    assert(shard->is_sending);
    for (struct deferred *next = TAILQ_FIRST(&shard->queue);
         marks != nullptr && next != nullptr; next = TAILQ_NEXT(next, link)) {
        const Gabion__Op *op = next->op;

        if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
            continue;
        }
        if (!op->is_late || op->change == 0 || op->change > marks->last_op) {
            return;
        }
        next->past = PAST_APPLIED;
    }
}

void session_note_dropped(struct session *session, uint64_t ino, uint64_t last)
{
    if (last == 0 || !session_has_deferred(session, ino)) {
        return;
    }
    LOCK_GUARD(&session->lock);
    struct deferred *removal =
        TAILQ_LAST(&session->shards[session->turn.shard].queue, deferred_queue);

    while (removal != nullptr && session_op_victim(removal->op) != ino) {
        removal = TAILQ_PREV(removal, deferred_queue, link);
    }
    if (removal != nullptr && removal->op->sequence == 0) {
        removal->op->ended_ino = ino;
        removal->op->ended_change = last;
        session_record_op_locked(session, removal);
    }
}

/* ----------------------------------------------------------------- a replay */

/* As the same writer, the replay has no conflict with the mount's changes. */
int session_begin_replay(struct session *session,
                         const Gabion__SavedSession *saved)
{
    LOCK_GUARD(&session->lock);
    assert(session->last_order == 0 && saved->number != 0);
    if (session_number_client(saved->number) !=
        session_number_client(session->number)) {
        return -EPERM;
    }
    session->writer = saved->writer;
    session->n_data_losses = saved->n_data_losses;
    session->replaying.slots_version =
        meta_client_slots_version(session->config.meta);
    session->replaying.number = saved->number;
    return 0;
}

bool session_is_replay(struct session *session)
{
    return session->replaying.number != 0;
}

int session_fetch_marks(struct session *session,
                        uint32_t shard,
                        struct arena *arena,
                        const Gabion__JournalMarks **ret_marks)
{
    Gabion__GiveLeases nothing = GABION__GIVE_LEASES__INIT;
    Gabion__Op op = session_op(&nothing.base);
    struct session_result result;
    int rc;

    op.replays = session->replaying.number;
    rc = session_submit_to(session, shard, &op, 0, &result);
    if (rc == 0 && result.op->marks == nullptr) {
        rc = -EAGAIN;
    } else if (rc == 0) {
        const Gabion__JournalMarks *marks = result.op->marks;
        size_t size = gabion__journal_marks__get_packed_size(marks);
        uint8_t *packed = ARENA_NEW(arena, uint8_t, size);

        (void)gabion__journal_marks__pack(marks, packed);
        *ret_marks = arena_unpack(arena, marks->base.descriptor, packed, size);
        rc = *ret_marks != nullptr && marks->n_ino == marks->n_last_change
                 ? 0
                 : -EPROTO;
    }
    session_result_clear(&result);
    return rc;
}

void session_freeze_replay(struct session *session)
{
    LOCK_GUARD(&session->lock);
    session->is_frozen = true;
    for (size_t i = 0; i < session->n_shards; i++) {
        session->shards[i].queue_number = 0;
    }
}

void session_stop_replay(struct session *session, int rc)
{
    int none = 0;

    if (session_is_replay(session)) {
        (void)atomic_compare_exchange_strong(&session->replaying.error, &none,
                                             rc);
    }
}

int session_check_replayed(struct session *session, int rc)
{
    switch (session_is_replay(session) ? -rc : 0) {
    case 0:
    case ECANCELED:
    case EEXIST:
    case EINVAL: /* a directory would move below itself */
    case EISDIR:
    case EMLINK:
    case ENODATA:
    case ENOENT:
    case ENOTDIR:
    case ENOTEMPTY:
    case EPERM:
    case ERR_DUPLICATE:
    case ESTALE:
    case EUCLEAN:
    case EXDEV:
        return 0;
    default:
        session_stop_replay(session, rc);
        return rc;
    }
}

/* Marks stay behind when a slot moves, so they must be fetched again. */
int session_replay_error(struct session *session)
{
    if (session_is_replay(session) &&
        session->replaying.slots_version !=
            meta_client_slots_version(session->config.meta)) {
        session_stop_replay(session, -EAGAIN);
    }
    return session->replaying.error;
}

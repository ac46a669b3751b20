/* Replays a journal: the unsaved changes of a mount at some earlier moment. The
 * mount may have saved any of them since, and much more, and may still run.
 *
 * 1. fetch_marks() asks every shard which changes are done. A mark holds for
 *    all shards, so it does not matter where a file's slot was at the time.
 * 2. drop_done() removes those changes from the description.
 * 3. load() queues the rest, as the successor of a crash does, but for a new
 *    session. They are therefore late (W3).
 * 4. save() commits the data and sends the ops. The shard checks the marks
 *    again with each change, and sets them (H8).
 *
 * What can go wrong:
 *
 * - Another client has changed a file. That is handled as after a pause.
 * - Any other failure stops the session, so that nothing overtakes the change
 *   (H9). Its marks would make the next replay take that change for done.
 * - The process is killed. The next one finds the marks that it has set. */
#include <assert.h>
#include <sys/param.h>

#include "common/sorted.h"

#include "client/file/file_handover.h"
#include "client/fs/client.h"
#include "client/handover/handover.h"
#include "client/ledger/ledger_changes.h"
#include "client/meta/session_handover.h"
#include "client/meta/session_journal.h"
#include "client/meta/session_promise.h"

/* What the journal and all shards know together. */
struct done {
    uint64_t settled; /* as in JournalMarks, like the next two */
    uint64_t last_op;
    uint64_t cancelled;
    const Gabion__JournalMarks **shards; /* borrowed */
    uint32_t n_shards;
};

static int fetch_marks(struct client *client,
                       struct arena *arena,
                       struct done *done)
{
    done->n_shards = (uint32_t)meta_client_n_shards(client->meta);
    done->shards =
        ARENA_NEW(arena, const Gabion__JournalMarks *, done->n_shards);
    for (uint32_t i = 0; i < done->n_shards; i++) {
        int rc =
            session_fetch_marks(client->session, i, arena, &done->shards[i]);

        if (rc != 0) {
            return rc;
        }
        done->settled = MAX(done->settled, done->shards[i]->settled);
        done->last_op = MAX(done->last_op, done->shards[i]->last_op);
        done->cancelled = MAX(done->cancelled, done->shards[i]->cancelled);
    }
    return 0;
}

/* ---------------------------------------------------------------- filtering */

/* Data is done as a whole, so its first change tells whether it is settled. */
static bool is_data_done(const struct done *done,
                         uint64_t ino,
                         uint64_t first,
                         uint64_t last)
{
    bool is_done = first == 0 || first < done->settled;

    for (uint32_t i = 0; i < done->n_shards && !is_done; i++) {
        const Gabion__JournalMarks *marks = done->shards[i];
        const uint64_t *found = SEARCH(marks->ino, marks->n_ino, by_u64, ino);

        is_done =
            found != nullptr && marks->last_change[found - marks->ino] >= last;
    }
    return is_done;
}

static bool is_op_done(const struct done *done, const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
        const Gabion__FileWrite *file = op->commit_writes->file[0];

        return is_data_done(done, file->ino, op->change, file->last_change);
    }
    return op->change < done->settled || op->change <= done->last_op;
}

/* Returns whether any of the file's data is left. */
static bool trim_file(const struct done *done, Gabion__SavedFile *file)
{
    const Gabion__SavedPending *flushing = file->flushing;

    if (flushing != nullptr &&
        !is_data_done(done, file->ino, flushing->first_change,
                      flushing->last_change)) {
        return true;
    }
    if (flushing != nullptr) {
        file->flushing = nullptr;
        file->first_piece = file->active_piece;
        file->since = file->active_since;
    }
    return !is_data_done(done, file->ino, file->active->first_change,
                         file->active->last_change);
}

static void drop_done(const struct done *done, Gabion__SavedMount *saved)
{
    size_t n = 0;

    for (size_t i = 0; i < saved->n_op; i++) {
        Gabion__SavedOp *op = saved->op[i];

        if (!is_op_done(done, op->op)) {
            op->is_cancelled |= op->op->change <= done->cancelled &&
                                session_op_victim(op->op) != 0;
            op->op->sequence = 0; /* the marks take the place of a probe */
            saved->op[n++] = op;
        }
    }
    saved->n_op = n;
    n = 0;
    for (size_t i = 0; i < saved->n_file; i++) {
        if (trim_file(done, saved->file[i])) {
            saved->file[n++] = saved->file[i];
        }
    }
    saved->n_file = n;
}

/* ---------------------------------------------------------------- replaying */

static int load(struct client *client, const Gabion__SavedMount *saved)
{
    int rc;

    if (saved->n_op > 0 &&
        saved->op[0]->queue >= meta_client_n_shards(client->meta)) {
        return -ESTALE;
    }
    session_freeze_replay(client->session);
    rc = fs_load_changes(client, saved);
    session_stop_replay(client->session, rc);
    file_store_session_lost(client->files);
    session_thaw(client->session);
    return rc;
}

/* A flush also fails if it has only lost data in a conflict. */
static int save(struct client *client)
{
    uint64_t unused;
    int rc = file_store_sync(client->files, &unused);

    if (file_store_has_unsaved(client->files)) {
        return rc != 0 ? rc : -EIO;
    }
    rc = session_flush(client->session, UINT32_MAX, UINT64_MAX);
    assert(rc != 0 || session_n_deferred(client->session) == 0);
    return rc;
}

static int replay(struct client *client,
                  Gabion__SavedMount *saved,
                  uint64_t settled)
{
    struct arena arena = { 0 };
    struct done done = { .settled = settled };
    int rc = fetch_marks(client, &arena, &done);

    if (rc == 0) {
        drop_done(&done, saved);
        rc = load(client, saved);
    }
    arena_close(&arena);
    session_stop_replay(client->session, rc != 0 ? rc : save(client));
    return session_replay_error(client->session);
}

int fs_replay(struct client *client,
              Gabion__SavedMount *saved,
              uint64_t settled,
              struct errmsg *msg)
{
    int rc;

    assert(ledger_journal_id(client->config.ledger) != 0);
    assert(saved->n_outcome == 0);
    if (saved->n_op == 0 && saved->n_file == 0) {
        return 0;
    }
    if (saved->session == nullptr) {
        errmsg_set(msg, "the journal does not name its session");
        return -EBADMSG;
    }
    if (client->leases == nullptr) {
        errmsg_set(msg, "a client without leases cannot replay a journal");
        return -EINVAL;
    }
    fs_record_session(client);
    rc = session_begin_replay(client->session, saved->session);
    if (rc != 0) {
        errmsg_set(msg, "the journal is that of another identity");
        return rc;
    }
    rc = replay(client, saved, settled);
    if (rc != 0) {
        errmsg_set(msg, "cannot save the changes in the journal: %s",
                   rc == -ENOTRECOVERABLE
                       ? "the cluster no longer knows which of them it has"
                   : rc == -EAGAIN ? "the shards have just changed; try again"
                                   : err_text(rc));
    }
    return rc;
}

#include "storaged/meta/apply/apply_journal.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/session_number.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/db/meta_journal.h"

static bool has_journal(const struct apply *apply)
{
    return apply->op->journal != 0 &&
           meta_db_feature_level(apply->db) >= FEATURE_LEVEL_JOURNALS;
}

/* NULL unless the op is a commit. */
static const Gabion__CommitWrites *commit_of(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_COMMIT_WRITES ? op->commit_writes
                                                           : nullptr;
}

/* The ops of an entry usually have one journal, and then share one write. */
int apply_journal_begin(struct apply *apply)
{
    struct meta_journal *journal = apply->journal;
    const Gabion__Op *op = apply->op;
    uint32_t client = session_number_client(op->session);
    int rc;

    if (!has_journal(apply) ||
        (journal->id == op->journal && journal->client == client)) {
        return 0;
    }
    rc = meta_journal_store(apply->db, journal);
    *journal = (struct meta_journal){ .client = client,
                                      .id = op->journal,
                                      .writer = op->writer };
    return rc != 0 ? rc : meta_journal_load(apply->db, journal);
}

/* ----------------------------------------------------------------- checking */

/* Put the marks in the result, without the files. Errors: -ENOMEM */
static int report(const struct apply *apply)
{
    Gabion__JournalMarks *marks = malloc(sizeof *marks);

    if (marks == nullptr) {
        return -ENOMEM;
    }
    gabion__journal_marks__init(marks);
    marks->settled = apply->journal->settled;
    marks->last_op = apply->journal->last_op;
    marks->cancelled = apply->journal->cancelled;
    apply->result->marks = marks;
    return 0;
}

/* No mark covers the change. A mount that still runs knows what it has sent, so
 * only a replay depends on the marks being complete. */
static int check_remembered(const struct apply *apply, uint64_t change)
{
    return apply->op->replays != 0 && (apply->journal->is_lost ||
                                       change <= apply->journal->forgotten)
               ? -ENOTRECOVERABLE
               : 0;
}

/* A change that is not late is new, unless a replay has overtaken it. */
static bool may_be_done(const struct apply *apply, bool is_late)
{
    return is_late || apply->journal->is_replayed;
}

static int check_file(const struct apply *apply, const Gabion__FileWrite *file)
{
    /* The data of a deferred commit is late from the start. */
    bool is_late = apply->op->change != 0 ? apply->op->is_late : file->is_late;
    int rc;

    if (!may_be_done(apply, is_late) || file->last_change == 0) {
        return 0;
    }
    rc = meta_journal_find_file(apply->db, apply->journal, file->ino,
                                file->last_change);
    if (rc == -ENOENT) {
        return check_remembered(apply, file->last_change);
    }
    return rc != 0 ? rc : -ERR_DUPLICATE;
}

static int check_op(const struct apply *apply)
{
    const Gabion__Op *op = apply->op;
    int rc;

    if (!may_be_done(apply, op->is_late) || op->change == 0) {
        return 0;
    }
    if (op->change >= apply->journal->settled &&
        op->change > apply->journal->last_op) {
        return check_remembered(apply, op->change);
    }
    rc = report(apply);
    return rc != 0 ? rc : -ERR_DUPLICATE;
}

static int answer_query(const struct apply *apply)
{
    int rc = apply->journal->is_lost ? -ENOTRECOVERABLE : report(apply);

    return rc != 0 ? rc
                   : meta_journal_list_files(apply->db, apply->journal,
                                             apply->result->marks);
}

static bool is_query(const Gabion__Op *op)
{
    return op->replays != 0 && apply_is_probe(op);
}

int apply_journal_check(struct apply *apply)
{
    const Gabion__CommitWrites *commit = commit_of(apply->op);
    int rc = 0;

    if (!has_journal(apply)) {
        return 0;
    }
    assert(apply->journal->id == apply->op->journal);
    if (commit == nullptr) {
        return is_query(apply->op) ? answer_query(apply) : check_op(apply);
    }
    for (size_t i = 0; rc == 0 && i < commit->n_file; i++) {
        rc = check_file(apply, commit->file[i]);
    }
    return rc;
}

/* ------------------------------------------------------------------ marking */

/* A mount that returns after its journal has made room for others may have had
 * marks up to its present changes. */
static void note_change(struct meta_journal *journal, uint64_t change)
{
    if (journal->is_lost) {
        journal->forgotten = MAX(journal->forgotten, change);
    }
}

static int mark_file(const struct apply *apply, uint64_t ino, uint64_t last)
{
    note_change(apply->journal, last);
    return last != 0
               ? meta_journal_add_file(apply->db, apply->journal, ino, last)
               : 0;
}

int apply_journal_mark(struct apply *apply)
{
    const Gabion__Op *op = apply->op;
    const Gabion__CommitWrites *commit = commit_of(op);
    struct meta_journal *journal = apply->journal;
    int rc;

    if (!has_journal(apply) || is_query(op)) {
        return 0;
    }
    if (commit == nullptr && op->change != 0) {
        assert(!op->is_late || op->change > journal->last_op); /* H8 */
        journal->last_op = MAX(journal->last_op, op->change);
    }
    journal->settled = MAX(journal->settled, op->settled);
    journal->cancelled = MAX(journal->cancelled, op->cancelled);
    journal->is_replayed |= op->replays != 0;
    journal->is_changed = true;
    note_change(journal, MAX(op->change, op->settled));
    rc = mark_file(apply, op->ended_ino, op->ended_change);
    for (size_t i = 0; rc == 0 && commit != nullptr && i < commit->n_file;
         i++) {
        const Gabion__FileWrite *file = commit->file[i];

        /* A mount checks with an empty commit whether its data still applies.
         */
        if (!apply_write_changes_nothing(file)) {
            rc = mark_file(apply, file->ino, file->last_change);
        }
    }
    return rc;
}

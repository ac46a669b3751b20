/* The thread that commits a mount's changes on behalf of others.
 *
 * On a hard mount a commit can wait without end, for a key, a node or a lock,
 * and not all those waits can be interrupted. A caller that needs the result
 * only for a while therefore leaves the commit to this thread.
 *
 * An *eager* saver also commits as soon as programs pause. That is for a mount
 * that cannot notice syncfs(2), and a pause is when they call it.
 *
 * Embed a saver that saver_init() has set up. The thread starts at its first
 * use. Thread-safe. */
#pragma once

#include <pthread.h>

#include "common/thread/worker.h"

#include "client/api/fs.h"
#include "client/ledger/ledger.h"

enum save_kind {
    SAVE_DUE, /* fs_write_back() */
    SAVE_ALL, /* fs_syncfs() */
    SAVE_N_KINDS
};

struct save_round {
    uint64_t n_wanted TRANSIENT;
    uint64_t n_done TRANSIENT;
    int rc TRANSIENT; /* of the latest that is done */
    struct errmsg why TRANSIENT;
};

struct saver {
    struct client *client REBUILT; /* borrowed; NULL before saver_init() */
    struct ledger *ledger REBUILT; /* borrowed */
    struct worker worker;
    _Atomic bool is_eager REBUILT;
    uint64_t seen HINT; /* results of ledger_journal_activity() */
    uint64_t saved HINT;
    pthread_mutex_t lock; /* guards all below */
    pthread_cond_t done;
    bool is_started REBUILT;
    struct save_round rounds[SAVE_N_KINDS] TRANSIENT;
};

void saver_init(struct saver *saver,
                struct client *client,
                struct ledger *ledger);

/* Wait for the commit in progress. Call before fs_finish(). */
void saver_stop(struct saver *saver);

/* A failure is logged. */
void saver_set_eager(struct saver *saver, bool is_eager);

/* A request has ended, and may have changed something. */
void saver_note_reply(struct saver *saver);

/* Request a commit that begins after this call. Errors: -EAGAIN no thread */
MUST_CHECK int saver_request(struct saver *saver,
                             enum save_kind kind,
                             uint64_t *ret_ticket);

/* Wait for its result, until the time `deadline_ms` of clock_mono_ms().
 * Errors: -EINPROGRESS it has none yet; those of the commit, which `msg`
 * describes for SAVE_ALL */
MUST_CHECK int saver_await(struct saver *saver,
                           enum save_kind kind,
                           uint64_t ticket,
                           int64_t deadline_ms,
                           struct errmsg *msg);

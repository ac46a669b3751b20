#include "fusefs/ops/saver.h"

#include <assert.h>
#include <errno.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"

#include "client/api/fs_journal.h"

/* Programs have paused once a whole period has had no change. */
constexpr int PAUSE_MS = 25;

static void run_round(struct saver *saver, enum save_kind kind)
{
    struct save_round *round = &saver->rounds[kind];
    struct errmsg why = { "" };
    uint64_t n_wanted;
    int rc;

    (void)pthread_mutex_lock(&saver->lock);
    n_wanted = round->n_wanted;
    (void)pthread_mutex_unlock(&saver->lock);
    assert(n_wanted >= round->n_done);
    if (n_wanted == round->n_done) {
        return;
    }
    rc = kind == SAVE_ALL ? fs_syncfs(saver->client, &why)
                          : fs_write_back(saver->client);
    LOCK_GUARD(&saver->lock);
    round->n_done = n_wanted;
    round->rc = rc;
    round->why = why;
    (void)pthread_cond_broadcast(&saver->done);
}

/* The ordinary write-back retries after an error. */
static int64_t save_if_paused(struct saver *saver)
{
    uint64_t activity = ledger_journal_activity(saver->ledger);

    if (activity != saver->seen) {
        saver->seen = activity;
        return PAUSE_MS;
    }
    if (activity != saver->saved && ledger_journal_has_changes(saver->ledger)) {
        saver->saved = activity;
        if (fs_write_back(saver->client) != 0) {
            log_debug("cannot write back at once");
        }
    }
    return WORKER_NO_TIMER;
}

/* A worker_step. */
static int64_t step(void *context)
{
    struct saver *saver = context;

    run_round(saver, SAVE_ALL);
    run_round(saver, SAVE_DUE);
    return saver->is_eager ? save_if_paused(saver) : WORKER_NO_TIMER;
}

static int start_locked(struct saver *saver)
{
    int rc = !saver->is_started
                 ? worker_start(&saver->worker, "saver", step, saver, 0)
                 : 0;

    saver->is_started = rc == 0;
    return rc;
}

void saver_init(struct saver *saver,
                struct client *client,
                struct ledger *ledger)
{
    *saver = (struct saver){ .client = client, .ledger = ledger };
    (void)pthread_mutex_init(&saver->lock, nullptr);
    clock_cond_init(&saver->done);
}

void saver_stop(struct saver *saver)
{
    worker_stop(&saver->worker);
}

void saver_set_eager(struct saver *saver, bool is_eager)
{
    LOCK_GUARD(&saver->lock);
    if (is_eager && !saver->is_eager && start_locked(saver) != 0) {
        log_warn("cannot start the thread for early commits");
        return;
    }
    saver->is_eager = is_eager;
    saver_note_reply(saver);
}

void saver_note_reply(struct saver *saver)
{
    if (saver->is_eager) {
        worker_wake_in(&saver->worker, PAUSE_MS);
    }
}

int saver_request(struct saver *saver,
                  enum save_kind kind,
                  uint64_t *ret_ticket)
{
    LOCK_GUARD(&saver->lock);
    int rc = start_locked(saver);

    *ret_ticket = ++saver->rounds[kind].n_wanted;
    worker_wake(&saver->worker);
    return rc;
}

int saver_await(struct saver *saver,
                enum save_kind kind,
                uint64_t ticket,
                int64_t deadline_ms,
                struct errmsg *msg)
{
    const struct save_round *round = &saver->rounds[kind];

    LOCK_GUARD(&saver->lock);
    assert(ticket <= round->n_wanted);
    while (round->n_done < ticket && clock_mono_ms() < deadline_ms) {
        (void)clock_cond_wait(&saver->done, &saver->lock, deadline_ms);
    }
    if (round->n_done < ticket) {
        return -EINPROGRESS;
    }
    *msg = round->why;
    return round->rc;
}

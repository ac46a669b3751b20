#include "client/inode/lease_renewer.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "proto/stubs.pb-c.h"

#include "client/inode/inode_program.h"

/* How long a shard holds a renewal request, which must be shorter than the RPC
 * timeout for an unresponsive node; and the delay after a failure. */
constexpr int AWAIT_MS = 700;
constexpr int RETRY_MS = 250;

/* Safety margin at the end of a term, for clock drift. */
constexpr int DRIFT_MS = 30;

/* See lease_renewer_op_abandoned(). */
constexpr int RECALL_ALL_MS = 60000;

/* What the shard has recorded about the session. */
enum state {
    STATE_ACTIVE,
    STATE_IDLE,
    STATE_UNKNOWN /* the op that changes it has had no reply */
};

/* The shared leases from one shard. */
struct watch {
    struct lease_renewer *renewer REBUILT; /* borrowed */
    uint32_t shard REBUILT;
    struct worker worker;
    /* Guarded by lease_renewer.lock. */
    bool is_running REBUILT;
    enum state state RECOVERED;
    uint64_t session REBUILT; /* that holds the leases; 0: none */
    uint64_t acked REBUILT;   /* RenewSharesRequest.acked */
    int64_t until_ms REBUILT; /* end of the term; clock_boot_ms() */
    int64_t recall_all_until_ms RECOVERED; /* clock_mono_ms() */
};

struct lease_renewer {
    struct lease_renewer_config config REBUILT;
    pthread_mutex_t lock;            /* guards all below; before the table's */
    struct session *session REBUILT; /* borrowed; may be NULL */
    unsigned n_users TRANSIENT; /* threads using `session` without the lock */
    pthread_cond_t unused;      /* `n_users` has decreased */
    struct watch watches[SHARDS_MAX];
};

/* `sent_ms` precedes the start of the term at the shard. */
static void begin_term_locked(struct watch *watch, int64_t sent_ms)
{
    watch->until_ms = sent_ms + SHARED_LEASE_TERM_MS - DRIFT_MS;
    inode_table_renew(watch->renewer->config.inodes, watch->shard,
                      watch->until_ms);
}

static void apply_recalls(const struct watch *watch,
                          const Gabion__RenewSharesReply *reply,
                          bool must_recall_all)
{
    const struct lease_renewer_config *config = &watch->renewer->config;
    struct inode_table *inodes = config->inodes;

    for (size_t i = 0; i < reply->n_exclusive; i++) {
        config->recall(config->context, watch->shard, reply->exclusive[i],
                       reply->turn_ms);
    }
    for (size_t i = 0; i < reply->n_ino; i++) {
        inode_recall(inodes, reply->ino[i]);
    }
    if (reply->is_all || must_recall_all) {
        inode_recall_all(inodes, watch->shard);
    }
    for (size_t i = 0; i < reply->n_ino; i++) {
        inode_await_names(inodes, reply->ino[i]);
    }
}

/* Have the shards that the reply names fetch their recalls. Returns whether one
 * of them will take over the channel. */
static bool wake_others_locked(struct lease_renewer *renewer,
                               const Gabion__RenewSharesReply *reply)
{
    bool is_replaced = reply->is_replaced;

    for (size_t i = 0; i < reply->n_other_shard; i++) {
        struct watch *other =
            &renewer->watches[reply->other_shard[i] % SHARDS_MAX];

        is_replaced = is_replaced ||
                      (other->session != 0 && other->state == STATE_ACTIVE);
        worker_wake(&other->worker);
    }
    return is_replaced;
}

/* Returns the delay until the next renewal. The lock is dropped meanwhile. */
static int64_t renew_locked(struct watch *watch)
{
    struct lease_renewer *renewer = watch->renewer;
    bool must_recall_all = clock_mono_ms() < watch->recall_all_until_ms;
    int64_t sent_ms = clock_boot_ms();
    Gabion__RenewSharesReply *reply;
    int64_t delay_ms = 0;
    uint64_t programs[RUNNING_PROGRAMS_MAX];
    Gabion__RenewSharesRequest request =
        RENEW_SHARES_REQUEST(.shard = watch->shard, .session = watch->session,
                             .acked = watch->acked, .is_channel = true,
                             .wait_ms = watch->until_ms - sent_ms >
                                                SHARED_LEASE_TERM_MS / 2
                                            ? AWAIT_MS
                                            : 0);
    int rc;

    (void)pthread_mutex_unlock(&renewer->lock);
    request.program = programs;
    request.n_program =
        inode_program_list(renewer->config.inodes, watch->shard, programs);
    rc = meta_client_renew_leases(renewer->config.meta, &request, &reply);
    (void)pthread_mutex_lock(&renewer->lock);
    if (rc != 0) {
        return RETRY_MS;
    }
    if (wake_others_locked(renewer, reply) && reply->is_renewed &&
        !reply->is_all && reply->n_ino == 0) {
        delay_ms = sent_ms + AWAIT_MS - clock_boot_ms();
    }
    (void)pthread_mutex_unlock(&renewer->lock);
    apply_recalls(watch, reply, must_recall_all);
    (void)pthread_mutex_lock(&renewer->lock);
    if (watch->session == request.session) {
        watch->acked = reply->number;
        if (reply->is_renewed) {
            begin_term_locked(watch, sent_ms);
        }
    }
    gabion__renew_shares_reply__free_unpacked(reply, nullptr);
    return MAX(delay_ms, 0);
}

/* Drop the lock in order to call the session, whose own lock comes first. */
static struct session *begin_use_locked(struct lease_renewer *renewer)
{
    struct session *session = renewer->session;

    renewer->n_users++;
    (void)pthread_mutex_unlock(&renewer->lock);
    return session;
}

static void end_use(struct lease_renewer *renewer)
{
    (void)pthread_mutex_lock(&renewer->lock);
    renewer->n_users--;
    (void)pthread_cond_broadcast(&renewer->unused);
}

/* Whether the session should be idle at the shard. If so, its term has ended.
 * The lock is dropped meanwhile. */
static bool suspend_locked(struct watch *watch)
{
    struct lease_renewer *renewer = watch->renewer;
    struct session *session = begin_use_locked(renewer);
    bool may_idle = session != nullptr &&
                    !renewer->config.has_exclusive(renewer->config.context,
                                                   watch->shard); /* L6 */

    end_use(renewer);
    return may_idle && clock_mono_ms() >= watch->recall_all_until_ms &&
           inode_table_suspend_term(renewer->config.inodes, watch->shard,
                                    LEASE_RENEWER_IDLE_MS, &watch->worker);
}

/* The lock is dropped meanwhile. Errors: those of session_set_idle() */
static int set_state_locked(struct watch *watch, enum state state)
{
    uint64_t number = watch->session;
    struct session *session;
    int rc;

    watch->state = STATE_UNKNOWN;
    watch->until_ms = 1; /* over, but not 0: see lease_renewer_attach() */
    session = begin_use_locked(watch->renewer);
    rc = session != nullptr ? session_set_idle(session, watch->shard, number,
                                               state == STATE_IDLE)
                            : -ECANCELED;
    end_use(watch->renewer);
    if (rc == 0 && watch->session == number) {
        watch->state = state;
    }
    return rc;
}

/* A worker_step. */
static int64_t renew(void *context)
{
    struct watch *watch = context;
    LOCK_GUARD(&watch->renewer->lock);
    enum state wanted = suspend_locked(watch) ? STATE_IDLE : STATE_ACTIVE;

    if (watch->session != 0 && watch->state != wanted) {
        return set_state_locked(watch, wanted) == 0 ? 0 : RETRY_MS;
    }
    return watch->session != 0 && wanted == STATE_ACTIVE ? renew_locked(watch)
                                                         : WORKER_NO_TIMER;
}

void lease_renewer_set_session(struct lease_renewer *renewer,
                               struct session *session)
{
    LOCK_GUARD(&renewer->lock);
    renewer->session = session;
    while (session == nullptr && renewer->n_users > 0) {
        (void)pthread_cond_wait(&renewer->unused, &renewer->lock);
    }
}

static void start_locked(struct watch *watch)
{
    if (!watch->is_running) {
        watch->is_running =
            worker_start(&watch->worker, "lease-renew", renew, watch, 0) == 0;
    }
    worker_wake(&watch->worker);
}

void lease_renewer_attach(struct lease_renewer *renewer,
                          uint32_t shard,
                          uint64_t session,
                          int64_t since_ms)
{
    struct watch *watch = &renewer->watches[shard];

    (void)pthread_mutex_lock(&renewer->lock);
    if (watch->until_ms != 0) { /* cached under an earlier session */
        (void)pthread_mutex_unlock(&renewer->lock);
        inode_recall_all(renewer->config.inodes, shard);
        (void)pthread_mutex_lock(&renewer->lock);
    }
    watch->session = session;
    watch->state = STATE_ACTIVE;
    watch->acked = 0;
    inode_table_use_term(renewer->config.inodes, shard);
    begin_term_locked(watch, since_ms);
    start_locked(watch);
    (void)pthread_mutex_unlock(&renewer->lock);
}

void lease_renewer_save(struct lease_renewer *renewer,
                        Gabion__SavedSession *saved)
{
    LOCK_GUARD(&renewer->lock);
    for (size_t i = 0; i < saved->n_shard; i++) {
        Gabion__SavedShard *shard = saved->shard[i];
        const struct watch *watch = &renewer->watches[shard->index];

        shard->may_be_idle = watch->state != STATE_ACTIVE;
        shard->has_abandoned_op = clock_mono_ms() < watch->recall_all_until_ms;
    }
}

void lease_renewer_resume(struct lease_renewer *renewer,
                          const Gabion__SavedSession *saved)
{
    LOCK_GUARD(&renewer->lock);
    for (size_t i = 0; i < saved->n_shard; i++) {
        const Gabion__SavedShard *shard = saved->shard[i];
        struct watch *watch = &renewer->watches[shard->index];

        watch->session = shard->number == saved->number ? shard->number : 0;
        watch->state = shard->may_be_idle ? STATE_UNKNOWN : STATE_ACTIVE;
        watch->acked = 0;
        watch->until_ms = 1;
        watch->recall_all_until_ms =
            shard->has_abandoned_op ? clock_mono_ms() + RECALL_ALL_MS : 0;
        inode_table_use_term(renewer->config.inodes, shard->index);
        start_locked(watch);
    }
}

bool lease_renewer_is_idle(struct lease_renewer *renewer)
{
    bool is_idle = true;

    LOCK_GUARD(&renewer->lock);
    for (uint32_t i = 0; i < SHARDS_MAX && is_idle; i++) {
        const struct watch *watch = &renewer->watches[i];

        is_idle = watch->session == 0 || watch->state == STATE_IDLE;
    }
    return is_idle;
}

void lease_renewer_session_lost(struct lease_renewer *renewer)
{
    LOCK_GUARD(&renewer->lock);
    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        renewer->watches[i].session = 0;
        inode_table_renew(renewer->config.inodes, i, 0);
    }
}

void lease_renewer_op_abandoned(struct lease_renewer *renewer, uint32_t shard)
{
    LOCK_GUARD(&renewer->lock);
    renewer->watches[shard].recall_all_until_ms =
        clock_mono_ms() + RECALL_ALL_MS;
    inode_table_use_term(renewer->config.inodes, shard);
}

int lease_renewer_new(const struct lease_renewer_config *config,
                      struct lease_renewer **ret_renewer)
{
    struct lease_renewer *renewer = calloc(1, sizeof *renewer);

    if (renewer == nullptr) {
        return -ENOMEM;
    }
    renewer->config = *config;
    (void)pthread_mutex_init(&renewer->lock, nullptr);
    clock_cond_init(&renewer->unused);
    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        renewer->watches[i] = (struct watch){ .renewer = renewer, .shard = i };
    }
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        inode_table_set_shard(config->inodes, slot,
                              meta_client_slot_shard(config->meta, slot));
    }
    *ret_renewer = renewer;
    return 0;
}

void lease_renewer_free(struct lease_renewer *renewer)
{
    if (renewer == nullptr) {
        return;
    }
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        worker_request_stop(&renewer->watches[i].worker);
    }
    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        worker_stop(&renewer->watches[i].worker);
        inode_table_use_term(renewer->config.inodes,
                             i); /* forgets the worker */
    }
    (void)pthread_cond_destroy(&renewer->unused);
    (void)pthread_mutex_destroy(&renewer->lock);
    free(renewer);
}

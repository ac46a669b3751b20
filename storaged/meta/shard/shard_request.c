/* Batches requests into log entries, and completes them.
 *
 * One request passes through the leader in these steps:
 *
 * 1. shard_submit() calls enqueue(), which packs the ops and puts the request
 *    at the end of the queue.
 * 2. While fewer than SHARD_IN_FLIGHT entries are in flight, propose() moves as
 *    many queued requests as fit into one entry, and submits it to the Raft
 *    node. Under load, requests thus share an entry and its sync.
 * 3. submission_done() learns the entry's index and term on the Raft thread.
 *    From now on the entry is *placed*, and the Raft node no longer uses it.
 * 4. Once a majority has synced the entry, the apply thread (shard_apply.c)
 *    applies it to the database and calls shard_end_applied().
 * 5. end_with_results() calls `done` of each request with its part of the
 *    results. An op that the state machine has refused is such a result too.
 *
 * A request is in the queue or in one entry. The thread that takes it out of
 * both, under the lock, completes it without the lock, so `done` runs once.
 *
 * What can go wrong:
 *
 * - The shard is stopping, this replica is not the leader, the request is too
 *   large, or memory runs out. enqueue() or propose() fails the request, which
 *   has had no effect.
 * - The Raft node refuses the entry. submission_done() fails its requests, and
 *   proposes the next ones.
 * - The replica loses the leadership or stops. shard_end_all() fails all
 *   requests, although the next leader may still commit those in flight. A
 *   client repeats its ops with the same sequence numbers, so they take effect
 *   once. An entry that is not placed yet is left to submission_done() to free.
 * - Another leader's entry is committed at that index. shard_end_applied()
 *   recognises it by its term, and fails the requests with -EREMCHG.
 * - The shard is paused for a snapshot. Requests wait in the queue, except that
 *   shard_pass_finishes() lets transactions end. shard_resume_with() puts its
 *   request first, and fails it if the term has changed during the pause. */
#include <assert.h>
#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>

#include "common/buf.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/shard/shard_internal.h"

/* ------------------------------------------------------------------ ending */

static void end_one(struct shard_request *request, int rc)
{
    assert(rc == 0 || request->results == nullptr);
    buf_unref(request->data);
    request->data = nullptr;
    request->rc = rc;
    request->done(request);
}

/* Complete a list of requests linked by `next`. Call with no locks held. */
static void shard_end_requests(struct shard_request *request, int rc)
{
    assert(rc < 0);
    while (request != nullptr) {
        struct shard_request *next = request->next;

        end_one(request, rc);
        request = next;
    }
}

static void entry_free(struct entry *entry)
{
    buf_unref(entry->submission.data);
    free(entry);
}

/* Take the first entry out of those in flight. */
static struct entry *pop_in_flight_locked(struct shard *shard)
{
    struct entry *entry = shard->in_flight;

    assert(shard->n_in_flight > 0);
    shard->in_flight = entry->next;
    shard->n_in_flight--;
    return entry;
}

static struct shard_request *take_queue_locked(struct shard *shard)
{
    struct shard_request *queue = shard->queue;

    assert(*shard->queue_end == nullptr);
    shard->queue = nullptr;
    shard->queue_end = &shard->queue;
    return queue;
}

void shard_end_all(struct shard *shard, int rc)
{
    struct shard_request *all = nullptr;
    struct shard_request **end = &all;

    (void)pthread_mutex_lock(&shard->lock);
    while (shard->in_flight != nullptr) {
        struct entry *entry = pop_in_flight_locked(shard);

        *end = entry->requests;
        while (*end != nullptr) {
            end = &(*end)->next;
        }
        entry->requests = nullptr;
        if (entry->is_placed) { /* else the raft node still has it */
            entry_free(entry);
        }
    }
    assert(shard->n_in_flight == 0);
    *end = take_queue_locked(shard);
    (void)pthread_mutex_unlock(&shard->lock);
    shard_end_requests(all, rc);
}

/* Give each request its share of the results. */
static void end_with_results(struct shard_request *request,
                             Gabion__OpResult **results)
{
    while (request != nullptr) {
        struct shard_request *next = request->next;

        assert(results != nullptr || request->n_ops == 0);
        request->results = results;
        results += request->n_ops;
        end_one(request, 0);
        request = next;
    }
}

void shard_end_applied(struct shard *shard,
                       uint64_t index,
                       uint64_t term,
                       Gabion__OpResult **results)
{
    struct entry *entry = nullptr;
    bool is_ours;

    (void)pthread_mutex_lock(&shard->lock);
    if (shard->in_flight != nullptr && shard->in_flight->is_placed &&
        shard->in_flight->submission.index <= index) {
        entry = pop_in_flight_locked(shard);
    }
    (void)pthread_mutex_unlock(&shard->lock);
    if (entry == nullptr) {
        return;
    }
    assert(entry->requests != nullptr && entry->submission.rc == 0);
    is_ours = entry->submission.index == index &&
              entry->submission.term == term &&
              (results != nullptr || entry->n_ops == 0);
    if (is_ours) {
        end_with_results(entry->requests, results);
    } else { /* another leader's entry took its place */
        shard_end_requests(entry->requests, -EREMCHG);
    }
    entry_free(entry);
}

/* --------------------------------------------------------------- proposing */

/* The raft node has taken the entry, or not. On the raft thread. */
static void submission_done(struct raft_submission *submission)
{
    struct entry *entry = CONTAINER_OF(submission, struct entry, submission);
    struct shard *shard = entry->shard;
    struct shard_request *refused = nullptr;
    bool is_over;

    (void)pthread_mutex_lock(&shard->lock);
    assert(!entry->is_placed);
    entry->is_placed = submission->rc == 0;
    is_over = entry->requests == nullptr;
    if (!is_over && submission->rc != 0) {
        struct entry **place = &shard->in_flight;

        while (*place != entry) {
            place = &(*place)->next;
        }
        *place = entry->next;
        shard->n_in_flight--;
        refused = entry->requests;
        is_over = true;
    }
    (void)pthread_mutex_unlock(&shard->lock);
    if (refused != nullptr) {
        shard_end_requests(refused, submission->rc == -ENOENT ? -EREMCHG
                                                              : submission->rc);
    }
    if (is_over) {
        entry_free(entry);
    }
    if (refused != nullptr) {
        shard_propose(shard);
    }
}

/* How many of the waiting requests fit into one entry, their ops and bytes. */
static size_t measure_locked(const struct shard *shard,
                             size_t *ret_n_ops,
                             size_t *ret_size)
{
    size_t n_requests = 0;

    *ret_n_ops = 0;
    *ret_size = 0;
    for (const struct shard_request *r = shard->queue; r != nullptr;
         r = r->next) {
        if (n_requests > 0 && ((shard->is_paused && !r->is_finish) ||
                               *ret_n_ops + r->n_ops > SHARD_OPS_MAX ||
                               *ret_size + r->data->size > RAFT_DATA_MAX)) {
            break;
        }
        n_requests++;
        *ret_n_ops += r->n_ops;
        *ret_size += r->data->size;
    }
    return n_requests;
}

/* Move the first waiting requests into an entry; NULL when out of memory. */
static struct entry *entry_new_locked(struct shard *shard)
{
    struct entry *entry = calloc(1, sizeof *entry);
    struct shard_request *last = shard->queue;
    size_t n_ops;
    size_t size;
    size_t n = measure_locked(shard, &n_ops, &size);
    struct buf *data = buf_new(size);

    assert(n > 0 && n_ops <= SHARD_OPS_MAX && size <= RAFT_DATA_MAX);
    if (entry == nullptr || data == nullptr) {
        free(entry);
        buf_unref(data);
        return nullptr;
    }
    entry->shard = shard;
    entry->requests = shard->queue;
    entry->n_ops = n_ops;
    entry->submission = (struct raft_submission){
        .group = shard->config.id.shard,
        .data = data,
        .done = submission_done,
    };
    memcpy(data->data, last->data->data, last->data->size);
    size = last->data->size;
    for (size_t i = 1; i < n; i++) {
        last = last->next;
        memcpy(data->data + size, last->data->data, last->data->size);
        size += last->data->size;
    }
    assert(size == data->size);
    shard->queue = last->next;
    last->next = nullptr;
    if (shard->queue == nullptr) {
        shard->queue_end = &shard->queue;
    }
    return entry;
}

static void append_in_flight_locked(struct shard *shard, struct entry *entry)
{
    struct entry **place = &shard->in_flight;

    assert(shard->n_in_flight < SHARD_IN_FLIGHT && entry->requests != nullptr);
    while (*place != nullptr) {
        place = &(*place)->next;
    }
    *place = entry;
    shard->n_in_flight++;
}

/* Submitted under the lock, so that entries reach the raft node in their order:
 * the node only queues them. */
static void propose(struct shard *shard, bool passes_finishes)
{
    struct shard_request *failed = nullptr;

    (void)pthread_mutex_lock(&shard->lock);
    while (
        shard->queue != nullptr &&
        (!shard->is_paused || (passes_finishes && shard->queue->is_finish)) &&
        shard->n_in_flight < SHARD_IN_FLIGHT) {
        struct entry *entry = entry_new_locked(shard);

        if (entry == nullptr) {
            failed = take_queue_locked(shard);
            break;
        }
        append_in_flight_locked(shard, entry);
        raft_node_submit(shard->config.host->raft, &entry->submission);
    }
    (void)pthread_mutex_unlock(&shard->lock);
    shard_end_requests(failed, -ENOMEM);
}

void shard_propose(struct shard *shard)
{
    propose(shard, false);
}

/* Different requests are concurrent, so they may be reordered. */
void shard_pass_finishes(struct shard *shard)
{
    struct shard_request *others = nullptr;
    struct shard_request **others_end = &others;

    (void)pthread_mutex_lock(&shard->lock);
    for (struct shard_request *r = take_queue_locked(shard); r != nullptr;
         r = r->next) {
        struct shard_request ***end =
            r->is_finish ? &shard->queue_end : &others_end;

        **end = r;
        *end = &r->next;
    }
    *others_end = nullptr;
    *shard->queue_end = others;
    if (others != nullptr) {
        shard->queue_end = others_end;
    }
    (void)pthread_mutex_unlock(&shard->lock);
    propose(shard, true);
}

void shard_pause(struct shard *shard, bool pauses)
{
    (void)pthread_mutex_lock(&shard->lock);
    shard->is_paused = pauses;
    shard->pause_term = shard->term;
    (void)pthread_mutex_unlock(&shard->lock);
    if (!pauses) {
        shard_propose(shard);
    }
}

bool shard_is_idle(struct shard *shard)
{
    LOCK_GUARD(&shard->lock);
    return shard->n_in_flight == 0;
}

/* The ops as a Batch. Errors: -EINVAL too large; -ENOMEM */
static int pack(struct shard_request *request)
{
    Gabion__Batch batch = GABION__BATCH__INIT;
    size_t size;

    assert(request->n_ops <= SHARD_OPS_MAX);
    batch.version = 1;
    for (size_t i = 0; i < request->n_ops; i++) {
        uint32_t version = apply_version(request->ops[i]);

        batch.version = version > batch.version ? version : batch.version;
    }
    batch.n_op = request->n_ops;
    batch.op = request->ops;
    size = gabion__batch__get_packed_size(&batch);
    if (size > RAFT_DATA_MAX) {
        return -EINVAL;
    }
    request->data = buf_new(size);
    if (request->data == nullptr) {
        return -ENOMEM;
    }
    (void)gabion__batch__pack(&batch, request->data->data);
    return 0;
}

/* Queue the request, or complete it with an error. Returns whether there is
 * room for another entry in flight. */
static bool enqueue(struct shard *shard,
                    struct shard_request *request,
                    bool follows_pause)
{
    bool may_propose;
    int rc;

    request->next = nullptr;
    request->results = nullptr;
    request->is_finish = request->n_ops == 1 && request->ops[0]->body_case ==
                                                    GABION__OP__BODY_TXN_FINISH;
    rc = pack(request);
    (void)pthread_mutex_lock(&shard->lock);
    if (rc == 0 && !shard->is_started) {
        rc = -ECANCELED;
    }
    if (rc == 0 && (!shard->leads ||
                    (follows_pause && shard->term != shard->pause_term))) {
        rc = -EREMCHG;
    }
    if (rc == 0 && follows_pause && shard->queue != nullptr) {
        request->next = shard->queue;
        shard->queue = request;
    } else if (rc == 0) {
        *shard->queue_end = request;
        shard->queue_end = &request->next;
    }
    may_propose = rc == 0 && shard->n_in_flight < SHARD_IN_FLIGHT;
    (void)pthread_mutex_unlock(&shard->lock);
    if (rc != 0) {
        end_one(request, rc);
    }
    return may_propose;
}

void shard_submit(struct shard *shard, struct shard_request *request)
{
    if (enqueue(shard, request, false)) {
        shard_propose(shard);
    }
}

void shard_resume_with(struct shard *shard, struct shard_request *request)
{
    (void)enqueue(shard, request, true);
    shard_pause(shard, false);
}

void shard_submit_here(struct shard *shard, struct shard_request *request)
{
    struct raft_node *raft = shard->config.host->raft;
    bool has_turn;

    if (!enqueue(shard, request, false)) {
        return;
    }
    has_turn = raft_node_claim_turn(raft);
    shard_propose(shard);
    if (has_turn) {
        raft_node_run_turn(raft);
    }
}

/* --------------------------------------------------------- synchronous ops */

struct run {
    struct shard_request request;
    sem_t done;
    int error;
};

static void run_done(struct shard_request *request)
{
    struct run *run = request->context;

    if (request->rc == 0) {
        run->error = request->results[0]->error;
    }
    (void)sem_post(&run->done);
}

int shard_run(struct shard *shard, Gabion__Op *op, int *ret_error)
{
    struct run run = {
        .request = { .ops = &op, .n_ops = 1, .done = run_done, .context = &run }
    };

    (void)sem_init(&run.done, 0, 0);
    shard_submit(shard, &run.request);
    while (sem_wait(&run.done) != 0) {
    }
    (void)sem_destroy(&run.done);
    *ret_error = run.error;
    return run.request.rc;
}

int shard_run_op(struct shard *shard, Gabion__Op__BodyCase which, void *body)
{
    Gabion__Op op = GABION__OP__INIT;
    int error;
    int rc;

    op.now_ns = clock_real_ns();
    op.body_case = which;
    op.create = body; /* the members of the union are all pointers */
    rc = shard_run(shard, &op, &error);
    return rc != 0 ? rc : -error;
}

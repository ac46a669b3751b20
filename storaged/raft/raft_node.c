/* The life cycle of a raft_node, and the functions that other threads call. */
#include "storaged/raft/raft_node.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/raft/raft_node_internal.h"

/* --------------------------------------------------------------------- inbox
 */

void node_input_init(struct node_input *input)
{
    *input = (struct node_input){ 0 };
    input->frames_end = &input->frames;
    input->submissions_end = &input->submissions;
    input->jobs_end = &input->jobs;
}

void node_wake_locked(struct raft_node *node)
{
    if (node->inbox.is_waiting && !node->inbox.is_claimed) {
        node->inbox.is_waiting = false;
        (void)pthread_cond_signal(&node->inbox.wake);
    }
}

void node_notify_log_failed(struct raft_node *node)
{
    LOCK_GUARD(&node->inbox.lock);
    node->inbox.input.log_failed = true;
    node_wake_locked(node);
}

static void post_locked(struct raft_node *node, struct node_job *job)
{
    job->is_done = false;
    job->next = nullptr;
    *node->inbox.input.jobs_end = job;
    node->inbox.input.jobs_end = &job->next;
    node_wake_locked(node);
}

void node_post_job(struct raft_node *node, struct node_job *job)
{
    LOCK_GUARD(&node->inbox.lock);
    if (node->inbox.state != NODE_STOPPED) {
        post_locked(node, job);
    }
}

int node_run_job(struct raft_node *node, struct node_job *job)
{
    struct node_inbox *inbox = &node->inbox;

    (void)pthread_mutex_lock(&inbox->lock);
    if (inbox->state == NODE_NEW) {
        /* The raft thread has not started yet. */
        (void)pthread_mutex_unlock(&inbox->lock);
        return job->run(node, job) ? job->rc : -ECANCELED;
    }
    if (inbox->state == NODE_STOPPED) {
        job->rc = -ECANCELED;
    } else {
        post_locked(node, job);
        while (!job->is_done) {
            (void)pthread_cond_wait(&inbox->done, &inbox->lock);
        }
    }
    (void)pthread_mutex_unlock(&inbox->lock);
    return job->rc;
}

void node_job_done(struct raft_node *node, struct node_job *job, int rc)
{
    job->rc = rc;
    job->next = node->finished;
    node->finished = job;
}

void raft_node_receive(struct raft_node *node, Gabion__RaftFrame *frame)
{
    struct node_frame *item = malloc(sizeof *item);
    struct node_input *input = &node->inbox.input;

    if (item == nullptr) { /* dropped, like a frame lost in the network */
        gabion__raft_frame__free_unpacked(frame, nullptr);
        return;
    }
    *item = (struct node_frame){ .frame = frame };
    (void)pthread_mutex_lock(&node->inbox.lock);
    if (node->inbox.state != NODE_STOPPED) {
        *input->frames_end = item;
        input->frames_end = &item->next;
        item = nullptr;
        node_wake_locked(node);
    }
    (void)pthread_mutex_unlock(&node->inbox.lock);
    if (item != nullptr) {
        gabion__raft_frame__free_unpacked(frame, nullptr);
        free(item);
    }
}

void raft_node_submit(struct raft_node *node,
                      struct raft_submission *submission)
{
    struct node_input *input = &node->inbox.input;
    bool is_stopped;

    submission->next = nullptr;
    (void)pthread_mutex_lock(&node->inbox.lock);
    is_stopped = node->inbox.state == NODE_STOPPED;
    if (!is_stopped) {
        *input->submissions_end = submission;
        input->submissions_end = &submission->next;
        node_wake_locked(node);
    }
    (void)pthread_mutex_unlock(&node->inbox.lock);
    if (is_stopped) {
        submission->rc = -ECANCELED;
        submission->done(submission);
    }
}

struct call_job {
    struct node_job job; /* must be first */
    raft_node_function *function;
    void *context;
};

static bool run_call(struct raft_node *node, struct node_job *job)
{
    const struct call_job *call = (const struct call_job *)job;
    struct node_replica *replica = node_find(node, job->group);

    if (replica == nullptr || replica->state != REPLICA_RUNNING) {
        job->rc = -ENOENT;
        return true;
    }
    job->rc =
        call->function(replica->raft, replica_now_ms(replica), call->context);
    replica_after(replica, 0);
    return true;
}

int raft_node_call(struct raft_node *node,
                   uint32_t group,
                   raft_node_function *function,
                   void *context)
{
    struct call_job call = { .job = { .run = run_call, .group = group },
                             .function = function,
                             .context = context };

    return node_run_job(node, &call.job);
}

void raft_node_fail(struct raft_node *node, uint32_t group, const char *why)
{
    struct node_replica *replica;
    bool is_new = false;

    (void)pthread_mutex_lock(&node->table_lock);
    replica = node_find(node, group);
    if (replica != nullptr && replica->has_view && !replica->wants_fail) {
        is_new = true;
        replica->wants_fail = true;
        errmsg_set(&replica->fail_why, "%s", why);
    }
    (void)pthread_mutex_unlock(&node->table_lock);
    if (is_new) {
        (void)pthread_mutex_lock(&node->inbox.lock);
        node->inbox.input.has_failures = true;
        node_wake_locked(node);
        (void)pthread_mutex_unlock(&node->inbox.lock);
    }
}

int raft_node_view(struct raft_node *node,
                   uint32_t group,
                   struct raft_view *ret_view)
{
    const struct node_replica *replica;
    int rc = -ENOENT;

    LOCK_GUARD(&node->table_lock);
    replica = node_find(node, group);
    if (replica != nullptr && replica->has_view) {
        *ret_view = replica->view;
        rc = 0;
    }
    return rc;
}

uint32_t raft_node_heard_leader(struct raft_node *node, uint32_t group)
{
    LOCK_GUARD(&node->table_lock);
    return group < SHARDS_MAX && clock_mono_ms() < node->heard[group].until_ms
               ? node->heard[group].node
               : 0;
}

/* ----------------------------------------------------- leadership transfer */

static int transfer(struct raft_group *group, uint64_t now_ms, void *)
{
    return raft_group_transfer(group, now_ms, 0);
}

/* Find a group that this node leads and that has other voters. */
static bool find_led_locked(const struct raft_node *node,
                            uint32_t from,
                            uint32_t *ret_group)
{
    for (size_t i = 0; i < node->n_replicas; i++) {
        const struct node_replica *replica = node->replicas[i];

        if (replica->group >= from && replica->has_view &&
            replica->view.is_leader && replica->view.n_voters > 0) {
            *ret_group = replica->group;
            return true;
        }
    }
    return false;
}

static bool find_led(struct raft_node *node, uint32_t from, uint32_t *ret_group)
{
    LOCK_GUARD(&node->table_lock);
    return find_led_locked(node, from, ret_group);
}

void raft_node_resign(struct raft_node *node, int64_t deadline_ms)
{
    bool is_in_time = true;
    uint32_t group;

    for (uint32_t from = 0; find_led(node, from, &group); from = group + 1) {
        int refused = raft_node_call(node, group, transfer, nullptr);

        (void)refused; /* without a successor, it leads until it stops */
    }
    LOCK_GUARD(&node->table_lock);
    while (is_in_time && find_led_locked(node, 0, &group)) {
        is_in_time = clock_cond_wait(&node->view_changed, &node->table_lock,
                                     deadline_ms);
    }
}

int raft_node_groups(struct raft_node *node,
                     uint32_t **ret_groups,
                     size_t *ret_n)
{
    LOCK_GUARD(&node->log_lock);
    return raft_log_groups(node->log, ret_groups, ret_n);
}

/* ---------------------------------------------------------------------- life
 */

static int open_log(struct raft_node *node, struct errmsg *msg)
{
    const struct raft_node_config *config = &node->config;

    if (config->create && access(config->path, F_OK) != 0 && errno == ENOENT) {
        int rc = raft_log_create(config->path, config->cluster, msg);

        if (rc != 0) {
            return rc;
        }
    }
    return raft_log_open(config->path, config->cluster, &node->log, msg);
}

static void set_defaults(struct raft_node *node)
{
    struct raft_node_config *config = &node->config;

    config->path = node->path;
    if (config->election_ms == 0) {
        config->election_ms = RAFT_NODE_ELECTION_MS;
    }
    if (config->heartbeat_ms == 0) {
        config->heartbeat_ms = RAFT_NODE_HEARTBEAT_MS;
    }
    if (config->trailing == 0) {
        config->trailing = RAFT_NODE_TRAILING;
    }
    if (config->memory == 0) {
        config->memory = RAFT_NODE_MEMORY;
    }
    if (config->quiet_ms == 0) {
        config->quiet_ms = RAFT_NODE_QUIET_MS;
    }
    if (config->restart_ms == 0) {
        config->restart_ms = RAFT_NODE_RESTART_MS;
    }
    node->leader_grid_ms = config->heartbeat_ms;
    node->grid_ms = config->heartbeat_ms >= 4 ? config->heartbeat_ms / 4 : 1;
}

static void init_locks(struct raft_node *node)
{
    (void)pthread_mutex_init(&node->inbox.lock, nullptr);
    clock_cond_init(&node->inbox.wake);
    (void)pthread_cond_init(&node->inbox.done, nullptr);
    (void)pthread_mutex_init(&node->writer.lock, nullptr);
    (void)pthread_cond_init(&node->writer.idle, nullptr);
    (void)pthread_mutex_init(&node->restarter.lock, nullptr);
    (void)pthread_mutex_init(&node->log_lock, nullptr);
    (void)pthread_mutex_init(&node->table_lock, nullptr);
    clock_cond_init(&node->view_changed);
}

int raft_node_new(const struct raft_node_config *config,
                  struct raft_node **ret_node,
                  struct errmsg *msg)
{
    struct raft_node *node = calloc(1, sizeof *node);
    int rc;

    if (node == nullptr) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    init_locks(node);
    node_input_init(&node->inbox.input);
    STAILQ_INIT(&node->restarter.replicas);
    node->next_due_ms = UINT64_MAX;
    node->now_ms = (uint64_t)clock_mono_ms();
    node->config = *config;
    node->path = strdup(config->path);
    if (node->path == nullptr) {
        errmsg_set(msg, "out of memory");
        raft_node_free(node);
        return -ENOMEM;
    }
    set_defaults(node);
    rc = open_log(node, msg);
    if (rc != 0) {
        raft_node_free(node);
        return rc;
    }
    *ret_node = node;
    return 0;
}

int raft_node_start(struct raft_node *node)
{
    int rc = writer_start(node);

    if (rc == 0) {
        rc = restarter_start(node);
    }
    if (rc == 0) {
        (void)pthread_mutex_lock(&node->inbox.lock);
        assert(node->inbox.state == NODE_NEW);
        node->next_due_ms = 0; /* process the added replicas immediately */
        if (pthread_create(&node->thread, nullptr, node_raft_thread, node) ==
            0) {
            node->inbox.state = NODE_RUNNING;
        } else {
            rc = -EAGAIN;
        }
        (void)pthread_mutex_unlock(&node->inbox.lock);
    }
    if (rc != 0) {
        worker_stop(&node->restarter.worker);
        worker_stop(&node->writer.worker);
    }
    return rc;
}

/* Cancel all pending work. All threads have ended. */
static void cancel_all(struct raft_node *node)
{
    for (size_t i = 0; i < node->n_replicas; i++) {
        struct node_replica *replica = node->replicas[i];

        if (replica->leaving != nullptr) {
            node_job_done(node, replica->leaving, -ECANCELED);
            replica->leaving = nullptr;
        }
        replica_halt(replica);
    }
    node_cancel_input(node);
    node_notify_finished(node);
}

void raft_node_stop(struct raft_node *node)
{
    enum node_state state;

    (void)pthread_mutex_lock(&node->inbox.lock);
    state = node->inbox.state;
    if (state == NODE_NEW) {
        node->inbox.state = NODE_STOPPED;
    } else if (state == NODE_RUNNING) {
        node->inbox.state = NODE_STOPPING;
        node_wake_locked(node);
    }
    (void)pthread_mutex_unlock(&node->inbox.lock);
    if (state == NODE_RUNNING) {
        (void)pthread_join(node->thread, nullptr);
        worker_stop(&node->restarter.worker);
        node_finish_writing(node);
        worker_stop(&node->writer.worker);
    }
    if (state == NODE_NEW || state == NODE_RUNNING) {
        cancel_all(node);
    }
}

void raft_node_free(struct raft_node *node)
{
    if (node == nullptr) {
        return;
    }
    assert(node->inbox.state == NODE_NEW || node->inbox.state == NODE_STOPPED);
    raft_node_stop(node);
    for (size_t i = 0; i < node->n_replicas; i++) {
        replica_free(node->replicas[i]);
    }
    free(node->replicas);
    for (size_t i = 0; i < node->n_peers; i++) {
        for (size_t k = 0; k < node->peers[i].n_messages; k++) {
            gabion__raft_message__free_unpacked(node->peers[i].messages[k],
                                                nullptr);
        }
        free(node->peers[i].messages);
    }
    free(node->peers);
    log_batch_free(&node->gathering);
    log_batch_free(&node->writer.batch);
    raft_log_close(node->log);
    (void)pthread_mutex_destroy(&node->inbox.lock);
    (void)pthread_cond_destroy(&node->inbox.wake);
    (void)pthread_cond_destroy(&node->inbox.done);
    (void)pthread_mutex_destroy(&node->writer.lock);
    (void)pthread_cond_destroy(&node->writer.idle);
    (void)pthread_mutex_destroy(&node->restarter.lock);
    (void)pthread_mutex_destroy(&node->log_lock);
    (void)pthread_cond_destroy(&node->view_changed);
    (void)pthread_mutex_destroy(&node->table_lock);
    free(node->path);
    free(node);
}

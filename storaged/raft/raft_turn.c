/* The raft thread.
 *
 * Timers fire on a grid, and those of leaders on a coarser one than those of
 * followers: so the heartbeats of all groups that a node leads go out in one
 * turn, in one frame for each peer. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/raft/raft_message.h"
#include "storaged/raft/raft_node_internal.h"

constexpr int COMPLAINT_PERIOD_MS = 60000;

/* ---------------------------------------------------------------- the peers
 */

static struct node_peer *find_peer(struct raft_node *node, uint32_t number)
{
    for (size_t i = 0; i < node->n_peers; i++) {
        if (node->peers[i].node == number) {
            return &node->peers[i];
        }
    }
    if (ARRAY_GROW(&node->peers, node->n_peers) != 0) {
        return nullptr;
    }
    node->peers[node->n_peers] = (struct node_peer){ .node = number };
    return &node->peers[node->n_peers++];
}

void node_queue_message(struct raft_node *node,
                        uint32_t peer,
                        Gabion__RaftMessage *message)
{
    /* A message to this node is for a former local replica: drop it. */
    struct node_peer *to =
        peer != node->config.node ? find_peer(node, peer) : nullptr;

    if (to == nullptr ||
        ARRAY_RESERVE(&to->messages, &to->capacity, to->n_messages + 1) != 0) {
        gabion__raft_message__free_unpacked(message, nullptr); /* dropped */
        return;
    }
    to->messages[to->n_messages++] = message;
}

static size_t bytes_of(const Gabion__RaftMessage *message)
{
    size_t bytes = 0;

    if (message->body_case == GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES) {
        for (size_t i = 0; i < message->append_entries->n_entry; i++) {
            bytes += message->append_entries->entry[i]->data.len;
        }
    }
    return bytes;
}

/* How many of the messages go into one frame. */
static size_t that_fit(Gabion__RaftMessage *const *messages, size_t n)
{
    size_t bytes = bytes_of(messages[0]);
    size_t fit = 1;

    while (fit < n && fit < RAFT_FRAME_MESSAGES_MAX) {
        bytes += bytes_of(messages[fit]);
        if (bytes > RAFT_NODE_FRAME_BYTES) {
            break;
        }
        fit++;
    }
    return fit;
}

static void send_all(struct raft_node *node)
{
    for (size_t i = 0; i < node->n_peers; i++) {
        struct node_peer *peer = &node->peers[i];
        size_t sent = 0;

        while (sent < peer->n_messages) {
            size_t n = that_fit(peer->messages + sent, peer->n_messages - sent);

            node->config.send(node->config.context, peer->node,
                              peer->messages + sent, n);
            sent += n;
        }
        for (size_t k = 0; k < peer->n_messages; k++) {
            gabion__raft_message__free_unpacked(peer->messages[k], nullptr);
        }
        peer->n_messages = 0;
    }
}

/* -------------------------------------------------------------------- inputs
 */

/* A leader sends heartbeats more often. An older hint could lead in a circle.
 */
constexpr int HEARD_MS = 3000;

/* If the map lists only replicas that cannot run or cannot install a snapshot,
 * as on full disks, callers have no other way to find the leader. */
static void note_leader(struct raft_node *node,
                        const Gabion__RaftMessage *message)
{
    if (message->group < SHARDS_MAX &&
        (message->body_case == GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES ||
         message->body_case == GABION__RAFT_MESSAGE__BODY_INSTALL_SNAPSHOT)) {
        LOCK_GUARD(&node->table_lock);
        node->heard[message->group].node = message->from_node;
        node->heard[message->group].until_ms = clock_mono_ms() + HEARD_MS;
    }
}

static void do_messages(struct raft_node *node, struct node_frame *frames)
{
    while (frames != nullptr) {
        struct node_frame *item = frames;

        frames = item->next;
        for (size_t i = 0; i < item->frame->n_message; i++) {
            const Gabion__RaftMessage *message = item->frame->message[i];
            struct node_replica *replica = node_find(node, message->group);
            bool is_running =
                replica != nullptr && replica->state == REPLICA_RUNNING;

            if (!is_running || replica->view.leader_node == 0) {
                note_leader(node, message);
            }
            if (is_running) {
                raft_idle_receive(&replica->idle, node->now_ms,
                                  replica->view.committed, message);
                replica_after(replica, raft_group_receive(
                                           replica->raft,
                                           replica_now_ms(replica), message));
            }
        }
        gabion__raft_frame__free_unpacked(item->frame, nullptr);
        free(item);
    }
}

static void submit(struct raft_node *node, struct raft_submission *submission)
{
    struct node_replica *replica = node_find(node, submission->group);

    if (replica == nullptr || replica->state != REPLICA_RUNNING) {
        submission->rc = -ENOENT;
        submission->done(submission);
        return;
    }
    /* Earlier role changes must not affect this submission. */
    replica_deliver(replica);
    submission->rc = raft_group_submit(replica->raft, replica_now_ms(replica),
                                       submission->data, &submission->index,
                                       &submission->term);
    if (submission->rc == -EAGAIN) {
        submission->rc = -EREMCHG;
    }
    submission->done(submission);
    replica_after(replica, 0);
}

static void do_submissions(struct raft_node *node,
                           struct raft_submission *submissions)
{
    while (submissions != nullptr) {
        struct raft_submission *next = submissions->next;

        submit(node, submissions);
        submissions = next;
    }
}

static void do_jobs(struct raft_node *node, struct node_job *jobs)
{
    while (jobs != nullptr) {
        struct node_job *next = jobs->next;

        if (jobs->run(node, jobs)) {
            node_job_done(node, jobs, jobs->rc);
        }
        jobs = next;
    }
}

/* Fail the replicas that raft_node_fail() has marked. */
static void do_failures(struct raft_node *node)
{
    for (size_t i = 0; i < node->n_replicas; i++) {
        struct node_replica *replica = node->replicas[i];
        struct errmsg why;
        bool wants;

        (void)pthread_mutex_lock(&node->table_lock);
        wants = replica->wants_fail;
        why = replica->fail_why;
        replica->wants_fail = false;
        (void)pthread_mutex_unlock(&node->table_lock);
        if (wants && replica->state == REPLICA_RUNNING) {
            replica_fail(replica, why.text);
        }
    }
}

/* --------------------------------------------------------------------- turns
 */

static void finish_items(struct raft_node *node, const struct log_batch *batch)
{
    for (size_t i = 0; i < batch->n_items; i++) {
        const struct log_item *item = &batch->items[i];

        if (item->job != nullptr) {
            node_job_done(node, item->job,
                          item->kind == LOG_ITEM_FORGET ? batch->rc : 0);
        } else if (batch->rc == 0) {
            struct node_replica *replica = node_find(node, item->group);

            if (replica != nullptr && replica->state == REPLICA_RUNNING &&
                replica->start_id == item->start_id) {
                replica->stored = item->write.serial;
            }
        }
    }
}

/* Stop all replicas and schedule the reopening of the log. */
static void node_log_failed(struct raft_node *node)
{
    struct log_batch gathered;
    uint64_t n_dropped;

    if (node->log_failed) {
        return;
    }
    node->log_failed = true;
    node->log_due_ms = node->now_ms + node->config.restart_ms;
    if (node->log_due_ms < node->next_due_ms) {
        node->next_due_ms = node->log_due_ms;
    }
    if (log_limit_allow(&node->failure_log_limit, COMPLAINT_PERIOD_MS,
                        &n_dropped)) {
        log_error("Raft log has failed, stopping all replicas until it is "
                  "reopened file=%s",
                  node->path);
    }
    for (size_t i = 0; i < node->n_replicas; i++) {
        if (node->replicas[i]->state == REPLICA_RUNNING) {
            replica_fail(node->replicas[i], NODE_LOG_HAS_FAILED);
        }
    }
    gathered = node->gathering;
    gathered.rc = -EIO;
    finish_items(node, &gathered);
    log_batch_clear(&node->gathering);
}

/* Process the turn that the log thread has finished, and notify its jobs. */
static void node_finish_batch(struct raft_node *node)
{
    struct log_batch *batch = &node->writer.batch;

    writer_take(node);
    finish_items(node, batch);
    if (batch->rc != 0) {
        node_log_failed(node);
    }
    log_batch_clear(batch);
}

/* Notify the groups of their writes that have become durable. */
static void report_stored(struct raft_node *node)
{
    node->is_withholding = false;
    for (size_t i = 0; i < node->n_replicas; i++) {
        struct node_replica *replica = node->replicas[i];

        if (replica->state != REPLICA_RUNNING ||
            replica->stored <= replica->persisted) {
            continue;
        }
        if (replica_is_overloaded(replica)) {
            node->is_withholding = true;
        } else {
            replica->persisted = replica->stored;
            replica_after(replica, raft_group_persisted(replica->raft,
                                                        replica_now_ms(replica),
                                                        replica->persisted));
        }
    }
}

void node_finish_writing(struct raft_node *node)
{
    for (int i = 0; i < 2; i++) {
        if (node->is_writing) {
            writer_take(node);
            finish_items(node, &node->writer.batch);
            log_batch_clear(&node->writer.batch);
        }
        writer_submit(node); /* the second time there is nothing left */
    }
}

/* -------------------------------------------------------------------- timers
 */

static void fire(struct node_replica *replica)
{
    struct raft_node *node = replica->node;

    if (replica->state == REPLICA_RUNNING) {
        replica_after(replica,
                      raft_group_tick(replica->raft, replica_now_ms(replica)));
    } else if (replica->state == REPLICA_FAILED) {
        if (node->log_failed ||
            (node->is_writing && replica->barrier == node->n_batches)) {
            replica->due_ms = node->now_ms + node->leader_grid_ms;
        } else {
            restarter_restart(replica);
        }
    }
}

void node_note_due(const struct node_replica *replica)
{
    struct raft_node *node = replica->node;

    if (replica->due_ms < node->next_due_ms) {
        node->next_due_ms = replica->due_ms;
    }
}

static bool has_timer(const struct node_replica *replica)
{
    return replica->state == REPLICA_RUNNING ||
           replica->state == REPLICA_FAILED;
}

/* Run the timers that are due, and compute the next deadline. */
static void do_timers(struct raft_node *node)
{
    uint64_t next = UINT64_MAX;

    if (node->now_ms < node->next_due_ms) {
        return;
    }
    if (node->log_due_ms != 0 && node->log_due_ms <= node->now_ms) {
        if (node->is_writing) { /* that write will fail too */
            node->log_due_ms = node->now_ms + node->leader_grid_ms;
        } else {
            node->log_due_ms = 0;
            restarter_open_log(node);
        }
    }
    if (node->log_due_ms != 0) {
        next = node->log_due_ms;
    }
    for (size_t i = 0; i < node->n_replicas; i++) {
        struct node_replica *replica = node->replicas[i];

        if (has_timer(replica) && replica->due_ms <= node->now_ms) {
            fire(replica);
        }
        if (has_timer(replica) && replica->due_ms < next) {
            next = replica->due_ms;
        }
    }
    node->next_due_ms = next;
}

/* -------------------------------------------------------------------- thread
 */

void node_notify_finished(struct raft_node *node)
{
    if (node->finished == nullptr) {
        return;
    }
    LOCK_GUARD(&node->inbox.lock);
    while (node->finished != nullptr) {
        struct node_job *job = node->finished;

        node->finished = job->next;
        job->is_done = true;
    }
    (void)pthread_cond_broadcast(&node->inbox.done);
}

void node_cancel_input(struct raft_node *node)
{
    struct node_input input = node->inbox.input;

    node_input_init(&node->inbox.input);
    while (input.frames != nullptr) {
        struct node_frame *frame = input.frames;

        input.frames = frame->next;
        gabion__raft_frame__free_unpacked(frame->frame, nullptr);
        free(frame);
    }
    while (input.submissions != nullptr) {
        struct raft_submission *submission = input.submissions;

        input.submissions = submission->next;
        submission->rc = -ECANCELED;
        submission->done(submission);
    }
    while (input.jobs != nullptr) {
        struct node_job *job = input.jobs;

        input.jobs = job->next;
        node_job_done(node, job, -ECANCELED);
    }
}

/* The followers have the longer way, so they get their entries before the log
 * thread is woken and may take this processor. */
static void finish_turn(struct raft_node *node)
{
    for (size_t i = 0; i < node->n_replicas; i++) {
        if (node->replicas[i]->is_touched) {
            replica_deliver(node->replicas[i]);
        }
    }
    send_all(node);
    writer_submit(node);
    node_notify_finished(node);
}

static void do_turn(struct raft_node *node, const struct node_input *input)
{
    node->now_ms = (uint64_t)clock_mono_ms();
    node->loaded_bytes = 0;
    if (input->has_batch) {
        node_finish_batch(node);
    }
    if (input->has_batch || node->is_withholding) {
        report_stored(node);
        node_release_entries(node);
    }
    if (input->log_failed) {
        node_log_failed(node);
    }
    if (input->has_failures) {
        do_failures(node);
    }
    do_messages(node, input->frames);
    do_jobs(node, input->jobs);
    do_submissions(node, input->submissions);
    do_timers(node);
    finish_turn(node);
}

static bool is_empty(const struct node_input *input)
{
    return input->frames == nullptr && input->submissions == nullptr &&
           input->jobs == nullptr && !input->has_failures &&
           !input->has_batch && !input->log_failed;
}

/* When the next timer is due. No turn may be running on another thread. */
static int64_t timer_ms(const struct raft_node *node)
{
    return node->next_due_ms < INT64_MAX ? (int64_t)node->next_due_ms
                                         : INT64_MAX;
}

bool raft_node_claim_turn(struct raft_node *node)
{
    struct node_inbox *inbox = &node->inbox;
    bool is_free;

    LOCK_GUARD(&inbox->lock);
    is_free = inbox->state == NODE_RUNNING && !inbox->is_claimed;
    if (is_free) {
        inbox->is_claimed = true;
    }
    return is_free;
}

/* Input that arrives during the turn is left to the raft thread, so that the
 * caller returns to its own work. */
void raft_node_run_turn(struct raft_node *node)
{
    struct node_inbox *inbox = &node->inbox;
    struct node_input input;

    (void)pthread_mutex_lock(&inbox->lock);
    assert(inbox->is_claimed);
    input = inbox->input;
    node_input_init(&inbox->input);
    (void)pthread_mutex_unlock(&inbox->lock);

    do_turn(node, &input);

    (void)pthread_mutex_lock(&inbox->lock);
    inbox->is_claimed = false;
    if (!is_empty(&inbox->input) || inbox->state != NODE_RUNNING ||
        timer_ms(node) < inbox->wait_end_ms) {
        node_wake_locked(node);
    }
    (void)pthread_mutex_unlock(&inbox->lock);
}

static bool has_work_locked(const struct raft_node *node)
{
    const struct node_inbox *inbox = &node->inbox;

    return !inbox->is_claimed &&
           (inbox->state != NODE_RUNNING || !is_empty(&inbox->input) ||
            timer_ms(node) <= clock_mono_ms());
}

/* Wait for input or a timer, and claim the turn. Returns false when the thread
 * must stop. */
static bool wait_for_turn(struct raft_node *node)
{
    struct node_inbox *inbox = &node->inbox;
    bool goes_on;

    LOCK_GUARD(&inbox->lock);
    while (!has_work_locked(node)) {
        inbox->is_waiting = true;
        inbox->wait_end_ms = inbox->is_claimed ? INT64_MAX : timer_ms(node);
        (void)clock_cond_wait(&inbox->wake, &inbox->lock, inbox->wait_end_ms);
    }
    inbox->is_waiting = false;
    goes_on = inbox->state == NODE_RUNNING;
    if (goes_on) {
        inbox->is_claimed = true;
    } else {
        inbox->state = NODE_STOPPED;
    }
    return goes_on;
}

void *node_raft_thread(void *arg)
{
    struct raft_node *node = arg;

    (void)pthread_setname_np(pthread_self(), "raft");
    while (wait_for_turn(node)) {
        raft_node_run_turn(node);
    }
    return nullptr;
}

/* Adding and removing replicas, and the restart thread, which reopens the log,
 * reloads failed replicas and restarts their state machines. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/container.h"
#include "common/thread/lock_guard.h"
#include "storaged/raft/raft_node_internal.h"

constexpr int COMPLAINT_PERIOD_MS = 60000;

/* A state machine that repairs itself is polled this often per restart_ms. */
constexpr unsigned REPAIR_POLLS = 5;

/* ------------------------------------------------------------------- loading
 */

static int load_locked(struct raft_node *node,
                       uint32_t group,
                       const struct raft_saved *first,
                       struct raft_saved *ret_saved,
                       struct errmsg *msg)
{
    struct raft_log *log = node->log;
    int rc;

    if (log == nullptr || raft_log_has_failed(log)) {
        errmsg_set(msg,
                   "the Raft log is out of service after an earlier error");
        return -EIO;
    }
    rc = raft_log_load_outline(log, group, ret_saved, msg);
    if (rc != -ENOENT || first == nullptr) {
        return rc;
    }
    rc = raft_log_begin(log);
    if (rc == 0) {
        rc = raft_log_add(log, group, first);
    }
    if (rc == 0) {
        rc = raft_log_commit(log);
    }
    return rc != 0 ? rc : raft_log_load_outline(log, group, ret_saved, msg);
}

/* Load the group's saved state. If the log has none, store `first`, unless that
 * is NULL. */
static int load(struct raft_node *node,
                uint32_t group,
                const struct raft_saved *first,
                struct raft_saved *ret_saved,
                struct errmsg *msg)
{
    int rc;

    (void)pthread_mutex_lock(&node->log_lock);
    rc = load_locked(node, group, first, ret_saved, msg);
    if (node->log != nullptr && raft_log_has_failed(node->log)) {
        node_notify_log_failed(node);
    }
    (void)pthread_mutex_unlock(&node->log_lock);
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "cannot load group %" PRIu32 " from the Raft log: %s",
                   group, err_text(rc));
    }
    return rc;
}

/* Read the data of the entries that the state machine has yet to apply. The
 * others, up to gigabytes, are read when a follower needs them. */
static int load_unapplied(const struct node_replica *replica,
                          struct raft_saved *saved,
                          struct errmsg *msg)
{
    struct raft_node *node = replica->node;
    int rc = 0;

    (void)pthread_mutex_lock(&node->log_lock);
    for (size_t i = 0; i < saved->n_entries && rc == 0; i++) {
        struct log_entry *entry = &saved->entries[i];

        if (entry->data == nullptr && entry->index > replica->applied) {
            rc = node->log != nullptr ? raft_log_read(node->log, replica->group,
                                                      entry, &entry->data)
                                      : -EIO;
        }
    }
    (void)pthread_mutex_unlock(&node->log_lock);
    if (rc != 0) {
        errmsg_set(msg, "cannot load group %" PRIu32 " from the Raft log: %s",
                   replica->group, err_text(rc));
    }
    return rc;
}

/* Load and start the state machine. */
static int prepare(struct node_replica *replica,
                   const struct raft_saved *first,
                   struct errmsg *msg)
{
    struct raft_saved saved;
    int rc;

    msg->text[0] = '\0';
    rc = load(replica->node, replica->group, first, &saved, msg);
    if (rc != 0) {
        return rc;
    }
    if (replica->machine->expect != nullptr) {
        replica->machine->expect(replica->context, saved.snapshot.index);
    }
    rc = replica->machine->start(replica->context, &replica->applied, msg);
    if (rc == 0) {
        rc = load_unapplied(replica, &saved, msg);
    }
    if (rc != 0) {
        raft_saved_close(&saved);
        if (msg->text[0] == '\0') {
            errmsg_set(
                msg, "the state machine of group %" PRIu32 " cannot start: %s",
                replica->group, err_text(rc));
        }
        return rc;
    }
    replica->saved = saved;
    return 0;
}

/* -------------------------------------------------------------------- adding
 */

static int insert(struct raft_node *node, struct node_replica *replica)
{
    size_t i;
    int rc;

    LOCK_GUARD(&node->table_lock);
    rc = ARRAY_RESERVE(&node->replicas, &node->replicas_capacity,
                       node->n_replicas + 1);
    if (rc == 0) {
        for (i = node->n_replicas;
             i > 0 && node->replicas[i - 1]->group > replica->group; i--) {
            node->replicas[i] = node->replicas[i - 1];
        }
        node->replicas[i] = replica;
        node->n_replicas++;
    }
    return rc;
}

static void erase(struct node_replica *replica)
{
    struct raft_node *node = replica->node;
    size_t i = 0;

    (void)pthread_mutex_lock(&node->table_lock);
    while (node->replicas[i] != replica) {
        i++;
    }
    node->n_replicas--;
    memmove(&node->replicas[i], &node->replicas[i + 1],
            (node->n_replicas - i) * sizeof(struct node_replica *));
    (void)pthread_mutex_unlock(&node->table_lock);
    replica_free(replica);
}

struct add_job {
    struct node_job job; /* must be first */
    struct node_replica *replica;
    struct errmsg *msg;
};

/* Reserve the group's slot in the replica table. */
static bool run_reserve(struct raft_node *node, struct node_job *job)
{
    const struct add_job *add = (const struct add_job *)job;

    job->rc = node_find(node, job->group) != nullptr
                  ? -EEXIST
                  : insert(node, add->replica);
    return true;
}

static bool run_begin(struct raft_node *node, struct node_job *job)
{
    const struct add_job *add = (const struct add_job *)job;

    if (node->log_failed) {
        job->rc = -EIO;
        errmsg_set(add->msg, NODE_LOG_HAS_FAILED);
        return true;
    }
    job->rc = replica_begin(add->replica, &add->replica->saved,
                            add->replica->applied, add->msg);
    raft_saved_close(&add->replica->saved);
    return true;
}

static void wait_for_repair(struct node_replica *replica, const char *why)
{
    const struct raft_node *node = replica->node;

    replica_wait(replica, why);
    replica->due_ms = node->now_ms + node->config.restart_ms / REPAIR_POLLS;
    node_note_due(replica);
}

static bool run_wait(struct raft_node *, struct node_job *job)
{
    const struct add_job *add = (const struct add_job *)job;

    job->rc = 0;
    wait_for_repair(add->replica, add->msg->text);
    add->msg->text[0] = '\0';
    return true;
}

static bool run_erase(struct raft_node *, struct node_job *job)
{
    const struct add_job *add = (const struct add_job *)job;

    job->rc = 0;
    erase(add->replica);
    return true;
}

static int add(struct node_replica *replica,
               const struct raft_saved *first,
               struct errmsg *msg)
{
    struct raft_node *node = replica->node;
    struct add_job add = { .job = { .run = run_reserve,
                                    .group = replica->group },
                           .replica = replica,
                           .msg = msg };
    int rc = node_run_job(node, &add.job);

    if (rc != 0) {
        errmsg_set(msg, "cannot add a replica of group %" PRIu32 ": %s",
                   replica->group, err_text(rc));
        replica_free(replica);
        return rc;
    }
    rc = prepare(replica, first, msg);
    if (rc == 0 || rc == -EUCLEAN) {
        add.job.run = rc == 0 ? run_begin : run_wait;
        rc = node_run_job(node, &add.job);
    }
    if (rc != 0) {
        add.job.run = run_erase;
        (void)node_run_job(node, &add.job); /* or raft_node_free() will */
    }
    return rc;
}

static bool run_restarted(struct raft_node *node, struct node_job *job);

int raft_node_add(struct raft_node *node,
                  uint32_t group,
                  const struct raft_saved *first,
                  const struct raft_machine *machine,
                  void *context,
                  struct errmsg *msg)
{
    struct node_replica *replica = calloc(1, sizeof *replica);
    struct errmsg unheard;

    if (msg == nullptr) {
        msg = &unheard;
    }
    if (replica == nullptr) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    replica->node = node;
    replica->group = group;
    replica->machine = machine;
    replica->context = context;
    replica->restarted.run = run_restarted;
    return add(replica, first, msg);
}

/* ---------------------------------------------------------------- removing */

struct remove_job {
    struct node_job job; /* must be first */
    bool forget;
};

/* The restart thread must not own the replica. The job waits for a log item
 * that follows all pending writes of the replica. */
static bool take_out(struct node_replica *replica, struct node_job *job)
{
    struct raft_node *node = replica->node;
    bool forget = ((const struct remove_job *)job)->forget;

    erase(replica);
    if (node->log_failed) {
        job->rc = forget ? -EIO : 0;
        return true;
    }
    job->rc =
        writer_add_job(node, forget ? LOG_ITEM_FORGET : LOG_ITEM_NOTHING, job);
    return job->rc != 0;
}

static bool run_remove(struct raft_node *node, struct node_job *job)
{
    struct node_replica *replica = node_find(node, job->group);

    if (replica == nullptr || replica->state == REPLICA_STARTING ||
        replica->leaving != nullptr) {
        job->rc = -ENOENT;
        return true;
    }
    if (replica->state == REPLICA_RESTARTING) {
        replica->leaving = job;
        return false;
    }
    return take_out(replica, job);
}

int raft_node_remove(struct raft_node *node, uint32_t group, bool forget)
{
    struct remove_job remove = { .job = { .run = run_remove, .group = group },
                                 .forget = forget };
    bool is_new;

    (void)pthread_mutex_lock(&node->inbox.lock);
    is_new = node->inbox.state == NODE_NEW;
    (void)pthread_mutex_unlock(&node->inbox.lock);
    return is_new ? -ECANCELED : node_run_job(node, &remove.job);
}

/* -------------------------------------------------------------- restarting */

/* The restart thread has finished with the replica. */
static bool run_restarted(struct raft_node *node, struct node_job *job)
{
    struct node_replica *replica =
        CONTAINER_OF(job, struct node_replica, restarted);
    bool is_started = job->rc == 0;

    if (replica->leaving != nullptr) {
        struct node_job *leaving = replica->leaving;

        if (take_out(replica, leaving)) {
            node_job_done(node, leaving, leaving->rc);
        }
        return false;
    }
    if (is_started && node->log_failed) {
        errmsg_set(&replica->why, NODE_LOG_HAS_FAILED);
        job->rc = -EIO;
    } else if (is_started) {
        job->rc = replica_begin(replica, &replica->saved, replica->applied,
                                &replica->why);
    }
    raft_saved_close(&replica->saved);
    if (job->rc == 0) {
        log_info("Raft replica restarted group=%" PRIu32, replica->group);
    } else if (is_started) {
        replica_fail(replica, replica->why.text);
    } else if (job->rc == -EUCLEAN) {
        wait_for_repair(replica, replica->why.text);
    } else {
        replica_wait(replica, replica->why.text);
    }
    return false;
}

void restarter_restart(struct node_replica *replica)
{
    struct log_restarter *restarter = &replica->node->restarter;

    replica->state = REPLICA_RESTARTING;
    (void)pthread_mutex_lock(&restarter->lock);
    STAILQ_INSERT_TAIL(&restarter->replicas, replica, restart_link);
    (void)pthread_mutex_unlock(&restarter->lock);
    worker_wake(&restarter->worker);
}

static bool run_reopened(struct raft_node *node, struct node_job *job)
{
    if (job->rc != 0) {
        node->log_due_ms = node->now_ms + node->config.restart_ms;
        if (node->log_due_ms < node->next_due_ms) {
            node->next_due_ms = node->log_due_ms;
        }
        return false;
    }
    log_info("Raft log reopened file=%s", node->path);
    node->log_failed = false;
    for (size_t i = 0; i < node->n_replicas; i++) {
        if (node->replicas[i]->state == REPLICA_FAILED) {
            node->replicas[i]->due_ms = node->now_ms;
            node_note_due(node->replicas[i]);
        }
    }
    return false;
}

void restarter_open_log(struct raft_node *node)
{
    node->reopened.run = run_reopened;
    (void)pthread_mutex_lock(&node->restarter.lock);
    node->restarter.wants_log = true;
    (void)pthread_mutex_unlock(&node->restarter.lock);
    worker_wake(&node->restarter.worker);
}

static int open_again(struct raft_node *node)
{
    struct errmsg msg = { "" };
    uint64_t n_dropped;
    int rc;

    (void)pthread_mutex_lock(&node->log_lock);
    raft_log_close(node->log);
    node->log = nullptr;
    rc = raft_log_open(node->path, node->config.cluster, &node->log, &msg);
    (void)pthread_mutex_unlock(&node->log_lock);
    if (rc != 0 && log_limit_allow(&node->reopen_log_limit, COMPLAINT_PERIOD_MS,
                                   &n_dropped)) {
        log_error("cannot reopen the Raft log error=\"%s\"", msg.text);
    }
    return rc;
}

/* worker_step: reopen the log or, after that, prepare one replica. */
static int64_t restart_next(void *context)
{
    struct raft_node *node = context;
    struct log_restarter *restarter = &node->restarter;
    struct node_replica *replica;
    bool wants_log;

    (void)pthread_mutex_lock(&restarter->lock);
    wants_log = restarter->wants_log;
    restarter->wants_log = false;
    replica = wants_log ? nullptr : STAILQ_FIRST(&restarter->replicas);
    if (replica != nullptr) {
        STAILQ_REMOVE_HEAD(&restarter->replicas, restart_link);
    }
    (void)pthread_mutex_unlock(&restarter->lock);
    if (wants_log) {
        node->reopened.rc = open_again(node);
        node_post_job(node, &node->reopened);
    } else if (replica != nullptr) {
        replica->restarted.rc = prepare(replica, nullptr, &replica->why);
        node_post_job(node, &replica->restarted);
    }
    return wants_log || replica != nullptr ? 0 : WORKER_NO_TIMER;
}

int restarter_start(struct raft_node *node)
{
    return worker_start_shared(&node->restarter.worker, "raft_restart",
                               restart_next, node, 0);
}

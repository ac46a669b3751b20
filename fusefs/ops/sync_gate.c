/* One thread starts the child process and gives it its commands.
 *
 *     UNUSED --start--> DOWN --> STARTING --> OPEN <--visit-- ARMED
 *                        ^                     | -----arm-----> |
 *                        +------ a failure ----+----------------+
 *
 * The end of the last visible mount counts as a failure. */
#include "fusefs/ops/sync_gate.h"

#include <assert.h>
#include <errno.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"
#include "fusefs/ops/companion.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/sync_gate_call.h"
#include "fusefs/ops/sync_gate_node.h"

#include "client/ledger/ledger_journal.h"

/* How long a call waits for the gate, and the thread for a step of the child.
 */
constexpr int WAIT_MS = 2000;
constexpr int STEP_MS = 5000;

/* An armed gate makes sync(2) wait for a stopped client, so it is disarmed once
 * a whole period has had no change. */
constexpr int IDLE_MS = 1000;

/* The test passes if syncfs(2) outlasts a visit of this length. */
constexpr int TEST_MS = 10;

constexpr int RETRY_MS_MIN = 100;
constexpr int RETRY_MS_MAX = 300000;
constexpr int REAP_MS = 1000;

constexpr int64_t NO_DEADLINE = INT64_MAX;

enum state {
    UNUSED,
    DOWN,
    STARTING,
    OPEN,
    ARMED
};

/* Only the thread uses this. */
struct child {
    pid_t pid TRANSIENT; /* 0: it has been reaped */
    int64_t retry_ms HINT;
    int64_t pause_ms HINT;
    int logged_rc HINT;
};

struct sync_gate {
    struct ops_context *ops REBUILT; /* borrowed */
    struct sync_gate_config config REBUILT;
    struct gate_nodes nodes REBUILT;
    struct child child REBUILT;
    pthread_t thread;
    int wake_fd REBUILT;      /* owned; -1 until the thread starts */
    pthread_mutex_t stopping; /* held by sync_gate_stop(), before `lock` */
    pthread_mutex_t lock;     /* guards all below */
    pthread_cond_t changed;
    bool has_thread REBUILT;
    int socket REBUILT; /* owned: to the child; or -1. The thread sets it. */
    enum state state REBUILT;
    bool is_wanted TRANSIENT; /* the thread is to arm the gate */
    bool is_late HINT;        /* a call has waited for that in vain */
    bool is_kept REBUILT;     /* for S3 alone, so the thread has no timer */
    bool is_suspended REBUILT;
    bool is_lost TRANSIENT;    /* while DOWN: the last child had worked */
    bool is_read_only REBUILT; /* that is why it is DOWN */
    bool is_detached REBUILT;  /* the child has found no visible mount */
    bool has_held TRANSIENT;   /* the visit of the test is over */
    uint64_t n_changes HINT;
    uint64_t n_visits REBUILT;
    unsigned n_busy TRANSIENT;   /* visits and armings in progress */
    uint64_t flushing TRANSIENT; /* the node of sync_gate_flush(); or 0 */
    int flush_rc TRANSIENT;      /* -EINPROGRESS until it has a result */
};

static thread_local enum gate_request last_request;

static bool may_be_mapped(const struct sync_gate *gate)
{
    return fs_cache_may_be_mapped(gate->ops->client, 0);
}

static bool works_locked(const struct sync_gate *gate)
{
    return gate->state >= STARTING && !gate->is_suspended;
}

static void announce_locked(struct sync_gate *gate)
{
    saver_set_eager(&gate->ops->saver, !works_locked(gate) || gate->is_late);
    (void)pthread_cond_broadcast(&gate->changed);
}

static void set_state(struct sync_gate *gate, enum state state)
{
    LOCK_GUARD(&gate->lock);
    if (gate->state != UNUSED) {
        gate->state = state;
        announce_locked(gate);
    }
}

static void want_locked(struct sync_gate *gate)
{
    if (!gate->is_wanted) {
        gate->is_wanted = true;
        (void)eventfd_write(gate->wake_fd, 1);
    }
}

static void command(const struct sync_gate *gate,
                    enum gate_verb verb,
                    uint64_t value)
{
    const struct gate_message message = { verb, 0, value, gate->config.device };

    /* The thread notices a child that has ended. */
    (void)send(gate->socket, &message, sizeof message,
               MSG_NOSIGNAL | MSG_DONTWAIT);
}

/* --------------------------------------------------------------- the thread */

static bool is_unused(struct sync_gate *gate)
{
    LOCK_GUARD(&gate->lock);
    return gate->state == UNUSED;
}

static void note_flushed(struct sync_gate *gate,
                         const struct gate_message *message)
{
    LOCK_GUARD(&gate->lock);
    if (gate->flushing == message->value) {
        gate->flush_rc = message->rc;
        (void)pthread_cond_broadcast(&gate->changed);
    }
}

/* Wait for one event. Returns the result of a GATE_DONE.
 * Errors: -EINPROGRESS it was another; -ETIME there was none; -ECHILD the child
 * has ended; -ENOENT it has found no mount; -ECANCELED the gate has ended */
static int await_event(struct sync_gate *gate, int64_t deadline_ms)
{
    struct pollfd fds[] = { { .fd = gate->wake_fd, .events = POLLIN },
                            { .fd = gate->socket, .events = POLLIN } };
    struct gate_message message = { .verb = GATE_BEGIN };
    int64_t left_ms = MAX(deadline_ms - clock_mono_ms(), 0);
    eventfd_t unused;

    if (is_unused(gate)) {
        return -ECANCELED;
    }
    if (poll(fds, 2, deadline_ms != NO_DEADLINE ? (int)left_ms : -1) == 0) {
        return -ETIME;
    }
    (void)eventfd_read(gate->wake_fd, &unused);
    if (fds[1].revents != 0 &&
        recv(gate->socket, &message, sizeof message, 0) != sizeof message) {
        return -ECHILD;
    }
    if (message.verb == GATE_SHRUNK) {
        gate_nodes_release(&gate->nodes);
    } else if (message.verb == GATE_FLUSHED) {
        note_flushed(gate, &message);
    } else if (message.verb == GATE_UNMOUNTED) {
        LOCK_GUARD(&gate->lock);
        gate->is_detached = true;
        return -ENOENT;
    }
    return message.verb == GATE_DONE ? message.rc : -EINPROGRESS;
}

static int call(struct sync_gate *gate, enum gate_verb verb, uint64_t value)
{
    int64_t deadline_ms = clock_mono_ms() + STEP_MS;
    int rc;

    command(gate, verb, value);
    do {
        rc = await_event(gate, deadline_ms);
    } while (rc == -EINPROGRESS);
    return rc;
}

static int mark_dirty(struct sync_gate *gate)
{
    int rc;

    gate_nodes_expect_arming(&gate->nodes, gate->socket);
    rc = call(gate, GATE_ARM, 0);
    gate_nodes_release(&gate->nodes);
    return rc;
}

/* A visit meanwhile may have cleaned the inode again. */
static int arm(struct sync_gate *gate, uint64_t n_visits)
{
    int rc = mark_dirty(gate);

    LOCK_GUARD(&gate->lock);
    gate->n_busy--;
    (void)pthread_cond_broadcast(&gate->changed);
    if (rc == 0 && gate->state == OPEN && gate->n_visits == n_visits) {
        gate->state = ARMED;
        gate->is_wanted = gate->is_late = false;
        gate->child.pause_ms = 0;
        announce_locked(gate);
    }
    return rc;
}

static int spawn(struct sync_gate *gate)
{
    int pair[2];
    int rc;

    if (gate->child.pid != 0 &&
        waitpid(gate->child.pid, nullptr, WNOHANG) == 0) {
        return -EBUSY;
    }
    gate->child.pid = 0;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) {
        return -errno;
    }
    rc = companion_spawn(GATE_NAME, &pair[1], 1, &gate->child.pid);
    (void)close(pair[1]);
    LOCK_GUARD(&gate->lock);
    gate->socket = pair[0];
    gate->has_held = false;
    return rc;
}

/* Start the child, and test that syncfs(2) waits for a visit. */
static int begin_child(struct sync_gate *gate)
{
    uint64_t token;
    int rc = getrandom(&token, sizeof token, GRND_INSECURE) == sizeof token
                 ? spawn(gate)
                 : -errno;

    if (rc != 0) {
        set_state(gate, DOWN);
        return rc;
    }
    set_state(gate, STARTING);
    gate_nodes_set_token(&gate->nodes, token | 1);
    rc = call(gate, GATE_BEGIN, token | 1);
    rc = rc != 0 ? rc : mark_dirty(gate);
    rc = rc != 0 ? rc : call(gate, GATE_TEST, 0);
    (void)pthread_mutex_lock(&gate->lock);
    rc = rc == 0 && !gate->has_held ? -EOPNOTSUPP : rc;
    gate->is_detached &= rc != 0;
    (void)pthread_mutex_unlock(&gate->lock);
    set_state(gate, rc == 0 ? OPEN : DOWN);
    return rc;
}

static void set_lost(struct sync_gate *gate, bool is_lost)
{
    LOCK_GUARD(&gate->lock);
    gate->is_lost = is_lost;
}

/* A child cannot end before its last visit has a reply. */
static void end_child(struct sync_gate *gate)
{
    int64_t deadline_ms = clock_mono_ms() + REAP_MS;
    struct child *child = &gate->child;

    set_state(gate, DOWN);
    (void)pthread_mutex_lock(&gate->lock);
    if (gate->socket >= 0) {
        (void)close(gate->socket);
        gate->socket = -1;
    }
    (void)pthread_mutex_unlock(&gate->lock);
    if (child->pid != 0) {
        (void)kill(child->pid, SIGKILL);
    }
    while (child->pid != 0 && clock_mono_ms() < deadline_ms) {
        if (waitpid(child->pid, nullptr, WNOHANG) != 0) {
            child->pid = 0;
        } else {
            (void)poll(nullptr, 0, 1);
        }
    }
}

/* Disarm an idle gate. Returns when to check again. */
static int64_t check_idle(struct sync_gate *gate, uint64_t *n_seen)
{
    LOCK_GUARD(&gate->lock);
    bool is_idle = gate->n_changes == *n_seen;

    *n_seen = gate->n_changes;
    gate->is_kept = gate->state == ARMED && is_idle && may_be_mapped(gate);
    if (gate->state == ARMED && is_idle && !gate->is_kept) {
        command(gate, GATE_DISARM, 0);
    }
    return gate->state == ARMED && !is_idle ? clock_mono_ms() + IDLE_MS
                                            : NO_DEADLINE;
}

/* Returns why the child can no longer be used. */
static int serve(struct sync_gate *gate)
{
    int64_t check_ms = NO_DEADLINE;
    uint64_t n_seen = 0;
    int rc = 0;

    while (rc == 0 || rc == -EINPROGRESS) {
        (void)pthread_mutex_lock(&gate->lock);
        bool must_arm =
            gate->is_wanted && gate->state == OPEN && !gate->is_suspended;
        bool must_disarm = gate->state == ARMED && gate->is_suspended;
        bool needs_timer = gate->state == ARMED && !gate->is_kept;
        uint64_t n_visits = gate->n_visits;

        gate->n_busy += must_arm;
        (void)pthread_mutex_unlock(&gate->lock);

        if (must_disarm) {
            command(gate, GATE_DISARM, 0);
        }
        if (needs_timer && check_ms == NO_DEADLINE) {
            check_ms = clock_mono_ms() + IDLE_MS;
        }
        rc = must_arm ? arm(gate, n_visits) : await_event(gate, check_ms);
        if (rc == -ETIME && !must_arm) {
            check_ms = check_idle(gate, &n_seen);
            rc = 0;
        }
    }
    return rc;
}

static void note_failure(struct sync_gate *gate, int rc)
{
    struct child *child = &gate->child;

    child->pause_ms = backoff_next(child->pause_ms, RETRY_MS_MIN, RETRY_MS_MAX);
    child->retry_ms = rc != -EROFS ? clock_mono_ms() + child->pause_ms : 0;
    if (rc != child->logged_rc && rc != -EROFS && rc != -ENOENT &&
        !is_unused(gate)) {
        child->logged_rc = rc;
        log_info("syncfs does not wait for this mount error=\"%s\"",
                 rc == -EPERM    ? "it needs root or a user namespace"
                 : rc == -ECHILD ? GATE_NAME " has ended"
                                 : err_text(rc));
    }
}

/* A failed gate is tried again only for a change. Returns false at the end. */
static bool await_need(struct sync_gate *gate)
{
    int rc;

    do {
        (void)pthread_mutex_lock(&gate->lock);
        bool is_wanted = gate->is_wanted && !gate->is_suspended;
        (void)pthread_mutex_unlock(&gate->lock);

        rc = await_event(gate, is_wanted ? gate->child.retry_ms : NO_DEADLINE);
    } while (rc == -EINPROGRESS);
    return rc == -ETIME;
}

static void *run(void *context)
{
    struct sync_gate *gate = context;
    sigset_t all;
    int rc;

    (void)pthread_setname_np(pthread_self(), "gate");
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, nullptr);
    rc = gate->config.is_lazy ? -EROFS : begin_child(gate);
    if (gate->config.tested != nullptr) {
        gate->config.tested(gate->config.context);
    }
    for (;;) {
        bool has_worked = rc == 0;

        rc = has_worked ? serve(gate) : rc;
        set_lost(gate, has_worked && rc != -EROFS && rc != -ENOENT);
        end_child(gate);
        note_failure(gate, rc);
        (void)pthread_mutex_lock(&gate->lock);
        gate->is_read_only = rc == -EROFS;
        gate->is_wanted = gate->is_lost;
        (void)pthread_mutex_unlock(&gate->lock);
        if (!await_need(gate)) {
            return nullptr;
        }
        rc = begin_child(gate);
    }
}

/* --------------------------------------------------------------------- life */

int sync_gate_new(struct ops_context *ops, struct sync_gate **ret_gate)
{
    struct sync_gate *gate = calloc(1, sizeof *gate);

    if (gate == nullptr) {
        return -ENOMEM;
    }
    gate->ops = ops;
    gate->wake_fd = gate->socket = -1;
    gate_nodes_init(&gate->nodes, ops);
    (void)pthread_mutex_init(&gate->stopping, nullptr);
    (void)pthread_mutex_init(&gate->lock, nullptr);
    clock_cond_init(&gate->changed);
    *ret_gate = gate;
    return 0;
}

void sync_gate_free(struct sync_gate *gate)
{
    sync_gate_stop(gate);
    if (gate != nullptr && gate->wake_fd >= 0) {
        (void)close(gate->wake_fd);
    }
    free(gate);
}

int sync_gate_start(struct sync_gate *gate,
                    const struct sync_gate_config *config)
{
    LOCK_GUARD(&gate->lock);
    int rc;

    assert(gate->wake_fd < 0);
    gate->config = *config;
    gate->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    rc = gate->wake_fd >= 0 ? -pthread_create(&gate->thread, nullptr, run, gate)
                            : -errno;
    gate->has_thread = rc == 0;
    gate->state = rc != 0 ? UNUSED : config->is_lazy ? DOWN : STARTING;
    gate->is_wanted = config->is_needed;
    announce_locked(gate);
    return rc;
}

void sync_gate_stop(struct sync_gate *gate)
{
    bool has_thread;

    if (gate == nullptr) {
        return;
    }
    LOCK_GUARD(&gate->stopping);
    set_state(gate, UNUSED);
    (void)pthread_mutex_lock(&gate->lock);
    has_thread = gate->has_thread;
    gate->has_thread = false;
    (void)pthread_mutex_unlock(&gate->lock);
    if (has_thread) {
        (void)eventfd_write(gate->wake_fd, 1);
        (void)pthread_join(gate->thread, nullptr);
    }
}

void sync_gate_suspend(struct sync_gate *gate, bool is_suspended)
{
    int64_t deadline_ms = clock_mono_ms() + WAIT_MS;

    LOCK_GUARD(&gate->lock);
    if (gate->state == UNUSED) {
        return;
    }
    gate->is_suspended = is_suspended;
    gate->is_wanted |= gate->state == ARMED;
    announce_locked(gate);
    (void)eventfd_write(gate->wake_fd, 1);
    while (is_suspended && gate->state >= STARTING &&
           (gate->state != OPEN || gate->n_busy > 0) &&
           clock_mono_ms() < deadline_ms) {
        (void)clock_cond_wait(&gate->changed, &gate->lock, deadline_ms);
    }
}

/* ----------------------------------------------------------------- requests */

/* libfuse cancels threads that are reading, which must not leave a lock held.
 */
bool sync_gate_intercept(struct sync_gate *gate, struct fuse_in_header *header)
{
    int cancel_state;

    if (gate == nullptr) {
        return false;
    }
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    last_request = gate_nodes_intercept(&gate->nodes, header);
    (void)pthread_setcancelstate(cancel_state, nullptr);
    if (sync_gate_is_visit()) {
        header->opcode = FUSE_SYNCFS;
        header->nodeid = FUSE_ROOT_ID;
        header->pid = 0; /* it must not end with a child that is killed */
    }
    return last_request == GATE_REQUEST_TAKEN;
}

bool sync_gate_is_busy(struct sync_gate *gate)
{
    return gate != nullptr && gate_nodes_are_busy(&gate->nodes);
}

static void await_armed_locked(struct sync_gate *gate)
{
    int64_t deadline_ms = clock_mono_ms() + WAIT_MS;
    uint64_t n_visits = gate->n_visits;

    while (works_locked(gate) && !gate->is_late && gate->state != ARMED &&
           (gate->n_visits == n_visits || gate->state == STARTING)) { /* S1 */
        if (clock_mono_ms() >= deadline_ms) {
            gate->is_late = true;
            announce_locked(gate);
        }
        (void)clock_cond_wait(&gate->changed, &gate->lock, deadline_ms);
    }
}

/* Returns whether the change must be saved, because the gate is about to work
 * again. A starting child needs the lock of the mount's top directory. */
static bool note_change(struct sync_gate *gate, bool is_write, bool may_wait)
{
    LOCK_GUARD(&gate->lock);
    gate->n_changes++;
    if (gate->state == DOWN && gate->is_read_only) { /* it no longer is */
        gate->is_read_only = false;
        gate->state = STARTING;
    }
    if (gate->state != ARMED && gate->state != UNUSED) {
        want_locked(gate);
        if (may_wait && (is_write || gate->state != STARTING)) {
            await_armed_locked(gate);
        }
    }
    return may_wait && !gate->is_suspended &&
           (gate->state == STARTING || (gate->state == DOWN && gate->is_lost));
}

/* S1 */
static void save_now(struct ops_context *ops)
{
    uint64_t ticket;
    int rc = saver_request(&ops->saver, SAVE_DUE, &ticket);

    if (rc == 0) {
        rc = saver_await(&ops->saver, SAVE_DUE, ticket,
                         clock_mono_ms() + WAIT_MS, &(struct errmsg){ "" });
    }
    if (rc != 0 && ledger_sync_journal(ops->ledger) != 0) {
        log_debug("cannot save a change error=\"%s\"", err_text(rc));
    }
}

void sync_gate_cover(struct sync_gate *gate, bool is_write, bool may_wait)
{
    if (gate != nullptr && note_change(gate, is_write, may_wait)) {
        save_now(gate->ops);
    }
}

void sync_gate_note_release(struct sync_gate *gate)
{
    if (gate == nullptr) {
        return;
    }
    LOCK_GUARD(&gate->lock);
    if (gate->is_kept) {
        gate->is_kept = false;
        (void)eventfd_write(gate->wake_fd, 1);
    }
}

/* ------------------------------------------------------------------- visits */

bool sync_gate_is_visit(void)
{
    return last_request == GATE_REQUEST_VISIT ||
           last_request == GATE_REQUEST_OLD_VISIT;
}

bool sync_gate_begin_visit(struct sync_gate *gate)
{
    bool is_own = last_request == GATE_REQUEST_VISIT;

    LOCK_GUARD(&gate->lock);
    gate->n_busy++;
    if (is_own && gate->state == STARTING) {
        int64_t deadline_ms = clock_mono_ms() + TEST_MS;

        while (clock_mono_ms() < deadline_ms) {
            (void)clock_cond_wait(&gate->changed, &gate->lock, deadline_ms);
        }
        gate->has_held = true;
        return false;
    }
    if (is_own && gate->state >= OPEN) {
        gate->n_visits++;
        gate->state = OPEN;
        gate->is_kept = false;
        (void)pthread_cond_broadcast(&gate->changed);
    }
    if (gate->state == OPEN && may_be_mapped(gate)) { /* S3 */
        want_locked(gate);
        await_armed_locked(gate);
    }
    return gate->state != UNUSED && !gate->is_detached;
}

void sync_gate_end_visit(struct sync_gate *gate)
{
    LOCK_GUARD(&gate->lock);
    assert(gate->n_busy > 0);
    gate->n_busy--;
    (void)pthread_cond_broadcast(&gate->changed);
}

bool sync_gate_is_closing(struct sync_gate *gate)
{
    LOCK_GUARD(&gate->lock);
    return gate->state == UNUSED || gate->is_suspended || gate->is_detached;
}

static bool can_flush_locked(const struct sync_gate *gate)
{
    return works_locked(gate) && gate->state != STARTING && !gate->is_late;
}

int sync_gate_flush(struct sync_gate *gate, uint64_t node)
{
    LOCK_GUARD(&gate->lock);
    while (can_flush_locked(gate) && gate->flushing != 0) {
        (void)pthread_cond_wait(&gate->changed, &gate->lock);
    }
    if (!can_flush_locked(gate)) {
        return -ECANCELED;
    }
    gate->flushing = node;
    gate->flush_rc = -EINPROGRESS;
    gate_nodes_offer(&gate->nodes, node);
    command(gate, GATE_FLUSH, node);
    while (can_flush_locked(gate) && gate->flush_rc == -EINPROGRESS) {
        (void)pthread_cond_wait(&gate->changed, &gate->lock);
    }
    gate->flushing = 0;
    (void)pthread_cond_broadcast(&gate->changed);
    return gate->flush_rc != -EINPROGRESS ? gate->flush_rc : -ECANCELED;
}

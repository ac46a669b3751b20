#include "tests/sim/cluster/feed/listeners.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/feed/causes.h"
#include "tests/sim/cluster/mount/syscall.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/workload/contact.h"
#include "tests/sim/cluster/workload/work.h"

#define CURSOR_FILE "/cursor"
constexpr int64_t POLL_NS = 20 * MILLISECOND;

/* To start or catch up without faults. */
constexpr int64_t LIMIT_NS = 60 * SECOND;

constexpr int64_t PROBE_NS = 11 * SECOND; /* two heartbeats of an idle mount */
constexpr int EXIT_UNREACHABLE = 2;

struct listener {
    const char *name;
    const char *root;
    struct machine *machine; /* borrowed */
    struct process *process; /* borrowed: the latest */
    size_t n_read;           /* bytes of its output */
    bool is_ready;           /* it has printed that */
    bool is_held;            /* it is not started again */
    unsigned n_gaps;
    struct notices notices; /* not yet verified, with the cursors */
    struct replay *replay;  /* owned */
};

/* Only the last has faults of its own. */
static struct listener listeners[] = {
    { .name = "listener1", .root = "" },
    { .name = "listener2", .root = WORK_DIRECTORY },
};
static struct listener *const victim = &listeners[1];
static unsigned n_listeners;
static int64_t ready_ns;
static bool is_stopped;
static bool expects_gap;

/* ------------------------------------------------------------------ output */

/* The end of a session takes with it the closes that it has held back. */
static bool may_have_lost_close(void)
{
    bool may_have =
        events_between(EVENT_MOUNT_DOWN | EVENT_EVICTION, nullptr, 0, now_ns());

    for (unsigned i = 0; i < mounts_count(); i++) {
        may_have = may_have || contact_may_have_expired(mounts_get(i), 0);
    }
    return may_have;
}

static void take(struct listener *listener, struct notice *notice)
{
    const struct notice *old;

    trace(TRACE_STEPS, "%s: %s", listener->name, notice->line);
    if (notice->kind == NOTICE_GAP && !expects_gap && !may_have_lost_close()) {
        sim_fail("unexplained gap", "%s", listener->name);
    }
    TAILQ_FOREACH (old, &listener->notices, link) {
        if (notice->kind < NOTICE_GAP && old->kind == notice->kind &&
            old->ino == notice->ino && old->at.parent == notice->at.parent &&
            strcmp(old->change, notice->change) == 0 &&
            strcmp(old->at.name, notice->at.name) == 0) {
            sim_fail("repeated event", "%s: %s", listener->name, notice->line);
        }
    }
    listener->n_gaps += notice->kind == NOTICE_GAP && expects_gap;
    listener->is_ready |= notice->kind == NOTICE_READY;
    TAILQ_INSERT_TAIL(&listener->notices, notice, link);
}

/* The command flushes each line, so its output can be read while it runs. */
static void read_output(struct listener *listener)
{
    const char *output = listener->process->output;
    const char *end;

    while (output != nullptr &&
           (end = strchr(output + listener->n_read, '\n')) != nullptr) {
        const char *line = output + listener->n_read;

        take(listener,
             notice_parse(listener->root,
                          sim_format("%.*s", (int)(end - line), line)));
        listener->n_read = (size_t)(end + 1 - output);
    }
}

/* Forget the notices after the stored cursor, which must all come again. */
static void rewind_to_cursor(struct listener *listener)
{
    char *cursor = files_read(listener->machine, CURSOR_FILE, nullptr);
    struct notice *last;

    if (cursor == nullptr) {
        sim_fail("lost cursor", "%s has no file", listener->name);
    }
    cursor[strcspn(cursor, "\n")] = '\0';
    while ((last = TAILQ_LAST(&listener->notices, notices)) != nullptr &&
           (last->kind != NOTICE_CURSOR || strcmp(last->cursor, cursor) != 0)) {
        TAILQ_REMOVE(&listener->notices, last, link);
    }
    if (last == nullptr) {
        sim_fail("lost cursor", "%s has not printed '%s'", listener->name,
                 cursor);
    }
    free(cursor);
}

/* --------------------------------------------------------------- processes */

/* `option` may be NULL. */
static void start(struct listener *listener, const char *option)
{
    const char *root = listener->root[0] != '\0' ? listener->root : "/";
    const char *const argv[] = { "gabion",
                                 "watch",
                                 root,
                                 "--json",
                                 "--cursor",
                                 CURSOR_FILE,
                                 "--print-cursors",
                                 "--cluster",
                                 sim_cluster.seeds,
                                 option,
                                 nullptr };

    if (listener->process != nullptr && listener->process->status != 0) {
        read_output(listener);
        rewind_to_cursor(listener);
    }
    trace(TRACE_STEPS, "%s starts", listener->name);
    listener->process =
        process_run(listener->machine, listener->name, "ctl_main", argv);
    listener->n_read = 0;
    listener->is_ready = false;
}

[[noreturn]] static void fail(const struct listener *listener)
{
    const struct process *process = listener->process;

    sim_fail(process->is_alive ? "gabion watch hangs" : "gabion watch fails",
             "%s: status %d: %s", listener->name, process->status,
             process->last_error);
}

/* Once the command is ready, no outage may end it. */
static void supervise(void *context)
{
    struct listener *listener = context;

    for (; !is_stopped; thread_sleep(POLL_NS)) {
        const struct process *process = listener->process;

        read_output(listener);
        if (process->is_alive || listener->is_held) {
            continue;
        }
        if (process->status != PROCESS_KILLED &&
            (process->status != EXIT_UNREACHABLE || listener->is_ready)) {
            fail(listener);
        }
        thread_sleep(10 * POLL_NS);
        if (!is_stopped && !listener->is_held) {
            start(listener, nullptr);
        }
    }
}

static void run_once(struct listener *listener)
{
    start(listener, "--once");
    if (!process_wait(listener->process, now_ns() + LIMIT_NS) ||
        listener->process->status != 0) {
        read_output(listener);
        fail(listener);
    }
    read_output(listener);
}

static void sync_mount(struct mount *mount)
{
    struct program *program = program_new(mount, 0);
    int rc = sys_syncfs(program);

    if (rc != 0) {
        sim_fail("unexplained error", "%s: syncfs: %s", mount->name,
                 strerrorname_np(-rc));
    }
    program_free(program);
}

void listeners_prepare(void)
{
    if (!choose_flag("feed.listeners", 30)) {
        return;
    }
    n_listeners = sizeof listeners / sizeof *listeners;
    sync_mount(mounts_get(0));
    for (unsigned i = 0; i < n_listeners; i++) {
        struct listener *listener = &listeners[i];

        TAILQ_INIT(&listener->notices);
        listener->machine = machine_new(listener->name);
        listener->replay = replay_new(mounts_get(0), listener->root);
        run_once(listener);
        start(listener, nullptr);
        (void)thread_start(nullptr, listener->name, supervise, listener);
    }
    ready_ns = now_ns();
}

/* ------------------------------------------------------------------ faults */

static bool kill_victim(struct rng *rng)
{
    struct process *process = victim->process;

    if (!fault_catch(process, rng)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: %s is killed", victim->name);
    victim->is_held = true;
    process_kill(process);
    action_sleep(fault_length_ns(rng));
    victim->is_held = false;
    return true;
}

static bool cut_power(struct rng *rng)
{
    bool is_done;

    victim->is_held = true;
    is_done = fault_cut_power(victim->process, 0, rng);
    victim->is_held = false;
    return is_done;
}

static bool pause_victim(struct rng *rng)
{
    return fault_pause(victim->process, EVENT_LISTENER, rng);
}

/* The shards that the host leads then lag behind the others. */
static bool cut_link(struct rng *rng)
{
    struct link_fault fault = { .from = cluster_pick(rng)->machine,
                                .to = victim->machine,
                                .loss_percent = 100 };

    trace(TRACE_STEPS, "fault: cut %s -> %s", fault.from->name, victim->name);
    network_add_fault(&fault);
    fault_last(EVENT_LISTENER, victim->machine, rng);
    network_remove_fault(&fault);
    return true;
}

void listeners_disturb(void)
{
    static const struct action faults[] = {
        { "fault.listener_kill", 90, 100, kill_victim },
        { "fault.listener_power", 70, 50, cut_power },
        { "fault.listener_pause", 50, 50, pause_victim },
        { "fault.listener_link", 60, 100, cut_link },
        { 0 },
    };
    const struct action_lane lane = { "fault.listeners", faults, SECOND, false,
                                      nullptr };

    if (n_listeners > 0) {
        actions_start(&lane);
    }
}

/* ------------------------------------------------------------------ checks */

void listeners_stop(void)
{
    is_stopped = true;
    for (unsigned i = 0; i < n_listeners; i++) {
        process_kill(listeners[i].process);
        read_output(&listeners[i]);
    }
}

/* A mount with a lease holds back another's close of that file until it has
 * answered the shard. An unmount before that gives a gap, as watch.md says. */
void listeners_await_closes(void)
{
    if (n_listeners > 0) {
        thread_sleep(PROBE_NS);
    }
}

void listeners_catch_up(void)
{
    for (unsigned i = 0; i < n_listeners; i++) {
        run_once(&listeners[i]);
    }
}

void listeners_expect_gap(void)
{
    expects_gap = true;
    listeners_catch_up();
    expects_gap = false;
    for (unsigned i = 0; i < n_listeners; i++) {
        if (listeners[i].n_gaps == 0) {
            sim_fail("no gap after a restore", "%s", listeners[i].name);
        }
    }
}

void listeners_verify(struct mount *mount)
{
    for (unsigned i = 0; i < n_listeners; i++) {
        struct listener *listener = &listeners[i];
        struct replay *scanned = replay_new(mount, listener->root);

        trace(TRACE_STEPS, "checking the events of %s", listener->name);
        replay_check(listener->replay, &listener->notices, scanned);
        causes_check(&listener->notices, ready_ns, scanned);
        listener->replay = scanned;
        TAILQ_INIT(&listener->notices);
    }
}

void listeners_verify_removal(struct mount *mount)
{
    for (unsigned i = 0; i < n_listeners; i++) {
        struct listener *listener = &listeners[i];

        sync_mount(mount);
        run_once(listener);
        replay_check(listener->replay, &listener->notices,
                     replay_new(mount, listener->root));
    }
}

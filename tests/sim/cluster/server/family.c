#include "tests/sim/cluster/server/family.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>

#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned WORDS_MAX = 8;

/* It lasts until the run ends. */
struct member {
    pid_t pid;
    struct process *process; /* borrowed: the latest one under this pid */
    const char *entry;       /* borrowed */
    void *context;           /* borrowed */
    char *argv[WORDS_MAX];   /* owned: of gabion-storaged, once it executes */
    bool is_tool;            /* the server waits for it, and does not reap it */
    int signo;               /* the last one that it was sent, or 0 */
    bool has_ended;
    int output; /* the server's descriptor, or -1 */
    char *log;  /* owned: what the server has not read yet */
    size_t log_size;
    LIST_ENTRY(member) link;
};

static LIST_HEAD(, member) members; /* until they are reaped */
static bool is_terminated;          /* SIGTERM is pending for the server */
static struct wait_queue events;    /* the server polls */
static struct wait_queue forking;   /* the server waits for a new child */
static struct wait_queue starts;
static struct process *last_started;

/* ----------------------------------------------------------------- children */

static struct member *member_of(const struct process *process)
{
    struct member *member = LIST_FIRST(&members);

    while (member->process != process) {
        member = LIST_NEXT(member, link);
    }
    return member;
}

static struct member *add_member(struct process *process)
{
    struct member *member = sim_alloc(sizeof *member);

    member->pid = process->pid;
    member->process = process;
    member->output = -1;
    LIST_INSERT_HEAD(&members, member, link);
    return member;
}

/* process.relay */
static void append_log(struct process *process, const char *text, size_t size)
{
    struct member *member = member_of(process);
    char *log = realloc(member->log, member->log_size + size);

    assert(log != nullptr);
    member->log = log;
    memcpy(member->log + member->log_size, text, size);
    member->log_size += size;
    thread_wake_all(&events);
}

static void announce(struct process *process)
{
    last_started = process;
    thread_wake_all(&starts);
}

static void execute(struct member *member)
{
    const struct process *old = member->process;

    if (old->entry != nullptr) {
        member->process = process_repeat(old);
    } else {
        char *name = sim_format(
            "node%lu", strtoul(strrchr(member->argv[1], '-') + 1, nullptr, 10));

        member->process = process_run(old->machine, name, "storaged_main",
                                      (const char *const *)member->argv);
        free(name);
        for (char *const *text = old->environment; *text != nullptr; text++) {
            process_set_variable(member->process, *text);
        }
    }
    member->process->relay = append_log;
    member->process->umask = old->umask;
    if (member->signo == SIGTERM) {
        process_terminate(member->process);
    }
    announce(member->process);
}

static void follow(void *context)
{
    struct member *member = context;

    while (process_wait(member->process, NEVER) &&
           member->process->status == PROCESS_EXECUTES &&
           member->signo != SIGKILL && member->process->machine->is_on) {
        execute(member);
    }
    member->has_ended = true;
    thread_wake_all(&events);
}

static void run_child(void *context)
{
    const struct member *member = context;
    void *symbol = process_symbol(member->process, member->entry);
    void (*entry)(void *context);

    memcpy(&entry, &symbol, sizeof entry);
    thread_wake_all(&forking);
    entry(member->context);
}

pid_t family_fork(const char *entry, void *context, int output)
{
    const struct process *server = process_self();
    struct member *member = add_member(process_new(server->machine, "child"));

    /* The descriptor of an abandoned child is used again. */
    for (struct member *m = LIST_NEXT(member, link); m != nullptr;
         m = LIST_NEXT(m, link)) {
        m->output = m->output == output ? -1 : m->output;
    }
    member->entry = entry;
    member->context = context;
    member->output = output;
    member->process->umask = server->umask;
    (void)thread_start(member->process, "main", run_child, member);
    (void)thread_start(nullptr, "child", follow, member);
    (void)thread_wait(&forking, NEVER);
    return member->pid;
}

void family_exec(char *const *argv)
{
    struct member *member = member_of(process_self());

    for (size_t i = 0; argv[i] != nullptr; i++) {
        assert(i + 1 < WORDS_MAX);
        member->argv[i] = sim_format("%s", argv[i]);
    }
    process_exit(PROCESS_EXECUTES);
}

const struct process *family_run_tool(const char *const *argv)
{
    struct member *member = add_member(
        process_run(process_self()->machine, "tool", "storaged_main", argv));

    trace(TRACE_STEPS, "the server runs %s %s", argv[2], argv[3]);
    report_count("server.%s", argv[2]);
    if (strcmp(argv[2], "retire-metadata") == 0) {
        files_expect_lost_log(process_self()->machine);
    }
    member->is_tool = true;
    member->process->umask = process_self()->umask;
    announce(member->process);
    (void)process_wait(member->process, NEVER);
    LIST_REMOVE(member, link);
    return member->process;
}

/* ------------------------------------------------------- the server's events
 */

void family_watch_signals(void)
{
    struct member *member;

    LIST_FOREACH (member, &members, link) {
        assert(!member->process->is_alive);
        member->signo = SIGKILL;
    }
    LIST_INIT(&members);
    is_terminated = false;
}

int family_next_signal(void)
{
    bool was_terminated = is_terminated;

    is_terminated = false;
    return was_terminated ? SIGTERM : 0;
}

static struct member *find_output(int output)
{
    struct member *member = LIST_FIRST(&members);

    while (member != nullptr && member->output != output) {
        member = LIST_NEXT(member, link);
    }
    return member;
}

/* Returns whether the server has anything to handle. */
static bool mark_events(struct pollfd *fds, size_t n)
{
    const struct member *member;
    bool has_event = is_terminated;

    LIST_FOREACH (member, &members, link) {
        has_event |= member->has_ended;
        for (size_t i = 1; i < n && member->log_size > 0; i++) {
            if (fds[i].fd >= 0 && fds[i].fd == member->output) {
                fds[i].revents = POLLIN;
                has_event = true;
            }
        }
    }
    return has_event;
}

void family_poll(struct pollfd *fds, size_t n, int ms)
{
    int64_t until_ns = now_ns() + ms * MILLISECOND;

    while (!mark_events(fds, n) && thread_wait(&events, until_ns)) {
    }
}

/* The server reads the rest of a log just after it has reaped the child. */
static struct member *last_reaped;

ssize_t family_read(int output, char *ret_bytes, size_t size)
{
    struct member *member = find_output(output);
    size_t n;

    member = member != nullptr ? member : last_reaped;
    assert(member->output == output);
    n = MIN(size, member->log_size);
    if (n == 0) {
        errno = EAGAIN;
        return member->has_ended ? 0 : -1;
    }
    memcpy(ret_bytes, member->log, n);
    member->log_size -= n;
    memmove(member->log, member->log + n, member->log_size);
    return (ssize_t)n;
}

void family_signal(pid_t pid, int signo)
{
    struct member *member = LIST_FIRST(&members);

    while (member != nullptr && member->pid != pid) {
        member = LIST_NEXT(member, link);
    }
    if (member == nullptr) {
        sim_fail("signal to a foreign process", "pid %d", (int)pid);
    }
    if (signo == 0 || member->signo == SIGKILL) {
        return;
    }
    member->signo = signo;
    if (signo == SIGTERM) {
        process_terminate(member->process);
    } else {
        assert(signo == SIGKILL);
        process_kill(member->process);
    }
}

pid_t family_reap(int *ret_status)
{
    struct member *member;

    LIST_FOREACH (member, &members, link) {
        if (member->has_ended) {
            int status = member->process->status;

            *ret_status = status >= 0 ? W_EXITCODE(status, 0) : SIGKILL;
            LIST_REMOVE(member, link);
            last_reaped = member;
            return member->pid;
        }
    }
    return 0;
}

struct control_socket *family_control(void)
{
    static struct control_socket control;

    return &control;
}

/* ---------------------------------------------------------- for the scenario
 */

void family_terminate(void)
{
    is_terminated = true;
    thread_wake_all(&events);
}

void family_kill(struct process *server)
{
    struct member *member;

    process_kill(server);
    LIST_FOREACH (member, &members, link) {
        member->signo = SIGKILL;
        process_kill(member->process);
    }
}

struct process *family_pick_node(struct rng *rng)
{
    struct rng own = { rng_next(rng) };
    struct process *chosen = nullptr;
    const struct member *member;
    uint64_t n = 0;

    LIST_FOREACH (member, &members, link) {
        if (member->process->is_alive && member->process->entry != nullptr &&
            !member->is_tool && rng_one_in(&own, ++n)) {
            chosen = member->process;
        }
    }
    return chosen;
}

struct process *family_await_start(int64_t until_ns)
{
    return thread_wait(&starts, until_ns) ? last_started : nullptr;
}

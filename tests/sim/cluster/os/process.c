/* The heap is shared, and the memory of an ended process is not freed. */
#include "tests/sim/cluster/os/process.h"

#include <assert.h>
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/sim/cluster/conduct/complaints.h"
#include "tests/sim/cluster/disk/hooks.h"
#include "tests/sim/cluster/durable/hooks.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/os/image.h"
#include "tests/sim/cluster/run/report.h"

static LIST_HEAD(, process) living;
static pid_t last_pid = 1000;

/* The simulation's own values, during the turn of a process. */
static struct {
    FILE *out;
    FILE *err;
    char **environment;
} own;

struct process *process_self(void)
{
    const struct thread *thread = thread_self();

    return thread != nullptr ? thread->process : nullptr;
}

void process_enter(void)
{
    struct process *process = process_self();

    if (process != nullptr) {
        own.out = stdout;
        own.err = stderr;
        own.environment = environ;
        stdout = process->out;
        stderr = process->err;
        environ = process->environment;
    }
}

void process_leave(void)
{
    const struct process *process = process_self();

    if (process != nullptr && process->is_alive) {
        stdout = own.out;
        stderr = own.err;
        environ = own.environment;
    }
}

/* ----------------------------------------------------------------- starting */

static ssize_t write_error(void *context, const char *text, size_t size)
{
    struct process *process = context;

    (void)snprintf(process->last_error, sizeof process->last_error, "%.*s",
                   (int)size - (size > 0 && text[size - 1] == '\n'), text);
    trace(TRACE_LOGS, "%s", process->last_error);
    complaints_check_log(process->last_error);
    if (process->relay != nullptr && process->is_alive) {
        process->relay(process, text, size);
    }
    return (ssize_t)size;
}

ssize_t process_write(int fd, const void *bytes, size_t size)
{
    return (ssize_t)fwrite(bytes, 1, size,
                           fd == STDOUT_FILENO ? stdout : stderr);
}

struct process *process_new(struct machine *machine, const char *name)
{
    const cookie_io_functions_t log = { .write = write_error };
    struct process *process = sim_alloc(sizeof *process);

    assert(machine->is_on);
    (void)snprintf(process->name, sizeof process->name, "%s", name);
    process->traffic = sim_alloc(sizeof *process->traffic);
    process->machine = machine;
    process->pid = ++last_pid;
    process->is_alive = true;
    process->image = image_load();
    process->rng = rng_named("process", (uint64_t)process->pid);
    process->out = open_memstream(&process->output, &process->output_size);
    process->err = fopencookie(process, "w", log);
    assert(process->out != nullptr && process->err != nullptr);
    setlinebuf(process->err);
    LIST_INSERT_HEAD(&living, process, link);
    return process;
}

void *process_symbol(const struct process *process, const char *name)
{
    assert(process->is_alive);
    return dlsym(process->image->handle, name);
}

static void run_main(void *context)
{
    struct process *process = context;
    void *symbol = process_symbol(process, process->entry);
    int (*entry)(int argc, char **argv);
    int argc = 0;

    assert(symbol != nullptr);
    memcpy(&entry, &symbol, sizeof entry);
    while (process->argv[argc] != nullptr) {
        argc++;
    }
    optind = 0; /* the programs parse their options before they first wait */
    process_return(entry(argc, process->argv));
}

struct process *process_run(struct machine *machine,
                            const char *name,
                            const char *entry,
                            const char *const *argv)
{
    struct process *process = process_new(machine, name);
    size_t argc = 0;

    while (argv[argc] != nullptr) {
        argc++;
    }
    process->entry = entry;
    process->argv = sim_alloc((argc + 1) * sizeof *argv);
    for (size_t i = 0; i < argc; i++) {
        process->argv[i] = sim_format("%s", argv[i]);
    }
    (void)thread_start(process, "main", run_main, process);
    return process;
}

struct process *process_repeat(const struct process *old)
{
    struct process *process = process_run(old->machine, old->name, old->entry,
                                          (const char *const *)old->argv);

    memcpy(process->environment, old->environment, sizeof old->environment);
    return process;
}

void process_set_variable(struct process *process, const char *text)
{
    size_t length = strcspn(text, "=");
    size_t n = 0;

    for (char **old = process->environment; *old != nullptr; old++) {
        if (strncmp(*old, text, length) != 0 || (*old)[length] != '=') {
            process->environment[n++] = *old;
        }
    }
    if (text[length] == '=') {
        assert(n < PROCESS_VARIABLES_MAX);
        process->environment[n++] = sim_format("%s", text);
    }
    process->environment[n] = nullptr;
}

struct call {
    void (*run)(void *context);
    void *context;
    bool is_done;
};

static void run_call(void *context)
{
    struct call *call = context;

    call->run(call->context);
    call->is_done = true;
    thread_wake_all(&process_self()->changed);
}

bool process_call(struct process *process,
                  void (*run)(void *context),
                  void *context)
{
    struct call call = { run, context, false };

    assert(process_self() == nullptr);
    if (process->is_alive) {
        (void)thread_start(process, thread_name(), run_call, &call);
    }
    while (process->is_alive && !call.is_done) {
        (void)thread_wait(&process->changed, NEVER);
    }
    return call.is_done;
}

/* ------------------------------------------------------ stopping and ending */

void process_pause(struct process *process)
{
    process->n_pauses++;
    thread_wake_all(&process->changed);
}

void process_resume(struct process *process)
{
    assert(process->n_pauses > 0);
    if (--process->n_pauses == 0) {
        thread_wake_all(&process->paused);
    }
}

void process_pause_at(struct process *process,
                      enum point point,
                      unsigned n,
                      int64_t until_ns)
{
    /* 1 means that the point has come, and that this thread has not yet run. */
    unsigned *left = &process->points_to_stop[point];

    if (*left > 0) { /* another thread waits for such a point */
        process_pause(process);
        return;
    }
    assert(n > 0);
    *left = n + 1;
    while (*left > 1 && process->is_alive &&
           thread_wait(&process->changed, until_ns)) {
    }
    if (*left > 1) {
        process_pause(process);
    }
    *left = 0;
}

void processes_resume(void)
{
    struct process *process;

    LIST_FOREACH (process, &living, link) {
        memset(process->points_to_stop, 0, sizeof process->points_to_stop);
        process->n_pauses = 0;
        thread_wake_all(&process->paused);
    }
}

void process_terminate(struct process *process)
{
    process->signal = SIGTERM;
    thread_wake_all(&process->signalled);
}

static void end(struct process *process, int status)
{
    assert(process != nullptr && process->is_alive);
    process->is_alive = false;
    process->status = status;
    LIST_REMOVE(process, link);
    threads_end(process);
    network_end_process(process);
    files_end_process(process);
    (void)fclose(process->out);
    (void)fclose(process->err);
    image_unload(process->image);
    process->image = nullptr;
    thread_wake_all(&process->changed);
}

void process_exit(int status)
{
    if (status == 0) {
        durable_before_success();
    }
    process_leave();
    end(process_self(), status);
    thread_sleep(0);
    abort();
}

void process_return(int status)
{
    struct process *process = process_self();

    if (status == 0) {
        if (process->n_joinable > 0) {
            sim_fail("leak of threads", "%u are neither joined nor detached",
                     process->n_joinable);
        }
        files_check_closed(process);
        heap_check_leaks(process);
    }
    process_exit(status);
}

void process_kill(struct process *process)
{
    if (process == process_self()) {
        process_exit(PROCESS_KILLED);
    }
    if (process->is_alive) {
        end(process, PROCESS_KILLED);
    }
}

void processes_kill_if(bool (*is_doomed)(const struct process *process))
{
    struct process *next = LIST_FIRST(&living);

    while (next != nullptr) {
        struct process *process = next;

        next = LIST_NEXT(process, link);
        if (is_doomed(process)) {
            process_kill(process);
        }
    }
}

void processes_kill_on(const struct machine *machine)
{
    struct process *next;

    for (struct process *p = LIST_FIRST(&living); p != nullptr; p = next) {
        next = LIST_NEXT(p, link);
        if (p->machine == machine) {
            process_kill(p);
        }
    }
}

bool process_wait(struct process *process, int64_t until_ns)
{
    while (process->is_alive && thread_wait(&process->changed, until_ns)) {
    }
    return !process->is_alive;
}

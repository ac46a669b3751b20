/* What `gabion server` needs of other processes and of sockets: see family.h.
 * None of the replaced functions makes a decision. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/rpc_address.h"
#include "ctl/host/host_control.h"
#include "ctl/server/server_programs.h"
#include "ctl/server/server_tasks.h"
#include "ctl/server/subprocess.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/server/family.h"

void image_processes_enter(void *context);

REPLACE(subprocess_watch_signals);
REPLACE(subprocess_next_signal);
REPLACE(subprocess_start);
REPLACE(subprocess_poll);
REPLACE(subprocess_read);
REPLACE(subprocess_signal);
REPLACE(subprocess_reap);
REPLACE(server_programs_run_tool);
REPLACE(server_tasks_run);
REPLACE(host_control_listen);
REPLACE(host_control_call);
REPLACE(host_control_accept);
REPLACE(host_control_reply);
REPLACE(rpc_address_diagnose);

typeof(server_tasks_run) real_tasks_run __asm__("__real_server_tasks_run");

/* A descriptor that the server only closes. */
static int reserve_descriptor(void)
{
    return eventfd(0, 0);
}

/* ----------------------------------------------------------------- children */

struct launch {
    uintptr_t offset; /* of the child's main function, in any copy */
    const struct child *child;
};

void image_processes_enter(void *context)
{
    const struct launch *launch = context;
    child_main_fn *run =
        (child_main_fn *)((uintptr_t)image_processes_enter + launch->offset);

    _exit(run(launch->child));
}

pid_t sim_subprocess_start(const struct child *child, int *ret_output)
{
    struct launch launch = {
        (uintptr_t)child->main - (uintptr_t)image_processes_enter, child
    };

    *ret_output = child->name != nullptr ? reserve_descriptor() : -1;
    return family_fork("image_processes_enter", &launch, *ret_output);
}

/* After fork(2), a task would not see the later changes of its parent. */
void sim_server_tasks_run(struct server_disks *disks,
                          struct server_task *shared)
{
    struct server_disks copy = *disks;
    struct local_server record = *disks->record;

    copy.arena = (struct arena){ 0 };
    copy.record = &record;
    real_tasks_run(&copy, shared);
    arena_close(&copy.arena);
}

int sim_subprocess_watch_signals(void)
{
    family_watch_signals();
    return reserve_descriptor();
}

int sim_subprocess_next_signal(int)
{
    return family_next_signal();
}

void sim_subprocess_poll(struct pollfd *fds, size_t n, int ms)
{
    family_poll(fds, n, ms);
}

ssize_t sim_subprocess_read(int output, char *ret_bytes, size_t size)
{
    return family_read(output, ret_bytes, size);
}

void sim_subprocess_signal(pid_t pid, int signo)
{
    family_signal(pid, signo);
}

pid_t sim_subprocess_reap(int *ret_status)
{
    return family_reap(ret_status);
}

int sim_server_programs_run_tool(const char *const *words,
                                 int output,
                                 struct errmsg *msg)
{
    const char *argv[HOST_DISKS_MAX + 4] = { "gabion-storaged" };
    const struct process *tool;

    for (size_t i = 0; words[i] != nullptr; i++) {
        argv[i + 1] = words[i];
    }
    tool = family_run_tool(argv);
    if (tool->status != 0) {
        errmsg_set(msg, "%s", tool->last_error);
        return -ECHILD;
    }
    return output >= 0
               ? fd_write_all(output, tool->output, strlen(tool->output))
               : 0;
}

/* ------------------------------------------------------------------ sockets */

/* A connection to the control socket. It lasts until the run ends. */
struct control_call {
    const struct process *caller; /* borrowed */
    struct host_request request;
    bool has_reply;
    int rc;
    struct errmsg msg;
};

int sim_host_control_listen(const char *)
{
    *family_control() = (struct control_socket){ .listener = process_self() };
    return reserve_descriptor();
}

int sim_host_control_call(const char *,
                          const struct host_request *request,
                          struct errmsg *msg)
{
    struct process *listener = family_control()->listener;
    /* It outlives this process, because the server may still point to it. */
    static struct control_call *volatile call;

    call = malloc(sizeof *call);
    assert(call != nullptr);
    *call = (struct control_call){ .caller = process_self(),
                                   .request = *request,
                                   .rc = -EHOSTUNREACH,
                                   .msg = { "the server has not replied" } };
    family_control()->pending = call;
    while (listener != nullptr && listener->is_alive && !call->has_reply) {
        (void)thread_wait(&listener->changed, NEVER);
    }
    *msg = call->msg;
    return call->rc;
}

int sim_host_control_accept(int listener, struct host_request *ret_request)
{
    struct control_socket *control = family_control();
    struct control_call *call = control->pending;

    control->pending = nullptr;
    if (call == nullptr || !call->caller->is_alive) {
        return -EAGAIN;
    }
    control->accepted = call;
    *ret_request = call->request;
    return listener;
}

void sim_host_control_reply(int, int rc, const struct errmsg *msg)
{
    struct control_call *call = family_control()->accepted;

    call->rc = rc;
    call->msg = *msg;
    call->has_reply = true;
    thread_wake_all(&process_self()->changed);
}

/* No other program uses a port. The network asserts that no two nodes do. */
int sim_rpc_address_diagnose(const char *text, struct errmsg *msg)
{
    errmsg_set(msg, "cannot listen on %s", text);
    return -EIO;
}

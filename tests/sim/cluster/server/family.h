/* The children of `gabion server`, and its control socket. The simulation has
 * no fork(2), so a child is a new process that runs a function of its parent's
 * program on the parent's heap. It may then execute gabion-storaged, and that
 * may execute itself again, all under one pid. A run has one server at a time.
 */
#pragma once

#include <poll.h>

#include "tests/sim/cluster/os/process.h"

/* ---------------------------------------------------------- for the scenario
 */

/* SIGTERM for the server. */
void family_terminate(void);

/* SIGKILL for the server, which its children get too. */
void family_kill(struct process *server);

/* A living process that runs a node, or NULL. */
struct process *family_pick_node(struct rng *rng);

/* Wait until the server starts a node or a tool. Returns NULL at `until_ns`. */
struct process *family_await_start(int64_t until_ns);

/* ------------------------------------------------------------- for the image
 */

/* Call the image's function `entry` with `context` in a new process. The caller
 * continues once that has first waited or passed a point, as after vfork(2).
 * `output` is the descriptor by which the caller reads its log, or -1. */
pid_t family_fork(const char *entry, void *context, int output);

/* execv(2) of gabion-storaged in such a process. */
[[noreturn]] void family_exec(char *const *argv);

/* Run gabion-storaged to its end. */
const struct process *family_run_tool(const char *const *argv);

/* As in ctl/server/subprocess.h. */
void family_watch_signals(void);
int family_next_signal(void);
void family_poll(struct pollfd *fds, size_t n, int ms);
ssize_t family_read(int output, char *ret_bytes, size_t size);
void family_signal(pid_t pid, int signo);
pid_t family_reap(int *ret_status);

/* Commands run one at a time, so the socket needs no backlog. */
struct control_socket {
    struct process *listener;      /* borrowed; NULL: none yet */
    struct control_call *pending;  /* borrowed; may be NULL */
    struct control_call *accepted; /* borrowed */
};

struct control_socket *family_control(void);

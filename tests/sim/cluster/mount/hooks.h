/* What a process of gabion-fusefs gets from the simulation. Its own threads
 * call these functions. */
#pragma once

#include <poll.h>
#include <sys/types.h>

#include "client/api/system_call.h"

/* Descriptors, as in fusefs/process/succession.h; -1: none. */
struct fusefs_fds {
    int device;
    int origin;
    int ledger;
    int peer;
    int state;
};

struct fusefs_fds fusefs_inherited(void);

/* The descriptor that a replay inherits, and its exit status. Like the real
 * process it frees nothing, so no status is 0. */
constexpr int REPLAY_LEDGER_FD = 3;
enum {
    REPLAY_FAILED = 1,
    REPLAY_SAVED,
    REPLAY_EMPTY
};

/* Start the new process of an upgrade. */
pid_t fusefs_spawn(struct fusefs_fds fds);

/* The process `pid` serves from now on. */
void fusefs_announce(struct fusefs_fds fds, pid_t pid);

/* Keep the marker of the session locked for a successor. `fd` may be -1. */
void fusefs_guard(int fd);

/* What /proc/PID/syscall shows. */
struct system_call program_call_of(uint32_t pid);

/* Calls on the FUSE device, and on the socket between the processes of an
 * upgrade. Any process may call the first. */
bool fusefs_is_device(int fd);
ssize_t fusefs_read(void *ret_bytes, size_t size);
ssize_t fusefs_write(const void *bytes, size_t size);
ssize_t fusefs_send(const void *bytes, size_t size);
ssize_t fusefs_receive(void *ret_bytes, size_t size);
int fusefs_poll(struct pollfd *polled, int ms);

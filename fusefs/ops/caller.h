/* The state of the thread that made a system call, as /proc shows it.
 * Thread-safe. */
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "client/api/system_call.h"

enum caller_state {
    CALLER_UNKNOWN, /* gone, or not visible from this pid namespace */
    CALLER_RUNNING, /* continues when its call returns */
    CALLER_EXITING, /* has called exit(2) and is closing its files */
    CALLER_KILLED,  /* a signal is ending it, or will when its call returns */
};

/* `tid` is a thread id in this process's pid namespace, as FUSE reports it: 0
 * for a thread outside that namespace. Does not wait for the thread. */
enum caller_state caller_state(uint32_t tid);

/* The call is unknown if the thread is not visible, may not be traced by this
 * process, belongs to the kernel or io_uring, or runs a 32-bit program. Waits
 * until the thread sleeps, for about a second at most. */
system_call_probe caller_system_call;

/* Whether the arguments of the thread's system call can be read. */
bool caller_is_visible(uint32_t tid);

/* Open the descriptor that is the first argument of the thread's system call,
 * with O_PATH. Sends no request. Returns it, or -1. */
int caller_open_file(uint32_t tid);

/* Get the IDs with which the thread accesses files. They are left alone, and
 * the result is false, if the thread is not visible or may be acting with other
 * IDs than /proc shows. The thread must be waiting for a request that execve(2)
 * does not make once it has begun to replace the program. */
bool caller_ids(uint32_t tid, uint32_t *ret_uid, uint32_t *ret_gid);

/* For a thread that waits for a LISTXATTR or IOCTL: whether its system call is
 * known to change a file in another way. The request then comes from overlayfs,
 * which is copying a file to its upper layer. */
bool caller_is_copying_up(uint32_t tid);

/* Whether the thread is known to be in this process's user namespace. */
bool caller_shares_user_namespace(uint32_t tid);

struct caller_path {
    bool is_created; /* the call creates the last component if it is missing */
    bool is_exclusive; /* and fails if it exists */
    int directory; /* the descriptor at which the path begins, or AT_FDCWD */
    char text[PATH_MAX];
};

/* Get the path of the thread's system call; of a link or rename, the new one.
 * Returns false unless it creates, opens, examines or unlinks that path, and if
 * caller_system_call() does not know the call. */
bool caller_path(uint32_t tid, struct caller_path *ret_path);

struct caller_walk {
    bool changes; /* a name, or it opens a file for writing */
    size_t n_paths;
    char paths[2][PATH_MAX];
};

/* As caller_path(), but with both paths of a link or rename. */
bool caller_walk(uint32_t tid, struct caller_walk *ret_walk);

/* Whether the thread is known to be opening a file for writing. */
bool caller_opens_to_write(uint32_t tid);

/* Whether the thread is known to create or rename a name, or to open one
 * without O_DIRECTORY. A program that only lists and watches does none of that.
 */
bool caller_uses_entry(uint32_t tid);

/* Get the path of the thread's working directory. Sends no request. Returns
 * false if it is not known. */
bool caller_directory(uint32_t tid, char ret_path[PATH_MAX]);

constexpr int CALLER_PROGRAM_SIZE = 17;

/* The name of the thread's program; empty if the thread is not visible. */
void caller_program(uint32_t tid, char ret_name[CALLER_PROGRAM_SIZE]);

/* Whether the thread is known to have come from fork(2) without execve(2). */
bool caller_is_forked(uint32_t tid);

/* The parent of the thread's process; 0 if it is not visible. */
uint32_t caller_parent(uint32_t tid);

/* Whether the thread is known to have a child for which that holds. */
bool caller_has_forked_child(uint32_t tid);

/* Whether the thread is visible and belongs to umount(8). */
bool caller_is_umount(uint32_t tid);

/* What /proc shows about the threads of other programs. A thread id is one in
 * this process's pid namespace, and 0 for a thread outside it. Thread-safe. */
#pragma once

#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>
#include <time.h>

/* Open /proc/THREAD/NAME. NULL: the thread is gone or not visible. */
FILE *process_open(pid_t thread, const char *name);

/* Read the start of that file, and add a NUL. Returns the number of bytes,
 * which is 0 after a failure. */
size_t process_read(pid_t thread,
                    const char *name,
                    char *ret_text,
                    size_t size);

/* The number after a key such as "\nPPid:" in the text of "status", or 0. */
long process_status_number(const char *status, const char *key);

/* Whether the threads are known to belong to one process. */
bool process_is_same(pid_t a, pid_t b);

/* Whether the thread has exited, or /proc hides it from this user. */
bool process_is_gone(pid_t thread);

/* Get the time at which the process began, which tells it from a later one with
 * its id. Errors: -ESRCH it is a zombie; -ENOENT it is gone or not visible */
int process_start_time(pid_t process, uint64_t *ret_ticks);

/* The files of a process's shared mappings. */
struct process_maps {
    uint64_t *numbers; /* owned: their st_ino, on any filesystem */
    size_t n;
    bool is_hidden; /* the thread is not visible or may not be traced */
};

struct process_maps process_maps_read(pid_t thread);
bool process_maps_has(const struct process_maps *maps, uint64_t number);
void process_maps_free(struct process_maps *maps);

/* Whether the thread's process may have stored to a file with this st_ino: it
 * has a shared mapping that is writable, or that has dirty pages. False if the
 * thread is not visible or may not be traced. */
bool process_has_stores(pid_t thread, uint64_t number);

/* A set of threads. It leaves out what there is no memory for. */
struct process_set {
    pid_t *threads; /* owned */
    size_t n;
};

/* Add the thread, and the descendants of it and of its main thread. */
void process_set_add_family(struct process_set *set, pid_t thread);

/* Add all processes that have a shared mapping of a file with this st_dev and
 * st_ino. Any device counts if `device` is 0, and that of an overlay always. */
void process_set_add_mappers(struct process_set *set,
                             dev_t device,
                             uint64_t number);

void process_set_free(struct process_set *set);

/* Whether the thread's process has a descriptor with O_DIRECT. False if it is
 * not visible. */
bool process_has_direct_io(pid_t thread);

/* Whether the thread has a descriptor of a regular file with this size and
 * mtime, or with that mtime in whole seconds. Uses only cached attributes. */
bool process_has_file_like(pid_t thread, uint64_t size, struct timespec mtime);

/* Whether the descriptor's file has this st_dev, unless that is 0, and this
 * st_ino. Uses only cached attributes. */
bool process_is_file(int fd, dev_t device, uint64_t number);

/* Open that file with O_PATH, if the thread has a descriptor of it. Returns the
 * new descriptor, or -1. */
int process_open_file(pid_t thread, dev_t device, uint64_t number);

#include "fusefs/ops/seek_size.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fusefs/ops/caller.h"
#include "fusefs/ops/companion.h"

/* The child's requests wait while the client is handed over. */
#define CHILD_MS 1000

/* Each of its calls can be crossed too. */
#define ATTEMPTS 20

/* Sends no request. UINT64_MAX after an error. */
static uint64_t kernel_size(int fd)
{
    struct statx known;

    return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE,
                 &known) == 0
               ? known.stx_size
               : UINT64_MAX;
}

void seek_size_run(void)
{
    struct statx fresh;

    companion_begin(SEEK_SIZE_NAME);
    for (int i = 0; i < ATTEMPTS; i++) {
        if (statx(STDIN_FILENO, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC,
                  STATX_SIZE, &fresh) != 0 ||
            kernel_size(STDIN_FILENO) <= fresh.stx_size) {
            break;
        }
    }
    _exit(0);
}

static void *reap(void *child)
{
    (void)waitpid(*(pid_t *)child, NULL, 0);
    free(child);
    return NULL;
}

/* The child has the only other end of a pipe, which shows its exit. */
static void run_child(int file)
{
    char name[] = SEEK_SIZE_NAME;
    pid_t *child = malloc(sizeof *child);
    pthread_t reaper;
    int ends[2];
    int rc;

    if (child == NULL || pipe2(ends, O_CLOEXEC) != 0) {
        free(child);
        return;
    }
    rc = companion_spawn(name, (const int[]){ file, ends[1] }, 2, child);
    (void)close(ends[1]);
    if (rc == 0 && pthread_create(&reaper, NULL, reap, child) == 0) {
        (void)pthread_detach(reaper);
    } else {
        free(child);
    }
    (void)poll(&(struct pollfd){ .fd = ends[0] }, 1, CHILD_MS);
    (void)close(ends[0]);
}

enum fs_lowering seek_size_lower(uint32_t thread, uint64_t size)
{
    const struct system_call call = caller_system_call(thread);
    uint64_t known;
    int file;

    if (call.kind != SYSTEM_CALL_SEEK) {
        return call.kind == SYSTEM_CALL_UNKNOWN ? FS_LOWERING_FAILED
                                                : FS_LOWERING_NEEDLESS;
    }
    file = caller_open_file(thread);
    if (file < 0) {
        return FS_LOWERING_FAILED;
    }
    known = kernel_size(file);
    if (known > size && known != UINT64_MAX) {
        run_child(file);
        known = kernel_size(file);
    }
    (void)close(file);
    return known <= size ? FS_LOWERING_DONE : FS_LOWERING_FAILED;
}

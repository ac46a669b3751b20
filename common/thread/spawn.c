#include "common/thread/spawn.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdint.h>
#include <sys/wait.h>
#include <unistd.h>

/* Returns 0 or a positive errno. */
static int add_actions(posix_spawn_file_actions_t *files,
                       const struct spawn *spawn)
{
    int error = 0;

    for (size_t i = 0; error == 0 && i < spawn->n_fds; i++) {
        if (spawn->fds[i].fd >= 0) {
            error = posix_spawn_file_actions_adddup2(files, spawn->fds[i].fd,
                                                     spawn->fds[i].number);
        }
    }
    if (error == 0 && spawn->close_from > 0) {
        error =
            posix_spawn_file_actions_addclosefrom_np(files, spawn->close_from);
    }
    return error == 0 && spawn->directory != nullptr
               ? posix_spawn_file_actions_addchdir_np(files, spawn->directory)
               : error;
}

int spawn_start(const struct spawn *spawn, pid_t *ret_pid)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t signals;
    int error;

    assert(spawn->argv[0] != nullptr);
    /* These cannot fail in glibc. */
    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setflags(&attributes, spawn->flags);
    (void)sigemptyset(&signals);
    (void)posix_spawnattr_setsigmask(&attributes, &signals);
    (void)sigaddset(&signals, SIGPIPE);
    (void)posix_spawnattr_setsigdefault(&attributes, &signals);
    error = add_actions(&files, spawn);
    if (error == 0) {
        error = posix_spawnp(
            ret_pid,
            spawn->program != nullptr ? spawn->program : spawn->argv[0], &files,
            &attributes, (char *const *)(uintptr_t)spawn->argv,
            spawn->variables != nullptr ? spawn->variables : environ);
    }
    (void)posix_spawnattr_destroy(&attributes);
    (void)posix_spawn_file_actions_destroy(&files);
    return -error;
}

int spawn_run(const struct spawn *spawn)
{
    int status = 0;
    pid_t pid = -1;
    int rc = spawn_start(spawn, &pid);

    if (rc != 0) {
        return rc;
    }
    return TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) == pid ? status
                                                               : -errno;
}

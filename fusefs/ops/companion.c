#include "fusefs/ops/companion.h"

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <unistd.h>

int companion_spawn(char *name, const int *fds, int n_fds, pid_t *ret_pid)
{
    char *argv[] = { name, NULL };
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attr;
    int rc;

    assert(n_fds <= STDERR_FILENO + 2);
    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawnattr_init(&attr);
    rc = posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSID);
    for (int i = 0; rc == 0 && i < n_fds; i++) {
        rc = posix_spawn_file_actions_adddup2(&files, fds[i], i);
    }
    rc = rc != 0 ? rc : posix_spawn_file_actions_addclosefrom_np(&files, n_fds);
    rc = rc != 0 ? rc : posix_spawn_file_actions_addchdir_np(&files, "/");
    if (rc == 0) {
        rc = posix_spawn(ret_pid, "/proc/self/exe", &files, &attr, argv,
                         environ);
    }
    (void)posix_spawnattr_destroy(&attr);
    (void)posix_spawn_file_actions_destroy(&files);
    return -rc;
}

void companion_begin(const char *name)
{
    sigset_t all;

    (void)pthread_setname_np(pthread_self(), name);
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, NULL);
}

#include "ctl/util/program.h"

#include <errno.h>
#include <spawn.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/memory/arena.h"

void program_exec(const char *folder, const char *name, char *const *argv)
{
    char *dir = realpath("/proc/self/exe", NULL);

    if (dir != NULL) {
        struct arena arena = { 0 };
        const char *own;

        *strrchr(dir, '/') = '\0';
        own = strrchr(dir, '/');
        (void)execv(arena_printf(&arena, "%s/%s", dir, name), argv);
        if (own != NULL && strcmp(own, "/ctl") == 0) {
            (void)execv(arena_printf(&arena, "%s/../%s/%s", dir, folder, name),
                        argv);
        }
        arena_close(&arena);
        free(dir);
    }
    (void)execvp(name, argv);
}

int program_run(const char *const *argv, int error_fd, struct errmsg *msg)
{
    posix_spawn_file_actions_t files;
    int status = 0;
    pid_t pid;
    int rc = -posix_spawn_file_actions_init(&files);

    if (rc == 0) {
        rc = error_fd < 0 ? 0
                          : -posix_spawn_file_actions_adddup2(&files, error_fd,
                                                              STDERR_FILENO);
        rc = rc != 0 ? rc
                     : -posix_spawnp(&pid, argv[0], &files, NULL,
                                     (char *const *)(uintptr_t)argv, environ);
        (void)posix_spawn_file_actions_destroy(&files);
    }
    if (rc == 0 && TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) != pid) {
        rc = -errno;
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot run %s: %s", argv[0], err_exec_text(rc));
        return rc;
    }
    return status == 0 ? 0 : -EIO;
}

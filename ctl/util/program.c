#include "ctl/util/program.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/memory/arena.h"
#include "common/text/path.h"
#include "common/thread/spawn.h"

void program_exec(const char *folder, const char *name, char *const *argv)
{
    char *dir = realpath("/proc/self/exe", nullptr);

    if (dir != nullptr) {
        struct arena arena = { 0 };
        const char *own;

        *strrchr(dir, '/') = '\0';
        own = strrchr(dir, '/');
        (void)execv(arena_printf(&arena, "%s/%s", dir, name), argv);
        if (own != nullptr && strcmp(own, "/ctl") == 0) {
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
    const struct spawn_fd errors = { error_fd, STDERR_FILENO };
    int status = spawn_run(&(struct spawn){ argv, .fds = &errors, .n_fds = 1 });

    if (status < 0) {
        errmsg_set(msg, "cannot run %s: %s", argv[0], err_exec_text(status));
    }
    return status <= 0 ? status : -EIO;
}

int program_systemctl(const char *verb, const char *unit, struct errmsg *msg)
{
    const char *name = unit != nullptr ? path_last_name(unit) : nullptr;
    const char *const argv[] = { "systemctl", "--quiet", verb,
                                 "--",        name,      nullptr };
    int rc = program_run(argv, -1, msg);

    if (rc == -EIO) {
        errmsg_set(msg, "'systemctl %s%s%s' has failed", verb,
                   name != nullptr ? " " : "", name != nullptr ? name : "");
    }
    return rc;
}

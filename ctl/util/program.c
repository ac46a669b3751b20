#include "ctl/util/program.h"

#include <stdlib.h>
#include <string.h>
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

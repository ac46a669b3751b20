#include "ctl/tree/transfer_exec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PROGRAM "gabion-transfer"

static void exec_in(const char *directory, const char *name, char *const *argv)
{
    char *path;

    if (asprintf(&path, "%s/%s", directory, name) >= 0) {
        (void)execv(path, argv);
        free(path);
    }
}

void transfer_exec(char *const *argv)
{
    char *self = realpath("/proc/self/exe", NULL);

    if (self != NULL) {
        const char *folder;

        *strrchr(self, '/') = '\0';
        folder = strrchr(self, '/');
        exec_in(self, PROGRAM, argv);
        if (folder != NULL && strcmp(folder, "/ctl") == 0) {
            exec_in(self, "../transfer/" PROGRAM, argv);
        }
        free(self);
    }
    (void)execvp(PROGRAM, argv);
}

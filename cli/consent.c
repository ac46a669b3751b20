#include "cli/consent.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int consent_ask(const char *warning, bool is_given, struct errmsg *msg)
{
    char answer[64];

    (void)fprintf(stderr, "gabion: warning: %s\n", warning);
    if (is_given || isatty(STDIN_FILENO) != 1 || isatty(STDOUT_FILENO) != 1 ||
        isatty(STDERR_FILENO) != 1) {
        return 0;
    }
    (void)fputs("Continue? [y/N] ", stderr);
    if (fgets(answer, sizeof answer, stdin) != nullptr &&
        rpmatch(answer) == 1) {
        return 0;
    }
    errmsg_set(msg, "cancelled: nothing has been changed");
    return -ECANCELED;
}

#include "common/err.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/control_char.h"

void err_sanitize(char *text)
{
    for (; *text != '\0'; text++) {
        memset(text, '?', control_char_size(text));
    }
}

void errmsg_set(struct errmsg *msg, const char *format, ...)
{
    va_list args;

    if (msg == nullptr) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(msg->text, sizeof msg->text, format, args);
    va_end(args);
    err_sanitize(msg->text);
}

const char *err_text(int error)
{
    /* A peer can send any number, including INT_MIN. */
    int number = error >= 0 ? error : error == INT_MIN ? INT_MAX : -error;
    const char *text = strerrordesc_np(number);

    if (number == EHOSTUNREACH) {
        return "Node is unreachable"; /* "No route to host" would mislead */
    }
    if (number == EREMCHG) {
        return "Replica is not the shard leader";
    }
    if (number == ENOEXEC) {
        return "Internal error: SQLite rejects a statement of this program";
    }
    return text != nullptr ? text : "unknown error";
}

const char *err_exec_text(int error)
{
    return error == ENOEXEC || error == -ENOEXEC ? strerrordesc_np(ENOEXEC)
                                                 : err_text(error);
}

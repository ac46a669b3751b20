/* `gabion client setup`: makes a machine mount the filesystem at every boot.
 * Nothing is installed or written before a trial mount has succeeded. */
#pragma once

#include <stdio.h>

#include "common/err.h"

enum setup_form {
    SETUP_MOUNT,     /* a mount unit */
    SETUP_AUTOMOUNT, /* that, and an automount unit */
    SETUP_FSTAB,     /* a line for /etc/fstab, which is only printed */
};

/* The strings are borrowed. */
struct setup_request {
    const char *identity;
    const char *mountpoint;
    const char *hosts;   /* NULL: those that the identity file names */
    const char *path;    /* "" or "/a/b"; NULL: the client's directory */
    const char *options; /* further mount options; may be NULL */
    enum setup_form form;
};

/* The result goes to `file`, and advice to stderr.
 * Errors, described in `msg`: -EHOSTUNREACH, -ETIMEDOUT no node replies; others
 */
MUST_CHECK int setup_run(const struct setup_request *request,
                         FILE *file,
                         struct errmsg *msg);

/* Decides which disks of `gabion server` may run, and in which order their
 * files change before they do. The functions are pure: server_history.h reads
 * the files and performs the steps.
 *
 * An *admission* begins when disks arrive, and is a sequence of steps. Each
 * step makes at most one durable change. After a crash, a new admission
 * continues from what the files then contain. docs/design/server.md has the
 * invariants P1 and P2, and tests/unit/ctl/server/test_takeover.c checks them
 * for every order of events.
 *
 *   each arriving disk, first:       SYNC
 *   a current disk with the marker:  RECOVER, APPEND, REMEMBER, UNMARK
 *   an outdated disk:                RETIRE, UNMARK, COPY */
#pragma once

#include <stddef.h>

enum takeover_presence {
    TAKEOVER_ABSENT,   /* or it has no node, or its history is not read yet */
    TAKEOVER_ARRIVING, /* its node does not run before the admission ends */
    TAKEOVER_RUNNING,
    TAKEOVER_SUSPECT, /* its node is down, and may come back */
};

/* If the step of an arriving disk fails, the caller makes that disk absent. */
enum takeover_action {
    /* These end the admission. */
    TAKEOVER_ADMIT,    /* all arriving disks may run */
    TAKEOVER_CONFLICT, /* the disk's history has diverged, and none may run */

    /* These make an outdated disk absent. */
    TAKEOVER_RELEASE, /* it is running or suspect */
    TAKEOVER_REFUSE,  /* no present disk could give it new replicas */

    TAKEOVER_SYNC,     /* make its history and its marker durable as they are */
    TAKEOVER_REMEMBER, /* make the disk's history the newest one */
    TAKEOVER_RECOVER,  /* make its replicas the only members of their groups */
    TAKEOVER_APPEND,   /* add a new, unique line to its history */
    TAKEOVER_UNMARK,   /* remove its marker */
    TAKEOVER_RETIRE,   /* move its replicas aside */
    TAKEOVER_COPY,     /* give it the newest history */
};

struct takeover_disk {
    enum takeover_presence presence;
    const char *history; /* borrowed; unused while the disk is absent */
    bool has_marker;     /* a command has decided on a takeover by this disk */
    unsigned done; /* 1 << action, for each of its steps in this admission */
};

struct takeover_view {
    const char *newest; /* borrowed: the history that the server remembers */
    const struct takeover_disk *disks; /* borrowed */
    size_t n_disks;
};

struct takeover_step {
    enum takeover_action action;
    size_t disk_index; /* unused for TAKEOVER_ADMIT */
};

/* Find the last arriving disk that has the newest of all histories. Its index
 * is `n_disks` if only the server has that one.
 *
 * Returns the index of the first disk whose history has diverged, or `n_disks`.
 * That disk and those after it are not searched. */
size_t takeover_find_newest(const struct takeover_view *view,
                            size_t *ret_index);

/* The next step of an admission. */
struct takeover_step takeover_next(const struct takeover_view *view);

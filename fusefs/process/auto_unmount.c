#include "fusefs/process/auto_unmount.h"

#include <assert.h>
#include <errno.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "fusefs/ops/companion.h"
#include "fusefs/system/mountpoint.h"

#include "client/ledger/handover_marks.h"

/* The end of the pipe that the processes of the mount hold; -1: none. */
static int lifeline REBUILT = -1;

int auto_unmount_start(struct errmsg *msg)
{
    int ends[2];
    int rc;

    assert(lifeline < 0);
    if (pipe(ends) == 0) { /* NOLINT(android-cloexec-pipe): it is inherited */
        lifeline = ends[1];
        rc = companion_spawn(AUTO_UNMOUNT_NAME, ends, 1, nullptr);
        (void)close(ends[0]);
    } else {
        rc = -errno;
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot start " AUTO_UNMOUNT_NAME ": %s", err_text(rc));
    }
    return rc;
}

void auto_unmount_watch(const struct mountpoint_line *mount)
{
    int rc = lifeline >= 0 ? fd_write_all(lifeline, mount, sizeof *mount) : 0;

    if (rc != 0) {
        log_warn("auto_unmount will have no effect error=\"%s\"", err_text(rc));
    }
}

/* After a normal unmount, another mount may have the same path and numbers. But
 * that one is not dead. */
[[noreturn]] void auto_unmount_run(void)
{
    struct mountpoint_line mount;
    char unused;
    int rc;

    companion_begin(AUTO_UNMOUNT_NAME);
    if (fd_read_all(STDIN_FILENO, &mount, sizeof mount) != sizeof mount ||
        fd_read_all(STDIN_FILENO, &unused, 1) != 0) {
        _exit(0);
    }
    /* Each turn finds the next of the mounts that shared the client. */
    do {
        rc = mountpoint_locate(&mount);
    } while ((rc == 0 || rc == -EBUSY) && mountpoint_is_dead(mount.path) &&
             mountpoint_detach(mount.path));
    _exit(0);
}

/* What `gabion server` and `gabion disk` ask about their machine. It has no
 * table of filesystems, no inotify, and no user but root. */
#include <errno.h>
#include <mntent.h>
#include <pwd.h>
#include <sys/inotify.h>
#include <sys/stat.h>

#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/os/replace.h"

REPLACE(umask);
REPLACE(setmntent);
REPLACE(getpwnam);
REPLACE(inotify_init1);
REPLACE(inotify_add_watch);

mode_t sim_umask(mode_t mask)
{
    mode_t old = process_self()->umask;

    process_self()->umask = mask;
    return old;
}

FILE *sim_setmntent(const char *, const char *)
{
    return nullptr;
}

struct passwd *sim_getpwnam(const char *)
{
    return nullptr;
}

int sim_inotify_init1(int)
{
    errno = ENOSYS;
    return -1;
}

int sim_inotify_add_watch(int, const char *, uint32_t)
{
    errno = EBADF;
    return -1;
}

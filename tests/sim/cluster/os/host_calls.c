/* What `gabion server` and `gabion disk` ask about their machine. It has no
 * table of filesystems, and no user but root. */
#include <mntent.h>
#include <pwd.h>
#include <sys/stat.h>

#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/os/replace.h"

REPLACE(umask);
REPLACE(setmntent);
REPLACE(getpwnam);

mode_t sim_umask(mode_t mask)
{
    mode_t old = process_self()->umask;

    process_self()->umask = mask;
    return old;
}

FILE *sim_setmntent(const char *path, const char *mode)
{
    (void)path, (void)mode;
    return NULL;
}

struct passwd *sim_getpwnam(const char *name)
{
    (void)name;
    return NULL;
}

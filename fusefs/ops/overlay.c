#include "fusefs/ops/overlay.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>

#include "fusefs/ops/caller.h"

bool overlay_has_tmpfile(const char *release)
{
    return strverscmp(release, "7.2") >= 0 ||
           (strverscmp(release, "6.12.101") >= 0 &&
            strverscmp(release, "6.13") < 0);
}

/* Only a program's request has O_TMPFILE among its flags. An overlay that an
 * earlier client has accepted must go on working. */
bool overlay_must_refuse(uint32_t tid, mode_t mode, int flags)
{
    struct utsname system;

    return (flags & O_TMPFILE) == 0 && mode == S_IFREG &&
           (uname(&system) != 0 || !overlay_has_tmpfile(system.release)) &&
           !caller_is_copying_up(tid);
}

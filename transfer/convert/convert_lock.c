/* Conversions of nested directories must not overlap. Each one holds the mutex
 * of its path. Those of `gabion volume convert` also share one mutex. An
 * implied one has nothing below it, so it takes those of the paths above it
 * instead. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/checksum.h"

#include "client/api/fs_whole.h"
#include "transfer/convert/convert.h"

/* Of fs_whole_lock(): "converts", and "path" plus a checksum. */
constexpr uint64_t SHARED_SLOT = 0x636f6e7665727473;
constexpr uint64_t PATH_SLOT = 0x7061746800000000;

static int take(struct conversion *work, uint64_t slot)
{
    int rc = ARRAY_GROW(&work->mutexes, work->n_mutexes);

    if (rc == 0) {
        rc = fs_whole_lock(work->client, FILESYSTEM_ROOT, slot, true,
                           &work->mutexes[work->n_mutexes]);
    }
    work->n_mutexes += rc == 0;
    return rc;
}

int convert_lock(struct conversion *work)
{
    const char *path = work->directory.path;
    size_t length = strlen(path);
    int rc = work->is_implied ? 0 : take(work, SHARED_SLOT);

    for (size_t i = 1; rc == 0 && i <= length; i++) {
        if (i == length || (work->is_implied && path[i] == '/')) {
            rc = take(work, PATH_SLOT + checksum_crc32c(path, i));
        }
    }
    errmsg_set(work->msg, "%s",
               rc == -ETIMEDOUT ? "another conversion is running" : "");
    return rc == -ETIMEDOUT ? -EBUSY : rc;
}

void convert_unlock(struct conversion *work)
{
    while (work->n_mutexes > 0) {
        fs_whole_unlock(work->mutexes[--work->n_mutexes]);
    }
    free(work->mutexes);
    work->mutexes = nullptr;
}

#include "fusefs/ops/shrink.h"

#include <unistd.h>

#include "common/thread/process.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/stat_child.h"

/* Most system calls have the descriptor as their first argument. */
static int open_file(const struct fs_shrunk_file *shrunk)
{
    int file = caller_open_file(shrunk->thread);

    if (file >= 0 && process_is_file(file, shrunk->device, shrunk->number)) {
        return file;
    }
    if (file >= 0) {
        (void)close(file);
    }
    return process_open_file((pid_t)shrunk->thread, shrunk->device,
                             shrunk->number);
}

static bool lower(int file, uint64_t size)
{
    uint64_t known = stat_child_known_size(file);

    if (known > size && known != UINT64_MAX) {
        stat_child_refresh(file);
        known = stat_child_known_size(file);
    }
    return known <= size;
}

enum fs_lowering shrink_kernel_size(const struct fs_shrunk_file *shrunk)
{
    int file = open_file(shrunk);
    bool is_done = file >= 0 && lower(file, shrunk->size);
    struct system_call call;

    if (file >= 0) {
        (void)close(file);
    }
    if (is_done) {
        return FS_LOWERING_DONE;
    }
    call = caller_system_call(shrunk->thread);
    return call.kind == SYSTEM_CALL_SEEK || call.kind == SYSTEM_CALL_UNKNOWN
               ? FS_LOWERING_BY_REPLY
               : FS_LOWERING_BY_READ;
}

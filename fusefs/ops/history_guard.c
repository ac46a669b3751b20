#include "fusefs/ops/history_guard.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/thread/process.h"
#include "common/timespec.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/snapdir.h"

#include "client/api/fs_versions.h"

/* For rm, which `find` and `xargs` also run on single files. */
static bool has_recursive_option(uint32_t thread)
{
    FILE *file = process_open((pid_t)thread, "cmdline");
    char *word = nullptr;
    size_t size = 0;
    bool has = false;

    while (file != nullptr && !has && getdelim(&word, &size, '\0', file) > 0) {
        has =
            word[0] == '-' &&
            (word[1] == '-' ? word[2] == 'r' : strpbrk(word, "rR") != nullptr);
    }
    if (file != nullptr) {
        (void)fclose(file);
    }
    free(word);
    return has;
}

bool history_guard_removes_trees(uint32_t thread)
{
    char program[CALLER_PROGRAM_SIZE];

    caller_program(thread, program);
    return strcmp(program, "mv") == 0 || strcmp(program, "rmdir") == 0 ||
           (strcmp(program, "rm") == 0 && has_recursive_option(thread));
}

int history_guard_check(struct client *client,
                        uint32_t thread,
                        uint64_t parent,
                        const char *name)
{
    int rc = fs_versions_check_erasure(client, parent, name);

    return rc == -EPERM && history_guard_removes_trees(thread) ? 0 : rc;
}

int history_guard_check_write(struct client *client,
                              uint32_t thread,
                              uint64_t ino,
                              bool is_rewritten)
{
    uint64_t size = 0;
    int64_t mtime_ns = 0;
    int rc = fs_versions_check_write(client, ino, &size, &mtime_ns);

    return rc == -EPERM && is_rewritten &&
                   process_has_file_like((pid_t)thread, size,
                                         timespec_of_ns(mtime_ns))
               ? 0
               : rc;
}

bool history_guard_hides(struct client *client,
                         uint32_t thread,
                         uint64_t parent,
                         const char *name)
{
    return fs_versions_is_reserved_name(name) &&
           fs_versions_may_be_bucket(client, parent) &&
           snapdir_is_rsync_receiving(thread, name);
}

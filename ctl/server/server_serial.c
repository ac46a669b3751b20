#include "ctl/server/server_serial.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/node_files.h"
#include "common/clock.h"
#include "common/fd_io.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_state.h"

static const char *own_path(struct server_disks *disks,
                            const struct server_disk *disk)
{
    return server_files_path(disks, disk->path, SERVER_SERIAL);
}

/* NULL if the machine has no directory for the server. */
static const char *memory_path(struct server_disks *disks, uint32_t node)
{
    return server_state_path(
        disks, arena_printf(&disks->arena, SERVER_SERIAL "-%" PRIu32, node));
}

static uint64_t load(const char *path)
{
    char text[32];

    return path != nullptr && fd_read_file(path, text, sizeof text) > 0
               ? strtoull(text, nullptr, 10)
               : 0;
}

/* `successor` is the path of a disk that is taking the node over, or "". */
static int store(const char *path,
                 uint64_t serial,
                 const char *successor,
                 struct errmsg *msg)
{
    char text[32 + PATH_MAX];

    (void)snprintf(text, sizeof text, "%" PRIu64 "\n%s", serial, successor);
    return node_files_put(path, text, msg);
}

static void remember(const char *memory, uint64_t serial)
{
    struct errmsg why = { "" };

    if (memory != nullptr && serial > load(memory) &&
        store(memory, serial, "", &why) != 0) {
        (void)fprintf(stderr, "warning: %s\n", why.text);
    }
}

int server_serial_assign(struct server_disks *disks,
                         const struct server_disk *disk,
                         uint32_t node,
                         bool has_copy,
                         struct errmsg *msg)
{
    const char *memory = memory_path(disks, node);
    uint64_t next = load(memory) + 1;
    /* The time orders the disks if this machine has never seen the old one. */
    uint64_t now = (uint64_t)clock_real_ns();
    uint64_t serial = MAX(next, now);
    int rc;

    assert(disk->state == DISK_OPEN && disk->node == 0 && node != 0);
    /* The request for a copy has come through that directory. */
    assert(memory != nullptr || !has_copy);
    rc = store(own_path(disks, disk), serial, "", msg);
    if (rc == 0 && has_copy) {
        rc = store(memory, serial, disk->path, msg);
    } else if (rc == 0) {
        remember(memory, serial);
    }
    return rc;
}

const char *server_serial_find_successor(struct server_disks *disks,
                                         uint32_t node)
{
    const char *memory = memory_path(disks, node);
    char text[32 + PATH_MAX];
    const char *end =
        memory != nullptr && fd_read_file(memory, text, sizeof text) > 0
            ? strchr(text, '\n')
            : nullptr;

    return end != nullptr && end[1] != '\0' &&
                   load(server_files_path(disks, end + 1, SERVER_SERIAL)) ==
                       load(memory)
               ? arena_strdup(&disks->arena, end + 1)
               : nullptr;
}

void server_serial_remember(struct server_disks *disks,
                            const struct server_disk *disk)
{
    remember(memory_path(disks, disk->node), load(own_path(disks, disk)));
}

int server_serial_check(struct server_disks *disks,
                        const struct server_disk *disk,
                        struct errmsg *msg)
{
    const char *memory = memory_path(disks, disk->node);

    if (memory == nullptr || load(own_path(disks, disk)) >= load(memory)) {
        return 0;
    }
    errmsg_set(msg,
               "%s has been replaced. To use it instead of the new disk, "
               "unmount that, remove %s, and restart",
               disk->path, memory);
    return -ESTALE;
}

#include "ctl/server/server_successor.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>

#include "cli/node_files.h"
#include "common/fd_io.h"
#include "ctl/host/host_control.h"
#include "ctl/host/host_copy.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_serial.h"
#include "ctl/server/server_state.h"

/* The steps after the decision, which can be repeated. */
static int complete(struct server_disks *disks,
                    const struct server_disk *new,
                    uint32_t node,
                    struct errmsg *msg)
{
    const char *copy = server_files_copy(disks, new);
    const char *data = server_files_data(
        disks, &(struct server_disk){ .path = new->path, .node = node });
    int rc = host_copy_release(copy, msg);

    server_state_expect(disks, new, node);
    return rc != 0
               ? rc
               : server_files_describe(
                     rename(copy, data) == 0 ? fd_sync_parent(data) : -errno,
                     data, msg);
}

/* The history and the node's settings are outside its data directory. */
static int copy_files(struct server_disks *disks,
                      const struct server_disk *old,
                      const struct server_disk *new,
                      struct errmsg *msg)
{
    const struct server_disk as_new = { .config = new->config,
                                        .node = old->node };
    const char *history = server_files_path(disks, new->path, SERVER_HISTORY);
    int rc = disks->history[0] != '\0'
                 ? node_files_put(history, disks->history, msg)
                 : server_files_remove(history, msg);

    return rc != 0 || disks->config != nullptr
               ? rc
               : node_files_copy(server_files_node_conf(&disks->arena, old),
                                 server_files_node_conf(&disks->arena, &as_new),
                                 msg);
}

int server_successor_switch(struct server_disks *disks,
                            struct server_disk *old,
                            struct server_disk *new,
                            const char *address,
                            struct errmsg *msg)
{
    uint32_t node = old->node;
    int rc = server_disks_furnish(disks, new, node, address, msg);

    assert(old->state == DISK_OPEN && node != 0);
    if (rc == 0) {
        rc = copy_files(disks, old, new, msg);
    }
    if (rc == 0) {
        rc = server_serial_assign(disks, new, node, true, msg);
    }
    if (rc == 0) {
        rc = complete(disks, new, node, msg);
        server_disks_release(disks, old);
        server_disks_release(disks, new);
    }
    return rc;
}

struct server_disk *server_successor_resume(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->record->n_disks; i++) {
        uint32_t node = disks->record->disks[i].node;
        const char *path = server_serial_find_successor(disks, node);
        struct errmsg why = { "" };
        struct server_disk *new;

        if (path == nullptr || server_files_is_missing(server_files_path(
                                   disks, path, HOST_INCOMING))) {
            continue;
        }
        if (server_disks_get(disks, path, &new, &why) == 0 &&
            new->state == DISK_ABSENT &&
            complete(disks, new, node, &why) == 0) {
            return new;
        }
        (void)fprintf(stderr, "warning: %s cannot take over its node: %s\n",
                      path, why.text);
    }
    return nullptr;
}

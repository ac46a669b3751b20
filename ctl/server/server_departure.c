#include "ctl/server/server_departure.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/clock.h"
#include "ctl/server/key_links.h"
#include "ctl/server/server_address.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"

constexpr int ERASE_MS = 30000;

struct erasure {
    struct server_disks *disks; /* borrowed */
    struct server_disk old;
};

/* The directory that has the keys in use; NULL: no disk works. */
static const char *find_keeper(struct server_disks *disks)
{
    return disks->is_sealed ? disks->record->dir : server_copies_dir(disks);
}

struct server_departure server_departure_plan(struct server_disks *disks,
                                              uint32_t node)
{
    const struct local_disk *disk = local_server_disk(disks->record, node);
    const char *store = disks->is_sealed ? disks->record->dir : disks->config;

    /* A node's identity comes into the store when its disk gives up the keys.
     */
    return (struct server_departure){
        .node = node,
        .path = disk != nullptr ? disk->path : nullptr,
        .may_have_keys =
            store == nullptr ||
            server_files_is_missing(arena_printf(
                &disks->arena, "%s/node-%" PRIu32 ".pem", store, node)),
    };
}

/* child_main_fn */
static int erase(const struct child *child)
{
    const struct erasure *erasure = child->context;
    const struct server_disk *old = &erasure->old;
    struct server_disks *disks = erasure->disks;
    const char *const dirs[] = {
        old->config,
        server_files_data(disks, old),
        server_files_path(disks, old->path, SERVER_REPLACED),
    };
    struct key_store store = { .dir = find_keeper(disks) };
    struct errmsg why = { "" };
    char *address;
    /* Another disk may be mounted there by now. */
    int rc =
        store.dir == nullptr || server_files_is_missing(
                                    server_files_node_conf(&disks->arena, old))
            ? -ENODEV
            : server_address_read(disks, old, &address, &why);

    for (size_t i = 0; i < sizeof dirs / sizeof *dirs && rc == 0; i++) {
        if (!server_files_is_missing(dirs[i])) {
            rc = key_links_erase(&store, dirs[i], false, &why);
        }
    }
    if (rc != 0 && why.text[0] != '\0') {
        (void)fprintf(stderr, "warning: cannot erase the keys on %s: %s\n",
                      old->path, why.text);
    }
    arena_close(&store.arena);
    return rc == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* The disk may hang, so only a child accesses it. */
static bool try_to_erase(struct server_nodes *nodes,
                         const struct server_departure *departure)
{
    struct server_disks *disks = &nodes->disks;
    struct erasure erasure = {
        disks,
        { .path = departure->path,
          .node = departure->node,
          .config = server_files_path(disks, departure->path, SERVER_CONFIG) },
    };
    struct child child = { .main = erase, .context = &erasure };
    int64_t deadline_ms = clock_mono_ms() + ERASE_MS;
    int rc = 0;

    children_add(&nodes->children, &child);
    while (rc == 0 && child.n_ends == 0 && clock_mono_ms() < deadline_ms) {
        rc = server_nodes_poll(nodes);
    }
    children_abandon(&nodes->children, &child);
    return child.n_ends > 0 && child.status == 0;
}

const char *server_departure_run(struct server_nodes *nodes,
                                 const struct server_departure *departure)
{
    const struct server_disk *disk =
        departure->path != nullptr
            ? server_disks_at(&nodes->disks, departure->path)
            : nullptr;

    if (!departure->may_have_keys) {
        return "";
    }
    if (departure->path != nullptr && nodes->disks.config == nullptr &&
        (disk == nullptr || disk->state == DISK_ABSENT) &&
        try_to_erase(nodes, departure)) {
        return " The keys on the old disk have been erased.";
    }
    return " The old disk may still have authority.pem, admin.pem and "
           "data.key, "
           "with which its holder can administer this server and read all "
           "files, also encrypted ones. Erase or destroy it, or keep it.";
}

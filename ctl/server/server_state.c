#include "ctl/server/server_state.h"

#include <assert.h>
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "cli/node_files.h"
#include "ctl/host/host_copy.h"
#include "ctl/host/host_mounts.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_keys.h"

static_assert(LOCAL_SERVER_DISKS_MAX >= HOST_DISKS_MAX,
              "each disk needs a line");

/* Remove the entries that have `node` or `path`. */
static void drop_from(struct local_disk *list,
                      size_t *n,
                      uint32_t node,
                      const char *path)
{
    size_t n_kept = 0;

    for (size_t i = 0; i < *n; i++) {
        if (list[i].node != node && strcmp(list[i].path, path) != 0) {
            list[n_kept++] = list[i];
        }
    }
    *n = n_kept;
}

static void drop(struct local_server *record, uint32_t node, const char *path)
{
    drop_from(record->disks, &record->n_disks, node, path);
    drop_from(record->replaced, &record->n_replaced, node, path);
}

static void warn(const struct errmsg *why)
{
    (void)fprintf(stderr,
                  "warning: cannot record the server on this machine: %s\n",
                  why->text);
}

static void save(const struct local_server *record)
{
    struct errmsg why = { "" };

    if (record->dir != nullptr && local_server_save(record, &why) != 0) {
        warn(&why);
    }
}

/* --------------------------------------------------------- former clusters */

static struct local_server *find_at(struct server_disks *disks,
                                    const char *path)
{
    return local_server_find((struct local_server_query){ .path = path },
                             &disks->arena);
}

/* Whether the owner has removed the directory, or has mounted an empty
 * filesystem there. An empty bind mount may show a mount point without its
 * disk. */
static bool is_discarded(const struct local_disk *disk, struct arena *arena)
{
    struct host_mount mount = host_mounts_find(disk->path, arena);
    uint32_t node;

    if (strcmp(mount.point, disk->mount_point) != 0) {
        return false;
    }
    if (server_files_is_missing(disk->path)) {
        return mount.is_whole || strcmp(mount.point, "/") == 0;
    }
    return mount.is_whole && strcmp(mount.point, disk->path) == 0 &&
           server_files_read_node(disk->path, &node, nullptr) == 0 && node == 0;
}

struct local_server *server_state_find_expected(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        const char *path = disks->list[i].path;
        struct local_server *record = find_at(disks, path);

        for (size_t j = 0; record != nullptr && j < record->n_disks; j++) {
            const struct local_disk *disk = &record->disks[j];

            if ((disk->is_added || strcmp(disk->path, path) == 0) &&
                !is_discarded(disk, &disks->arena)) {
                return record;
            }
        }
    }
    return nullptr;
}

void server_state_forget_former(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        struct local_server *record = find_at(disks, disks->list[i].path);

        if (record == nullptr ||
            local_server_is_running(record->dir, &disks->arena)) {
            continue;
        }
        drop(record, 0, disks->list[i].path);
        if (record->n_disks > 0) {
            save(record);
        } else if (!server_files_is_missing(server_files_path(
                       disks, record->dir, NODE_FILES_KEYS))) {
            /* Its disks may only have been put aside, and need these keys. */
            (void)unlink(server_files_path(disks, record->dir, "record"));
        } else {
            (void)!host_copy_remove(record->dir, nullptr);
        }
    }
}

/* ------------------------------------------------------------ this cluster */

const char *server_state_path(struct server_disks *disks, const char *name)
{
    return disks->record != nullptr && disks->record->dir != nullptr
               ? server_files_path(disks, disks->record->dir, name)
               : nullptr;
}

const char *server_state_notified(struct server_disks *disks)
{
    const char *home = local_server_home(&disks->arena);

    return home != nullptr ? server_files_path(disks, home, "notified")
                           : nullptr;
}

int server_state_open(struct server_disks *disks, struct errmsg *msg)
{
    int fd;

    assert(disks->cluster != 0 && disks->record_lock < 0);
    if (disks->record == nullptr) {
        disks->record = ARENA_NEW(&disks->arena, struct local_server, 1);
        disks->record->cluster = disks->cluster;
    }
    disks->record->host = disks->host;
    fd = local_server_lock(disks->record, &disks->arena);
    if (fd == -EBUSY) {
        errmsg_set(
            msg,
            "other disks of this cluster are in use by another gabion server");
        return fd;
    }
    if (fd < 0) {
        warn(&(struct errmsg){ "set XDG_STATE_HOME to a writable directory" });
    } else {
        disks->record_lock = fd;
    }
    return 0;
}

/* Sealed keys are there already. With --dir, the owner has chosen their only
 * place. */
static int copy_files(struct server_disks *disks,
                      const char *config,
                      struct errmsg *msg)
{
    static const char *const names[] = { SERVER_CONF, "admin.pem",
                                         "authority.pem" };
    size_t n = disks->is_sealed ? 1 : sizeof names / sizeof *names;
    int rc = 0;

    for (size_t i = 0; i < n && rc == 0; i++) {
        const char *from = server_files_path(disks, config, names[i]);
        const char *to = server_state_path(disks, names[i]);

        if (disks->config == nullptr) {
            rc = node_files_copy(from, to, msg);
        } else if (strcmp(local_path_canonical(from, &disks->arena),
                          local_path_canonical(to, &disks->arena)) != 0) {
            rc = server_files_put_link(from, to, msg);
        }
    }
    return rc;
}

/* The link's target is a node's id, or ANY_SURVIVOR. A link needs no block, so
 * it can be replaced on a full filesystem. */
#define SURVIVOR     "survivor"
#define ANY_SURVIVOR "either"

static bool has_survivor(struct server_disks *disks, const char *name)
{
    const char *path = server_state_path(disks, SURVIVOR);
    char target[16] = "";

    return path != nullptr && readlink(path, target, sizeof target - 1) > 0 &&
           strcmp(target, name) == 0;
}

static int put_survivor(struct server_disks *disks,
                        const char *name,
                        struct errmsg *msg)
{
    const char *path = server_state_path(disks, SURVIVOR);
    int rc;

    if (path == nullptr) {
        return server_files_describe(-EACCES, SURVIVOR, msg);
    }
    rc = has_survivor(disks, name) ? 0 : server_files_put_link(name, path, msg);
    return rc == 0 ? server_files_sync_name(path, msg) : rc;
}

int server_state_name_survivor(struct server_disks *disks,
                               uint32_t node,
                               struct errmsg *msg)
{
    return put_survivor(disks, arena_printf(&disks->arena, "%" PRIu32, node),
                        msg);
}

bool server_state_may_survive(struct server_disks *disks, uint32_t node)
{
    return has_survivor(disks, ANY_SURVIVOR) ||
           has_survivor(disks, arena_printf(&disks->arena, "%" PRIu32, node));
}

void server_state_explain(struct server_disks *disks,
                          const struct server_disk *disk,
                          const char *reason)
{
    const struct local_disk *known =
        local_server_disk_at(disks->record, disk->path);
    const char *path =
        known != nullptr ? local_server_reason_path(disks->record, known->node,
                                                    &disks->arena)
                         : nullptr;

    if (path != nullptr &&
        (reason == nullptr || node_files_put(path, reason, nullptr) != 0)) {
        (void)unlink(path);
    }
}

/* Become the server that commands prefer, unless that one is running. */
static int claim_current(struct server_disks *disks, struct errmsg *msg)
{
    const char *link = server_state_path(disks, "../" LOCAL_SERVER_CURRENT);

    return local_server_is_running(link, &disks->arena)
               ? 0
               : server_files_put_link(disks->record->dir, link, msg);
}

/* If the operands had only paths that the record has forgotten, a start would
 * create a new cluster on them. */
static void remember_path(struct local_server *record, uint32_t node)
{
    const struct local_disk *old = local_server_disk(record, node);

    if (old != nullptr && record->n_replaced < LOCAL_SERVER_DISKS_MAX) {
        record->replaced[record->n_replaced++] = *old;
    }
}

/* While a node is on an added disk, its former paths stay in the record. */
static void record_disk(struct server_disks *disks,
                        const struct server_disk *disk,
                        uint32_t node)
{
    struct local_server *record = disks->record;

    remember_path(record, node);
    drop_from(record->replaced, &record->n_replaced, disk->is_added ? 0 : node,
              disk->path);
    drop_from(record->disks, &record->n_disks, node, disk->path);
    if (record->n_disks < LOCAL_SERVER_DISKS_MAX) {
        record->disks[record->n_disks++] = (struct local_disk){
            .node = node,
            .is_added = disk->is_added,
            .path = disk->path,
            .mount_point = host_mounts_find(disk->path, &disks->arena).point,
        };
    }
}

void server_state_expect(struct server_disks *disks,
                         const struct server_disk *disk,
                         uint32_t node)
{
    record_disk(disks, disk, node);
    save(disks->record);
}

/* Polling the files would stall the server on a disk that hangs. */
static int watch(struct server_disks *disks, const char *dir)
{
    int id;

    if (disks->file_watch < 0) {
        disks->file_watch = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    }
    id = disks->file_watch >= 0
             ? inotify_add_watch(disks->file_watch, dir,
                                 IN_CLOSE_WRITE | IN_MOVED_TO)
             : -1;
    if (id < 0) {
        (void)fprintf(stderr,
                      "warning: cannot watch %s, so send SIGHUP after "
                      "changing a key or the policy: %s\n",
                      dir, err_text(-errno));
    }
    return id < 0 ? 0 : id;
}

static void watch_files(struct server_disks *disks)
{
    disks->store_watch = watch(disks, disks->record->dir);
    for (size_t i = 0; i < disks->n && disks->store_watch != 0; i++) {
        struct server_disk *disk = &disks->list[i];

        if (disk->state == DISK_ACTIVE) {
            (void)watch(disks, disk->config);
            disk->map_watch = watch(disks, server_files_data(disks, disk));
        }
    }
}

/* Unless the keys are sealed, the server's directory only has copies. */
static bool changes_key(const struct server_disks *disks,
                        const struct inotify_event *event)
{
    return (event->mask & IN_Q_OVERFLOW) != 0 ||
           (event->len > 0 &&
            (disks->is_sealed || event->wd != disks->store_watch) &&
            fnmatch("@(admin.pem|authority.pem|" NODE_FILES_KEYS ")",
                    event->name, FNM_EXTMATCH) == 0);
}

void server_state_follow(struct server_disks *disks)
{
    alignas(struct inotify_event) char events[4096];
    bool has_new_map[HOST_DISKS_MAX] = { false };
    bool has_changed = false;
    ssize_t size;

    while (disks->file_watch >= 0 &&
           (size = read(disks->file_watch, events, sizeof events)) > 0) {
        for (const char *at = events; at < events + size;) {
            const struct inotify_event *event = (const void *)at;
            bool is_map = event->len > 0 && strcmp(event->name, "map") == 0;

            has_changed |= changes_key(disks, event);
            for (size_t i = 0; i < disks->n && is_map; i++) {
                has_new_map[i] |= event->wd == disks->list[i].map_watch;
            }
            at += sizeof *event + event->len;
        }
    }
    if (has_changed) {
        server_state_publish(disks);
    }
    for (size_t i = 0; i < disks->n; i++) {
        if (has_new_map[i] && disks->list[i].state == DISK_ACTIVE) {
            server_keys_follow_map(disks, &disks->list[i]);
        }
    }
}

void server_state_publish(struct server_disks *disks)
{
    const char *config = server_copies_dir(disks);
    struct errmsg why = { "" };
    size_t n_active = 0;

    if (config == nullptr) {
        return;
    }
    disks->files = config;
    disks->seeds = server_disks_list_seeds(disks, HOST_DISKS_MAX);
    disks->record->issuer = disks->issuer;
    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].state == DISK_ACTIVE) {
            record_disk(disks, &disks->list[i], disks->list[i].node);
            n_active++;
        }
    }
    if (disks->config == nullptr && disks->record_lock >= 0) {
        watch_files(disks);
    }
    server_keys_update(disks);
    if (disks->record_lock < 0) {
        return;
    }
    if (n_active > 1 && put_survivor(disks, ANY_SURVIVOR, &why) != 0) {
        warn(&why);
    }
    if (copy_files(disks, config, &why) != 0 ||
        claim_current(disks, &why) != 0) {
        warn(&why);
    } else if (disks->config == nullptr) {
        disks->files = disks->record->dir;
    }
    save(disks->record);
}

void server_state_forget_node(struct server_disks *disks, uint32_t node)
{
    remember_path(disks->record, node);
    drop_from(disks->record->disks, &disks->record->n_disks, node, "");
    save(disks->record);
}

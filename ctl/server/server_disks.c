#include "ctl/server/server_disks.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "cli/fstab.h"
#include "cli/local_path.h"
#include "cli/node_files.h"
#include "cluster/map/pair.h"
#include "ctl/host/host_container.h"
#include "ctl/server/key_store.h"
#include "ctl/server/server_address.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_create.h"
#include "ctl/server/server_files.h"
#include "ctl/server/server_history.h"
#include "ctl/server/server_keys.h"
#include "ctl/server/server_serial.h"
#include "ctl/server/server_state.h"
#include "ctl/server/server_successor.h"

/* ---------------------------------------------------------------- the list */

struct server_disk *server_disks_find(struct server_disks *disks, uint32_t node)
{
    assert(node != 0);
    for (size_t i = 0; i < disks->n; i++) {
        if (disks->list[i].node == node) {
            return &disks->list[i];
        }
    }
    return nullptr;
}

struct server_disk *server_disks_at(struct server_disks *disks,
                                    const char *path)
{
    for (size_t i = 0; i < disks->n; i++) {
        if (strcmp(disks->list[i].path, path) == 0) {
            return &disks->list[i];
        }
    }
    return nullptr;
}

int server_disks_get(struct server_disks *disks,
                     const char *path,
                     struct server_disk **ret_disk,
                     struct errmsg *msg)
{
    int rc = host_disks_check_plain(path, msg);

    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        const struct server_disk *other = &disks->list[i];

        if (strcmp(other->path, path) == 0) {
            *ret_disk = &disks->list[i];
            return 0;
        }
        /* An added one that is absent may be left from a refused request. */
        if (!other->is_added || other->state != DISK_ABSENT) {
            rc = host_disks_check_apart(other->path, path, msg);
        }
    }
    if (rc == 0 && disks->n == HOST_DISKS_MAX) {
        errmsg_set(msg, "a server has at most %u disks", HOST_DISKS_MAX);
        rc = -EINVAL;
    }
    if (rc == 0) {
        disks->list[disks->n] =
            (struct server_disk){ .path = arena_strdup(&disks->arena, path),
                                  .is_added = true,
                                  .lock = -1 };
        *ret_disk = &disks->list[disks->n++];
    }
    return rc;
}

const char *server_disks_list_seeds(struct server_disks *disks, size_t n_max)
{
    const char *list = nullptr;

    for (size_t i = 0; i < disks->n && n_max > 0; i++) {
        const char *address = disks->list[i].address;

        if (disks->list[i].state == DISK_ACTIVE ||
            disks->list[i].state == DISK_SUSPECT) {
            list = list == nullptr
                       ? address
                       : arena_printf(&disks->arena, "%s,%s", list, address);
            n_max--;
        }
    }
    return list;
}

int server_disks_check_volumes(const struct server_disks *disks,
                               struct errmsg *msg)
{
    const char *dirs[HOST_DISKS_MAX + 2];
    size_t n = 0;

    for (size_t i = 0; i < disks->n; i++) {
        if (disks->cluster == 0 || disks->list[i].lock >= 0) {
            dirs[n++] = disks->list[i].path;
        }
    }
    if (disks->config != nullptr) {
        dirs[n++] = disks->config;
    }
    if (disks->metadata != nullptr) {
        dirs[n++] = disks->metadata;
    }
    return host_container_check(dirs, n, stderr, msg);
}

/* ------------------------------------------------------------------ states */

static void unlock(struct server_disk *disk)
{
    if (disk->lock >= 0) {
        (void)close(disk->lock);
        disk->lock = -1;
    }
}

static int lock(struct server_disk *disk, struct errmsg *msg)
{
    disk->lock = open(disk->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (disk->lock < 0) {
        return server_files_describe(-errno, disk->path, msg);
    }
    if (flock(disk->lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        errmsg_set(msg, "%s is in use by another gabion server", disk->path);
        unlock(disk);
        return -EBUSY;
    }
    return 0;
}

void server_disks_suspect(struct server_disk *disk, bool is_suspect)
{
    assert(disk->state == (is_suspect ? DISK_ACTIVE : DISK_SUSPECT));
    unlock(disk);
    disk->state =
        !is_suspect && lock(disk, nullptr) == 0 ? DISK_ACTIVE : DISK_SUSPECT;
}

void server_disks_release(struct server_disks *disks, struct server_disk *disk)
{
    unlock(disk);
    if (disks->issuer == disk->node) {
        disks->issuer = 0;
    }
    *disk = (struct server_disk){ .path = disk->path,
                                  .is_added = disk->is_added,
                                  .refusal = disk->refusal,
                                  .lock = -1 };
}

void server_disks_leave_out(struct server_disks *disks,
                            struct server_disk *disk,
                            const struct errmsg *why)
{
    bool has_node = disk->node != 0;

    if (disk->refusal == nullptr || strcmp(disk->refusal, why->text) != 0) {
        (void)fprintf(stderr, "warning: a disk is left out: %s\n", why->text);
        disk->refusal = arena_strdup(&disks->arena, why->text);
    }
    server_disks_release(disks, disk);
    disk->is_refused = has_node;
}

int server_disks_scan(struct server_disks *disks,
                      struct server_disk *disk,
                      struct errmsg *msg)
{
    uint32_t node;
    int rc = server_files_read_node(disk->path, &node, msg);

    assert(disk->state == DISK_ABSENT);
    assert(disk->lock < 0 && disk->node == 0 && disk->history == nullptr);
    if (rc == 0 && node != 0) {
        rc = server_files_check_data(disk->path, node, msg);
    }
    if (rc == 0 && node != 0) {
        const struct server_disk *twin = server_disks_find(disks, node);

        if (twin != nullptr) {
            errmsg_set(msg,
                       "%s and %s both have node %" PRIu32
                       ": leave out the one that was replaced, or is of "
                       "another cluster",
                       twin->path, disk->path, node);
            rc = -EEXIST;
        }
    }
    if (rc == 0) {
        rc = lock(disk, msg);
    }
    if (rc == 0) {
        disk->state = DISK_OPEN;
        disk->node = node;
        disk->config = server_files_config(disks, disk);
    }
    return rc;
}

int server_disks_furnish(struct server_disks *disks,
                         const struct server_disk *disk,
                         uint32_t node,
                         const char *address,
                         struct errmsg *msg)
{
    int rc = server_copies_restore(disks, disk->config, msg);

    assert(disk->state == DISK_OPEN && disk->node == 0);
    /* A disk without a vault causes a deal. */
    if (rc == 0 && disks->is_sealed) {
        rc = server_files_remove(
            server_files_path(disks, disk->config, KEY_STORE_VAULT), msg);
    }
    for (size_t i = 0; i < disks->n && rc == 0; i++) {
        const struct server_disk *other = &disks->list[i];

        if (other == disk ||
            (other->node != 0 && other->state != DISK_SUSPECT)) {
            rc = node_files_add_node(other->config, node, address, msg);
        }
    }
    return rc;
}

int server_disks_assign(struct server_disks *disks,
                        struct server_disk *disk,
                        uint32_t node,
                        const char *address,
                        struct errmsg *msg)
{
    int rc = server_disks_furnish(disks, disk, node, address, msg);

    assert(server_disks_find(disks, node) == nullptr);
    disk->node = node;
    return rc == 0 ? server_files_make_dir(server_files_data(disks, disk), msg)
                   : rc;
}

/* -------------------------------------------------------------- activation */

static bool is_pending(const struct server_disk *disk)
{
    return disk->state == DISK_OPEN && disk->node != 0;
}

/* A full disk can serve without the mark. */
static void mark_config(struct server_disks *disks,
                        const struct server_disk *disk)
{
    const char *mark = server_files_path(disks, disk->config, PAIR_SERVER_MARK);
    struct errmsg why = { "" };

    if (server_files_is_missing(mark) && node_files_put(mark, "", &why) != 0) {
        (void)fprintf(stderr, "warning: %s\n", why.text);
    }
}

/* Bring the files of the disk's node up to date. */
static int prepare(struct server_disks *disks,
                   struct server_disk *disk,
                   struct errmsg *msg)
{
    char *address = nullptr;
    /* A replaced disk, or that of another cluster, must get no keys. */
    int rc = server_address_read(disks, disk, &address, msg);

    if (rc != -EEXIST) {
        rc = server_serial_check(disks, disk, msg);
    }
    if (rc == 0) {
        rc = server_keys_furnish(disks, disk, msg);
    }
    if (rc == 0) {
        rc = server_copies_restore(disks, disk->config, msg);
    }
    if (rc == 0) {
        rc = server_address_read(disks, disk, &address, msg);
    }
    if (rc == 0) {
        server_serial_remember(disks, disk);
        rc = node_files_move_host(disk->config, address, disks->host, msg);
    }
    if (rc == 0) {
        disk->address = server_address_at(disks, rpc_address_port(address));
        rc = server_files_write_conf(disks, disk, disk->address, msg);
    }
    if (rc == 0) {
        mark_config(disks, disk);
    }
    return rc;
}

/* The pending disk with the lowest node, or NULL. */
static struct server_disk *next_pending(struct server_disks *disks)
{
    struct server_disk *next = nullptr;

    for (size_t i = 0; i < disks->n; i++) {
        struct server_disk *disk = &disks->list[i];

        if (is_pending(disk) && (next == nullptr || disk->node < next->node)) {
            next = disk;
        }
    }
    return next;
}

/* The node becomes the issuer if there is none. */
static int enable(struct server_disks *disks,
                  struct server_disk *disk,
                  struct errmsg *msg)
{
    const char *authority =
        server_files_path(disks, disk->config, "authority.pem");
    int rc = node_files_set(disk->config, disk->node, "authority",
                            disks->issuer == 0 ? authority : nullptr, msg);

    assert(strcmp(disk->history, disks->history) == 0); /* P1 */
    assert(disk->lock >= 0 && disk->address != nullptr);
    if (rc == 0) {
        disk->state = DISK_ACTIVE;
        disks->issuer = disks->issuer != 0 ? disks->issuer : disk->node;
    }
    return rc;
}

int server_disks_activate(struct server_disks *disks, struct errmsg *msg)
{
    struct server_disk *disk;
    int rc;

    for (size_t i = 0; i < disks->n; i++) {
        disk = &disks->list[i];
        if (is_pending(disk) && prepare(disks, disk, msg) != 0) {
            server_disks_leave_out(disks, disk, msg);
        }
    }
    rc = server_history_admit(disks, msg);
    while ((disk = next_pending(disks)) != nullptr) {
        if (rc != 0) {
            server_disks_release(disks, disk);
        } else if (enable(disks, disk, msg) != 0) {
            server_disks_leave_out(disks, disk, msg);
        }
    }
    server_state_publish(disks);
    return rc;
}

/* --------------------------------------------------------------- the start */

#define LOCKED "%s is locked by another process"

/* Resolve --dir or --metadata. `path` may be NULL. */
static int resolve(struct server_disks *disks,
                   const char *path,
                   const char **ret_path,
                   struct errmsg *msg)
{
    int rc;

    if (path == nullptr) {
        return 0;
    }
    *ret_path = local_path_canonical(path, &disks->arena);
    rc = fstab_check_mounted(path, msg);
    return rc == 0 ? host_disks_check_plain(*ret_path, msg) : rc;
}

/* --add and --replace may repeat an operand. Their directories get `is_named`,
 * by the index of the disk. */
static int list_dirs(struct server_disks *disks,
                     bool *is_named,
                     struct errmsg *msg)
{
    const struct server_options *options = disks->options;
    int rc = resolve(disks, options->config, &disks->config, msg);

    if (rc == 0) {
        rc = resolve(disks, options->metadata, &disks->metadata, msg);
    }
    if (rc == 0 && disks->metadata != nullptr &&
        access(disks->metadata, X_OK) != 0) {
        rc = server_files_describe(-errno, disks->metadata, msg);
    }
    for (size_t i = 0; i < options->n_dirs && rc == 0; i++) {
        const char *path =
            local_path_canonical(options->dirs[i].path, &disks->arena);
        struct server_disk *disk;

        rc = server_disks_get(disks, path, &disk, msg);
        if (rc == 0) {
            bool is_option = options->dirs[i].use != SERVER_IGNORE;

            if (!disk->is_added && is_named[disk - disks->list] == is_option) {
                rc = host_disks_check_apart(path, path, msg);
            }
            is_named[disk - disks->list] |= is_option;
            disk->is_added = false;
        }
    }
    return rc;
}

/* Whether the machine's record shows that a lock on the disk is not that of its
 * server. It may then pass, as when a hung process ends. */
static bool may_await_lock(struct server_disks *disks,
                           const struct server_disk *disk)
{
    const struct local_server *record = local_server_find(
        (struct local_server_query){ .path = disk->path }, &disks->arena);

    return record != nullptr &&
           !local_server_is_running(record->dir, &disks->arena);
}

/* Open the disks from index `first` on that have nodes. Sets `*locked` to the
 * path of one that is left out because it is locked. */
static int scan_from(struct server_disks *disks,
                     size_t first,
                     const bool *is_named,
                     const char **locked,
                     struct errmsg *msg)
{
    for (size_t i = first; i < disks->n; i++) {
        struct server_disk *disk = &disks->list[i];
        int rc = server_disks_scan(disks, disk, msg);

        if (rc == -EBUSY && may_await_lock(disks, disk)) {
            errmsg_set(msg, LOCKED, disk->path);
            server_disks_leave_out(disks, disk, msg);
            disk->is_refused = true;
            *locked = disk->path;
            continue;
        }
        if (rc == -EBUSY || rc == -EEXIST) {
            return rc;
        }
        if (rc == 0 &&
            access(server_files_path(disks, disk->config, SERVER_CREATING),
                   F_OK) == 0) {
            errmsg_set(msg, "the creation of the cluster was interrupted: list "
                            "the disks as before");
            return -EINVAL;
        }
        if (rc == 0 && disk->node == 0) {
            errmsg_set(msg,
                       "%s is empty: mount its disk or, if it is a new one, "
                       "run 'gabion disk replace %s' or 'gabion disk add %s'",
                       disk->path, disk->path, disk->path);
        }
        if (disk->node == 0 && is_named[i]) {
            server_disks_release(disks, disk);
        } else if (disk->node == 0) {
            server_disks_leave_out(disks, disk, msg);
        }
    }
    return 0;
}

/* Find the machine's record: that of the disks' cluster or, if they are all
 * missing, the one with their paths. */
static struct local_server *find_record(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        char *address;

        if (disks->list[i].node != 0 &&
            server_address_read(disks, &disks->list[i], &address,
                                &(struct errmsg){ "" }) == 0) {
            return local_server_find(
                (struct local_server_query){ .cluster = disks->cluster },
                &disks->arena);
        }
    }
    return server_state_find_expected(disks);
}

/* Open the disks that `gabion disk` has added, instead of those that they have
 * replaced. */
static int scan_added(struct server_disks *disks,
                      const bool *is_named,
                      const char **locked,
                      struct errmsg *msg)
{
    const struct local_server *record = disks->record;
    size_t n_listed = disks->n;
    struct server_disk *successor = server_successor_resume(disks);
    int rc = 0;

    disks->cluster = record->cluster;
    for (size_t i = 0; i < n_listed; i++) {
        struct server_disk *disk = &disks->list[i];

        if (is_pending(disk) && server_serial_check(disks, disk, msg) != 0) {
            server_disks_leave_out(disks, disk, msg);
        }
    }
    if (successor != nullptr && successor < &disks->list[n_listed]) {
        rc = server_disks_scan(disks, successor, msg);
        rc = rc == -EBUSY && may_await_lock(disks, successor) ? -EAGAIN : rc;
    }
    for (size_t i = 0; i < record->n_disks && rc == 0; i++) {
        struct server_disk *disk;

        if (record->disks[i].is_added) {
            rc = server_disks_get(disks, record->disks[i].path, &disk, msg);
        }
    }
    return rc == 0 ? scan_from(disks, n_listed, is_named, locked, msg) : rc;
}

static int open_existing(struct server_disks *disks,
                         const bool *is_named,
                         struct errmsg *msg)
{
    const char *locked = nullptr;
    int rc = scan_from(disks, 0, is_named, &locked, msg);

    if (rc == 0) {
        rc = server_copies_rebuild_conf(disks, msg);
    }
    disks->record = find_record(disks);
    if (rc == 0 && disks->record != nullptr) {
        rc = scan_added(disks, is_named, &locked, msg);
    }
    if (rc != 0 || next_pending(disks) != nullptr) {
        return rc;
    }
    if (locked != nullptr) {
        errmsg_set(msg, "none of the disks can be used: " LOCKED, locked);
        return -EAGAIN;
    }
    if (disks->record != nullptr) {
        errmsg_set(msg,
                   "this machine has served a cluster from these directories, "
                   "but none of its disks can be used: mount them. To create a "
                   "new, empty cluster instead, first run 'rm %s/record'",
                   disks->record->dir);
    } else {
        errmsg_set(
            msg, "none of the disks can be used: check that they are mounted");
    }
    return -ENOENT;
}

int server_disks_open(struct server_disks *disks,
                      const struct server_options *options,
                      struct errmsg *msg)
{
    bool is_named[HOST_DISKS_MAX] = { false };
    int rc;

    *disks = (struct server_disks){ .options = options,
                                    .record_lock = -1,
                                    .file_watch = -1 };
    rc = list_dirs(disks, is_named, msg);
    if (rc == 0) {
        rc = server_create_is_due(disks) ? server_create_run(disks, msg)
                                         : open_existing(disks, is_named, msg);
    }
    if (rc == 0) {
        rc = server_address_choose(disks, msg);
    }
    if (rc == 0 && !disks->is_new) {
        rc = server_state_open(disks, msg);
    }
    if (rc == 0) {
        rc = server_keys_open(disks, msg);
    }
    if (rc == 0) {
        rc = server_history_open(disks, msg);
    }
    if (rc == 0) {
        rc = server_disks_activate(disks, msg);
    }
    if (rc == 0 && disks->issuer == 0) {
        errmsg_set(msg, "none of the disks can be used: %s",
                   arena_strdup(&disks->arena, msg->text));
        rc = -ENOENT;
    }
    return rc;
}

void server_disks_close(struct server_disks *disks)
{
    for (size_t i = 0; i < disks->n; i++) {
        unlock(&disks->list[i]);
    }
    if (disks->record_lock >= 0) {
        (void)close(disks->record_lock);
    }
    if (disks->file_watch >= 0) {
        (void)close(disks->file_watch);
    }
    arena_close(&disks->arena);
}

#include "ctl/server/key_links.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "cli/node_files.h"
#include "common/fd_io.h"
#include "common/local_dir.h"
#include "ctl/server/server_files.h"

constexpr unsigned N_NAMES = VAULT_CONFIRMED + 2u;

/* These include drafts, damaged files and the backups of editors. */
#define NODE_IDENTITIES "@(@(node|renewed)-+([0-9])|identity).pem*"
#define SECRETS \
    "@(@(" NODE_FILES_KEYS "|authority.pem|admin.pem)*|" NODE_IDENTITIES ")"
#define SEALING "@(" KEY_STORE_VAULT "|recovery.)*"

bool key_links_is_file(const char *path)
{
    struct stat status;

    return lstat(path, &status) == 0 && S_ISREG(status.st_mode);
}

/* The names that are links in the disk's `config`. */
static const char *name_at(struct key_store *store,
                           const struct server_disk *disk,
                           size_t index)
{
    if (index < VAULT_CONFIRMED) {
        return key_store_names[index];
    }
    return index == VAULT_CONFIRMED
               ? KEY_STORE_RECOVERY
               : arena_printf(&store->arena, "node-%" PRIu32 ".pem",
                              disk->node);
}

static const char *in_data(struct key_store *store,
                           const struct server_disk *disk,
                           const char *name)
{
    return arena_printf(&store->arena,
                        "%s/" SERVER_NODE_PREFIX "%" PRIu32 "/%s", disk->path,
                        disk->node, name);
}

/* ------------------------------------------------------------------ wiping */

/* Open a file that is about to lose its name, for wipe(). */
static int hold(const char *path)
{
    return open(path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
}

/* Overwrite the file's blocks if `rc` shows that it is durably gone, and close
 * it. Returns `rc`. */
static int wipe(int fd, int rc, struct arena *arena)
{
    struct stat status;

    if (fd < 0) {
        return rc;
    }
    if (rc == 0 && fstat(fd, &status) == 0 && status.st_nlink == 0 &&
        fd_pwrite_all(fd, arena_alloc(arena, (size_t)status.st_size),
                      (size_t)status.st_size, 0) == 0) {
        (void)fsync(fd);
    }
    (void)close(fd);
    return rc;
}

int key_links_put_vault(struct key_store *store,
                        const char *config,
                        const struct vault *vault,
                        struct errmsg *msg)
{
    const char *path = key_store_path(store, config, KEY_STORE_VAULT);
    struct vault full = *vault;
    const char *text = nullptr;
    int rc;
    int fd;

    memcpy(full.items, store->items, sizeof full.items);
    rc = vault_print(&full, &store->recovery, &store->arena, &text);
    if (rc != 0) {
        return server_files_describe(rc, path, msg);
    }
    fd = hold(path);
    return wipe(fd, node_files_put(path, text, msg), &store->arena);
}

/* ------------------------------------------------------------------- links */

/* A server that was killed may have left the store's file, or the vault,
 * without a durable name. */
static int sync_places(const char *path, const char *target, struct errmsg *msg)
{
    int rc = server_files_sync_name(target, msg);

    return rc == 0 ? server_files_sync_name(path, msg) : rc;
}

static int put_link(struct key_store *store,
                    const char *path,
                    const char *name,
                    struct errmsg *msg)
{
    const char *target = key_store_path(store, store->dir, name);
    char old[PATH_MAX] = "";
    int rc;
    int fd;

    if (readlink(path, old, sizeof old - 1) > 0 && strcmp(old, target) == 0) {
        return 0;
    }
    fd = hold(path);
    rc = key_links_is_file(path) ? sync_places(path, target, msg) : 0;
    if (rc == 0) {
        rc = server_files_put_link(target, path, msg);
    }
    if (rc == 0) {
        rc = server_files_sync_name(path, msg);
    }
    return wipe(fd, rc, &store->arena);
}

int key_links_add(struct key_store *store,
                  const struct server_disk *disk,
                  struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; i < N_NAMES && rc == 0; i++) {
        const char *name = name_at(store, disk, i);
        const char *path = key_store_path(store, disk->config, name);

        rc = key_links_is_file(path) ? 0 : put_link(store, path, name, msg);
    }
    return rc;
}

/* ------------------------------------------------------------------ moving */

/* Whether the store's file `name` is `path` itself, as through a link. */
static bool is_stored_as(struct key_store *store,
                         const char *path,
                         const char *name)
{
    struct stat stored;
    struct stat status;

    return stat(key_store_path(store, store->dir, name), &stored) == 0 &&
           stat(path, &status) == 0 && stored.st_dev == status.st_dev &&
           stored.st_ino == status.st_ino;
}

/* The identity of a node can be issued again, so it is not set aside. */
static int remove_leftover(struct key_store *store,
                           const char *path,
                           struct errmsg *msg)
{
    const char *name = strrchr(path, '/') + 1;
    bool is_needed = is_stored_as(store, path, name);
    int rc = 0;
    int fd;

    for (size_t i = 0; i < VAULT_CONFIRMED; i++) {
        is_needed |= is_stored_as(store, path, key_store_names[i]);
    }
    if (is_needed || !key_links_is_file(path)) {
        return 0;
    }
    if (fnmatch(NODE_IDENTITIES, name, FNM_EXTMATCH) != 0) {
        rc = key_store_set_aside(store, path, name, msg);
    }
    if (rc == 0) {
        rc = sync_places(path, key_store_path(store, store->dir, "."), msg);
    }
    fd = hold(path);
    return wipe(fd, rc == 0 ? server_files_remove(path, msg) : rc,
                &store->arena);
}

static int remove_leftovers(struct key_store *store,
                            const char *dir,
                            const char *pattern,
                            struct errmsg *msg)
{
    LOCAL_NAMES(names, dir, pattern, alphasort);
    int rc = server_files_describe(names.rc, dir, msg);

    for (size_t i = 0; i < names.n && rc == 0; i++) {
        rc = remove_leftover(
            store, key_store_path(store, dir, names.entries[i]->d_name), msg);
    }
    return rc;
}

int key_links_erase(struct key_store *store,
                    const char *dir,
                    bool with_sealing,
                    struct errmsg *msg)
{
    int rc = key_store_check_replaces(store, dir, msg);

    /* The owner may have copied the store's files without a sync. */
    for (size_t i = 0; i < VAULT_CONFIRMED && rc == 0; i++) {
        rc = server_files_sync(
            key_store_path(store, store->dir, key_store_names[i]), msg);
    }
    if (rc == 0) {
        rc = remove_leftovers(store, dir, SECRETS, msg);
    }
    return rc == 0 && with_sealing ? remove_leftovers(store, dir, SEALING, msg)
                                   : rc;
}

/* A node accepts no link in a data directory that it has yet to initialize. */
int key_links_move_renewed(struct key_store *store,
                           const struct server_disk *disk,
                           struct errmsg *msg)
{
    const char *path = in_data(store, disk, "identity.pem");
    const char *name =
        arena_printf(&store->arena, "renewed-%" PRIu32 ".pem", disk->node);
    int rc =
        key_links_is_file(path) ? key_store_adopt(store, path, name, msg) : 0;

    if (rc == 0) {
        rc = remove_leftover(store, in_data(store, disk, "identity.pem.new"),
                             msg);
    }
    return rc != 0 ||
                   (!key_links_is_file(path) &&
                    server_files_is_missing(in_data(store, disk, "superblock")))
               ? rc
               : put_link(store, path, name, msg);
}

int key_links_move_out(struct key_store *store,
                       const struct server_disk *disk,
                       struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; i < N_NAMES && rc == 0; i++) {
        const char *name = name_at(store, disk, i);
        const char *path = key_store_path(store, disk->config, name);

        /* The store has gathered all but the node's identity. */
        if (key_links_is_file(path)) {
            rc = i == N_NAMES - 1 ? key_store_adopt(store, path, name, msg)
                                  : key_store_set_aside(store, path, name, msg);
        }
        if (rc == 0) {
            rc = put_link(store, path, name, msg);
        }
    }
    if (rc == 0) {
        rc = key_links_move_renewed(store, disk, msg);
    }
    return rc == 0 ? remove_leftovers(store, disk->config, SECRETS, msg) : rc;
}

/* `source` may be NULL. */
static int replace_link(const char *path,
                        const char *source,
                        struct errmsg *msg)
{
    struct stat status;

    if (lstat(path, &status) != 0 || !S_ISLNK(status.st_mode)) {
        return 0;
    }
    return source != nullptr && !server_files_is_missing(source)
               ? node_files_copy(source, path, msg)
               : server_files_describe(unlink(path) == 0 ? 0 : -errno, path,
                                       msg);
}

int key_links_move_in(struct key_store *store,
                      const struct server_disk *disk,
                      struct errmsg *msg)
{
    int rc;

    /* Without a vault, any links are the owner's. */
    if (server_files_is_missing(
            key_store_path(store, disk->config, KEY_STORE_VAULT))) {
        return 0;
    }
    rc = replace_link(in_data(store, disk, "identity.pem"),
                      arena_printf(&store->arena, "%s/renewed-%" PRIu32 ".pem",
                                   store->dir, disk->node),
                      msg);
    for (size_t i = 0; i < N_NAMES && rc == 0; i++) {
        const char *name = name_at(store, disk, i);

        rc = replace_link(key_store_path(store, disk->config, name),
                          i != VAULT_CONFIRMED
                              ? key_store_path(store, store->dir, name)
                              : nullptr,
                          msg);
    }
    return rc;
}

int key_links_resolve(struct key_store *store,
                      const struct server_disk *disk,
                      struct errmsg *msg)
{
    const char *dir = local_path_canonical(store->dir, &store->arena);
    int rc = 0;

    for (size_t i = 0; i < N_NAMES && rc == 0; i++) {
        const char *name = name_at(store, disk, i);
        const char *path = key_store_path(store, disk->config, name);
        const char *source = key_store_path(store, dir, name);

        if (strcmp(local_path_canonical(path, &store->arena), source) == 0) {
            rc = replace_link(path, i != VAULT_CONFIRMED ? source : nullptr,
                              msg);
        }
    }
    return rc;
}

int key_links_retire(struct key_store *store,
                     const struct server_disk *disk,
                     struct errmsg *msg)
{
    const char *conf = key_store_path(store, disk->config, SERVER_CONF);
    int rc = 0;

    /* A link in --dir may lead through the disk's. */
    for (size_t i = 0; i < N_NAMES && rc == 0; i++) {
        const char *name = name_at(store, disk, i);
        const char *path = key_store_path(store, disk->config, name);
        struct stat status;

        if (lstat(key_store_path(store, store->dir, name), &status) != 0 ||
            !S_ISLNK(status.st_mode)) {
            rc = replace_link(path, nullptr, msg);
        }
    }
    return rc == 0 && !is_stored_as(store, conf, SERVER_CONF)
               ? server_files_remove(conf, msg)
               : rc;
}

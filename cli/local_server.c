#include "cli/local_server.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "common/fd_io.h"
#include "common/local_dir.h"

#define NAME "gabion-server"
constexpr unsigned HOMES_MAX = 4;
constexpr unsigned WORDS_MAX = 4;

/* ------------------------------------------------------------------- homes */

/* The best comes first. The last two serve a user without a home directory, as
 * in a container. */
static size_t list_homes(struct arena *arena, const char *ret_homes[HOMES_MAX])
{
    const char *state = getenv("XDG_STATE_HOME"); /* NOLINT: nothing sets it */
    const char *home = getenv("HOME");            /* NOLINT: nothing sets it */
    size_t n = 0;

    if (state != nullptr && state[0] == '/') {
        ret_homes[n++] = arena_printf(arena, "%s/" NAME, state);
    }
    if (geteuid() == 0) {
        ret_homes[n++] = "/var/lib/" NAME;
    } else if (home != nullptr && home[0] == '/') {
        ret_homes[n++] = arena_printf(arena, "%s/.local/state/" NAME, home);
    }
    ret_homes[n++] = arena_printf(arena, "/tmp/" NAME "-%u", geteuid());
    ret_homes[n++] = arena_printf(arena, "/dev/shm/" NAME "-%u", geteuid());
    return n;
}

static bool is_trusted(const char *home)
{
    struct stat status;

    return lstat(home, &status) == 0 && status.st_uid == geteuid() &&
           stat(home, &status) == 0 &&
           (status.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

/* Like mkdir -p. */
static bool make_dirs(const char *path, struct arena *arena)
{
    size_t length = 0;

    while (path[length] != '\0') {
        const char *dir;

        length += 1 + strcspn(path + length + 1, "/");
        dir = arena_copy(arena, path, length);
        if (mkdir(dir, 0700) == 0 && fd_sync_parent(dir) != 0) {
            return false;
        }
    }
    return access(path, W_OK) == 0;
}

const char *local_server_home(struct arena *arena)
{
    const char *homes[HOMES_MAX];
    size_t n = list_homes(arena, homes);

    for (size_t i = 0; i < n; i++) {
        if (make_dirs(homes[i], arena) && is_trusted(homes[i])) {
            return homes[i];
        }
    }
    return nullptr;
}

/* -------------------------------------------------------------- the record */

static void parse_disk(const char *const *words,
                       struct local_disk *list,
                       size_t *n)
{
    if (words[3] != nullptr && *n < LOCAL_SERVER_DISKS_MAX) {
        list[(*n)++] = (struct local_disk){
            .node = (uint32_t)strtoul(words[1], nullptr, 10),
            .is_added = strcmp(words[0], "added") == 0,
            .path = words[2],
            .mount_point = words[3],
        };
    }
}

/* Lines that this release does not know are ignored. */
static void parse_line(struct local_server *server, char *line)
{
    const char *words[WORDS_MAX];
    char *rest = nullptr;

    for (size_t i = 0; i < WORDS_MAX; i++) {
        words[i] = strtok_r(i == 0 ? line : nullptr, " \n", &rest);
    }
    if (words[0] == nullptr || words[1] == nullptr) {
        return;
    }
    if (strcmp(words[0], "cluster") == 0) {
        server->cluster = strtoull(words[1], nullptr, 16);
    } else if (strcmp(words[0], "host") == 0) {
        server->host = words[1];
    } else if (strcmp(words[0], "issuer") == 0) {
        server->issuer = (uint32_t)strtoul(words[1], nullptr, 10);
    } else if (strcmp(words[0], "disk") == 0 ||
               strcmp(words[0], "added") == 0) {
        parse_disk(words, server->disks, &server->n_disks);
    } else if (strcmp(words[0], "replaced") == 0) {
        parse_disk(words, server->replaced, &server->n_replaced);
    }
}

/* Returns NULL if `dir` has no valid record. */
static struct local_server *load(const char *dir, struct arena *arena)
{
    FILE *file = fopen(arena_printf(arena, "%s/record", dir), "re");
    struct local_server *server;
    char *line = nullptr;
    size_t size = 0;

    if (file == nullptr) {
        return nullptr;
    }
    server = ARENA_NEW(arena, struct local_server, 1);
    while (getline(&line, &size, file) > 0) {
        parse_line(server, arena_strdup(arena, line));
    }
    free(line);
    (void)fclose(file);
    return server->cluster != 0 && server->host != nullptr ? server : nullptr;
}

int local_server_save(const struct local_server *server, struct errmsg *msg)
{
    struct arena arena = { 0 };
    const char *text;
    int rc;

    assert(server->dir != nullptr && server->host != nullptr);
    text = arena_printf(&arena,
                        "cluster %016" PRIx64 "\nhost %s\nissuer %" PRIu32 "\n",
                        server->cluster, server->host, server->issuer);
    for (size_t i = 0; i < server->n_disks; i++) {
        const struct local_disk *disk = &server->disks[i];

        text = arena_printf(&arena, "%s%s %" PRIu32 " %s %s\n", text,
                            disk->is_added ? "added" : "disk", disk->node,
                            disk->path, disk->mount_point);
    }
    for (size_t i = 0; i < server->n_replaced; i++) {
        const struct local_disk *disk = &server->replaced[i];

        text = arena_printf(&arena, "%sreplaced %" PRIu32 " %s %s\n", text,
                            disk->node, disk->path, disk->mount_point);
    }
    rc = node_files_put(arena_printf(&arena, "%s/record", server->dir), text,
                        msg);
    arena_close(&arena);
    return rc;
}

const struct local_disk *local_server_disk(const struct local_server *server,
                                           uint32_t node)
{
    for (size_t i = 0; server != nullptr && i < server->n_disks; i++) {
        if (server->disks[i].node == node) {
            return &server->disks[i];
        }
    }
    return nullptr;
}

const struct local_disk *local_server_disk_at(const struct local_server *server,
                                              const char *path)
{
    for (size_t i = 0; server != nullptr && i < server->n_disks; i++) {
        if (strcmp(server->disks[i].path, path) == 0) {
            return &server->disks[i];
        }
    }
    return nullptr;
}

bool local_server_has_replaced(const struct local_server *server,
                               const char *path)
{
    for (size_t i = 0; i < server->n_replaced; i++) {
        if (strcmp(server->replaced[i].path, path) == 0) {
            return true;
        }
    }
    return false;
}

/* ---------------------------------------------------------------- the lock */

const char *local_server_reason_path(const struct local_server *server,
                                     uint32_t node,
                                     struct arena *arena)
{
    return server->dir != nullptr
               ? arena_printf(arena, "%s/reason-%" PRIu32, server->dir, node)
               : nullptr;
}

bool local_server_is_running(const char *dir, struct arena *arena)
{
    struct flock lock = { .l_type = F_RDLCK };
    int fd = open(arena_printf(arena, "%s/lock", dir), O_RDONLY | O_CLOEXEC);
    bool is_locked =
        fd >= 0 && fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;

    if (fd >= 0) {
        (void)close(fd);
    }
    return is_locked;
}

static const char *dir_in(const char *home,
                          uint64_t cluster,
                          struct arena *arena)
{
    return arena_printf(arena, "%s/%016" PRIx64, home, cluster);
}

int local_server_lock(struct local_server *server, struct arena *arena)
{
    struct flock lock = { .l_type = F_WRLCK };
    const char *home =
        server->dir == nullptr ? local_server_home(arena) : nullptr;
    int fd = -1;

    if (home != nullptr) {
        const char *dir = dir_in(home, server->cluster, arena);

        server->dir = make_dirs(dir, arena) ? dir : nullptr;
    }
    if (server->dir != nullptr) {
        fd = open(arena_printf(arena, "%s/lock", server->dir),
                  O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    }
    if (fd < 0) {
        return -EACCES;
    }
    if (fcntl(fd, F_OFD_SETLK, &lock) != 0 && errno == EAGAIN) {
        (void)close(fd);
        return -EBUSY;
    }
    return fd;
}

/* --------------------------------------------------------------- searching */

static struct local_server *load_if_matching(const char *home,
                                             const char *name,
                                             struct local_server_query query,
                                             struct arena *arena)
{
    const char *dir = arena_printf(arena, "%s/%s", home, name);
    struct local_server *server =
        !query.is_running || local_server_is_running(dir, arena)
            ? load(dir, arena)
            : nullptr;

    if (server == nullptr ||
        (query.cluster != 0 && query.cluster != server->cluster) ||
        (query.path != nullptr &&
         local_server_disk_at(server, query.path) == nullptr &&
         !local_server_has_replaced(server, query.path))) {
        return nullptr;
    }
    server->dir = dir_in(home, server->cluster, arena);
    return server;
}

static struct local_server *search(const char *home,
                                   struct local_server_query query,
                                   struct arena *arena)
{
    struct local_server *server =
        load_if_matching(home, LOCAL_SERVER_CURRENT, query, arena);
    LOCAL_NAMES(names, home, "[!.]*", alphasort);

    for (size_t i = 0; i < names.n && server == nullptr; i++) {
        server = load_if_matching(home, names.entries[i]->d_name, query, arena);
    }
    return server;
}

struct local_server *local_server_find(struct local_server_query query,
                                       struct arena *arena)
{
    struct local_server *server = nullptr;
    const char *homes[HOMES_MAX];
    size_t n = list_homes(arena, homes);

    for (size_t i = 0; i < n && server == nullptr; i++) {
        server =
            is_trusted(homes[i]) ? search(homes[i], query, arena) : nullptr;
    }
    return server;
}

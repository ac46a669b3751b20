#include "client/api/fs_known.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"

#include "client/fs/fs_impl.h"

/* How long the reply with a name is taken to be on its way to the cache. */
constexpr int ENTRY_TRANSIT_MS = 50;

static void describe(struct client *client,
                     struct inode *inode,
                     struct fs_known *ret_known)
{
    const struct inode_info info = inode_info(inode);
    const struct file_origin origin = inode_name_origin(inode);
    const Gabion__Attr attr = inode_last_attr(inode);
    uint64_t ino = inode_number(inode);
    Gabion__Attr fresh;

    *ret_known = (struct fs_known){
        .parent = origin.parent,
        .has_name = fs_known_at(client, origin.parent, origin.name) == ino,
        .is_open = info.n_open > 0,
        .was_opened = info.was_opened,
        .has_stat = attr.ctime_ns != 0,
        .is_fresh = inode_attr(inode, &fresh),
        .generation = info.generation,
    };
    memcpy(ret_known->name, origin.name, strlen(origin.name));
    fs_fill_stat(&attr, &ret_known->stat);
    ret_known->stat.st_ino = fs_st_ino(client, ino);
    ret_known->stat.st_mode |= ino == client->root ? S_IFDIR : 0;
}

bool fs_known_get(struct client *client,
                  uint64_t ino,
                  struct fs_known *ret_known)
{
    const struct inode_info info = inode_info_of(client->inodes, ino);
    struct inode *inode;

    if (ino != client->root && (!info.is_referenced || info.mode == 0)) {
        return false;
    }
    if (ret_known == nullptr) {
        return true;
    }
    inode = inode_find(client->inodes, ino);
    if (inode == nullptr) {
        return false;
    }
    describe(client, inode, ret_known);
    inode_put(inode);
    return (ret_known->stat.st_mode & S_IFMT) != 0;
}

bool fs_known_is_written(struct client *client, uint64_t ino)
{
    struct file *file =
        client->files != nullptr ? file_find(client->files, ino) : nullptr;
    bool is_written = file != nullptr && file_has_writers(file);

    if (file != nullptr) {
        file_put(file);
    }
    return is_written;
}

/* Outdated names can form a cycle. */
static bool is_below(struct client *client, uint64_t ino, uint64_t top)
{
    for (unsigned i = 0; i < PATH_MAX / 2 && ino != 0; i++) {
        ino = inode_info_of(client->inodes, ino).found_in;
        if (ino == top) {
            return true;
        }
    }
    return false;
}

void fs_known_visit_below(struct client *client,
                          uint64_t top,
                          fs_known_cb *visit,
                          void *context)
{
    struct fs_known known;
    uint64_t *inos = nullptr;
    size_t n = 0;
    int rc = fs_known_list(client, &inos, &n);

    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (is_below(client, inos[i], top) &&
            fs_known_get(client, inos[i], &known)) {
            visit(context, inos[i], known.stat.st_mode & S_IFMT);
        }
    }
    free(inos);
}

uint64_t fs_known_st_ino(const struct client *client, uint64_t ino)
{
    return fs_st_ino(client, ino);
}

uint64_t fs_known_at(struct client *client, uint64_t parent, const char *name)
{
    return inode_name_find(client->inodes, parent, name);
}

uint64_t fs_known_directory_at(struct client *client,
                               uint64_t parent,
                               const char *name)
{
    return inode_name_find_directory(client->inodes, parent, name);
}

void fs_known_let_go(struct client *client, uint64_t parent, const char *name)
{
    inode_name_let_go(client->inodes, parent, name);
}

void fs_known_path(struct client *client, uint64_t ino, char ret_path[PATH_MAX])
{
    ret_path[0] = '\0';
    if (ino != client->root) {
        inode_name_path(client->inodes, ino, ret_path, PATH_MAX - 1);
        memcpy(ret_path + strlen(ret_path), "/", sizeof "/");
    }
}

bool fs_known_repeat_entry(struct client *client,
                           uint64_t ino,
                           struct fs_entry *ret_entry)
{
    struct fs_known known;

    if (!fs_known_get(client, ino, &known) || !fs_known_ref(client, ino)) {
        return false;
    }
    *ret_entry = (struct fs_entry){ .ino = ino,
                                    .generation = known.generation,
                                    .attr.stat = known.stat };
    fs_cache_invalidate_attr(client, ino);
    return true;
}

int fs_known_list(struct client *client, uint64_t **ret_inos, size_t *ret_n)
{
    return inode_table_copy_numbers(client->inodes, ret_inos, ret_n);
}

bool fs_known_ref(struct client *client, uint64_t ino)
{
    struct inode *inode = inode_find(client->inodes, ino);

    if (inode == nullptr) {
        return false;
    }
    inode_lookup_add(inode);
    inode_put(inode);
    return true;
}

void fs_known_set_name(struct client *client,
                       uint64_t ino,
                       uint64_t parent,
                       const char *name)
{
    struct inode *inode = inode_find(client->inodes, ino);

    if (inode != nullptr) {
        inode_name_set(inode, parent, name);
        inode_put(inode);
    }
}

void fs_known_drop_name(struct client *client,
                        uint64_t parent,
                        const char *name)
{
    inode_name_drop(client->inodes, parent, name);
}

bool fs_known_confirm_name(struct client *client,
                           uint64_t ino,
                           fs_known_probe *probe)
{
    struct inode *inode = inode_find(client->inodes, ino);
    const int64_t asked_ms = clock_mono_ms();
    struct file_origin origin;
    bool has_name;

    if (inode == nullptr) {
        return false;
    }
    origin = inode_name_origin(inode);
    has_name = origin.parent == 0 || probe(origin.parent, origin.name) ||
               !inode_name_drop_older(inode, asked_ms - ENTRY_TRANSIT_MS);
    inode_put(inode);
    return has_name;
}

void fs_known_set_moving(struct client *client, uint64_t ino, bool is_moving)
{
    inode_name_set_moving(client->inodes, ino, is_moving);
}

/* The cache of names may have attributes of an inode that is not in the table.
 */
void fs_known_expire(struct client *client, uint64_t ino, int64_t changed_ns)
{
    struct inode *inode = inode_find(client->inodes, ino);
    Gabion__Attr attr;

    inode_table_expect_recalls(client->inodes, changed_ns);
    if (inode == nullptr ||
        (inode_attr(inode, &attr) && attr.ctime_ns < changed_ns &&
         !inode_info(inode).is_owned)) {
        inode_recall(client->inodes, ino);
    }
    inode_put(inode);
}

int fs_known_resolve(struct client *client,
                     uint64_t parent,
                     const char *name,
                     uint64_t *ret_ino)
{
    struct fs_lookup lookup;
    int rc = fs_lookup_begin(client, parent, name, &lookup);

    *ret_ino = 0;
    if (rc == 0) {
        *ret_ino = lookup.attr.ino;
        inode_put(lookup.inode);
    }
    return rc == -ENOENT || rc == -ESTALE ? 0 : rc;
}

struct name_search {
    ino_t st_ino;
    uint64_t offset;         /* after the last entry */
    char name[NAME_MAX + 1]; /* empty: not found */
};

/* An fs_dirent_cb. */
static bool match_entry(void *context, const struct fs_dirent *dirent)
{
    struct name_search *search = context;

    if (dirent->st_ino == search->st_ino) {
        (void)snprintf(search->name, sizeof search->name, "%s", dirent->name);
    }
    search->offset = dirent->offset;
    return search->name[0] == '\0';
}

static int find_name(struct client *client,
                     uint64_t parent,
                     struct name_search *search)
{
    struct fs_dir *dir = nullptr;
    uint64_t offset = UINT64_MAX;
    int rc = fs_opendir(client, parent, &dir);

    if (rc != 0) {
        return rc;
    }
    while (rc == 0 && search->name[0] == '\0' && offset != search->offset) {
        offset = search->offset;
        rc = fs_readdir(dir, offset, false, match_entry, search);
    }
    fs_closedir(dir);
    return rc == 0 && search->name[0] == '\0' ? -ENOENT : rc;
}

int fs_known_find_path(struct client *client,
                       uint64_t directory,
                       char ret_path[PATH_MAX])
{
    Gabion__Attr attr;
    size_t size = 1;

    ret_path[0] = '\0';
    for (uint64_t ino = directory; ino != client->root; ino = attr.parent) {
        struct name_search search = { .st_ino = fs_st_ino(client, ino) };
        struct fs_known known;
        struct inode *inode;
        size_t length;
        int rc = inode_get(client->inodes, ino, &inode);

        if (rc == 0) {
            rc = fs_attr_get(client, inode, &attr);
            inode_put(inode);
        }
        if (rc == 0) {
            rc = attr.nlink > 0 && ino != FILESYSTEM_ROOT
                     ? find_name(client, attr.parent, &search)
                     : -ENOENT;
        }
        length = strlen(search.name) + 1;
        if (rc != 0 || size + length > PATH_MAX) {
            return rc == -ESTALE ? -ENOENT : rc != 0 ? rc : -ENAMETOOLONG;
        }
        if (fs_known_get(client, ino, &known) && !known.has_name) {
            fs_known_set_name(client, ino, attr.parent, search.name);
        }
        memmove(ret_path + length, ret_path, size);
        memcpy(ret_path, search.name, length - 1);
        ret_path[length - 1] = '/';
        size += length;
    }
    return 0;
}

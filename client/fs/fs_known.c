#include "client/api/fs_known.h"

#include <string.h>

#include "client/fs/fs_impl.h"

void fs_known_index_names(struct client *client)
{
    inode_name_start_index(client->inodes);
}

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
    if (ret_known == NULL) {
        return true;
    }
    inode = inode_find(client->inodes, ino);
    if (inode == NULL) {
        return false;
    }
    describe(client, inode, ret_known);
    inode_put(inode);
    return (ret_known->stat.st_mode & S_IFMT) != 0;
}

uint64_t fs_known_at(struct client *client, uint64_t parent, const char *name)
{
    return inode_name_find(client->inodes, parent, name);
}

int fs_known_list(struct client *client, uint64_t **ret_inos, size_t *ret_n)
{
    return inode_table_copy_numbers(client->inodes, ret_inos, ret_n);
}

bool fs_known_ref(struct client *client, uint64_t ino)
{
    struct inode *inode = inode_find(client->inodes, ino);

    if (inode == NULL) {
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

    if (inode != NULL) {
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
    if (inode == NULL ||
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

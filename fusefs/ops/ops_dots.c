/* Lookups of "." and "..", for open_by_handle_at(2).
 *
 * A file handle holds a node id. When the kernel has forgotten that, it looks
 * up "." in it, directory or not; from a directory it then climbs by ".." to
 * one that it knows. Inode numbers never come again, so there is no need for
 * generations. But a handle comes from a program, and may hold any number. */
#include <errno.h>
#include <string.h>

#include "fusefs/ops/ops.h"

bool ops_is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

/* Errors also: -ENOENT it has neither a name, nor is it open here */
static int find_inode(struct client *client,
                      uint64_t ino,
                      struct inode **ret_inode,
                      Gabion__Attr *ret_attr)
{
    struct inode *inode;
    int rc = inode_get(client->inodes, ino, &inode);

    if (rc != 0) {
        return rc;
    }
    rc = ops_get_attr(client, inode, false, ret_attr);
    if (rc == 0 && ret_attr->nlink == 0 && inode_n_open(inode) == 0) {
        rc = -ENOENT;
    }
    if (rc != 0) {
        inode_put(inode);
        return rc;
    }
    *ret_inode = inode;
    return 0;
}

/* Errors also: -ENOENT the way up has missed the directory that is mounted, and
 * come to the root of the filesystem, for which there is no node id then */
static int find_parent(struct client *client,
                       uint64_t ino,
                       uint64_t *ret_parent)
{
    Gabion__Attr attr;
    int rc = leases_settle_inode(client->leases, ino);

    if (rc == 0) {
        rc = meta_client_lookup(client->meta, ino, "..", &attr);
    }
    if (rc != 0) {
        return rc;
    }
    if (ops_ino(client, ops_node(client, attr.ino)) != attr.ino) {
        return -ENOENT;
    }
    *ret_parent = attr.ino;
    return 0;
}

/* Errors also: -ESTALE there is no such inode in this mount */
static int look_up(struct client *client,
                   fuse_ino_t node,
                   const char *name,
                   struct inode **ret_inode,
                   Gabion__Attr *ret_attr)
{
    uint64_t ino = ops_ino(client, node);
    int rc = 0;

    if (ino > INT64_MAX || ops_node(client, ino) != node) {
        return -ESTALE;
    }
    if (strcmp(name, "..") == 0 && ino != client->root) {
        rc = find_parent(client, ino, &ino);
    }
    if (rc == 0) {
        rc = find_inode(client, ino, ret_inode, ret_attr);
    }
    return rc == -ENOENT ? -ESTALE : rc;
}

void ops_look_up_dots(fuse_req_t req, fuse_ino_t node, const char *name)
{
    Gabion__Attr attr;
    struct inode *inode;
    int rc = look_up(ops_context(req)->client, node, name, &inode, &attr);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    ops_reply_entry(req, inode, &attr, 0);
    inode_put(inode);
}

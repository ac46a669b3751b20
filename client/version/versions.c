/* Which versions a call of a mount replaces. */
#include <stdio.h>

#include "client/annotation/scratch_name.h"
#include "client/annotation/version_id.h"
#include "client/api/fs_versions.h"
#include "client/fs/fs_impl.h"
#include "client/version/version_copy.h"

/* Keep the version at a name, if that is a key. `ino` is as for version_copy().
 * Gateways wait for `*ret_mutex`, which the caller unlocks after an error too.
 */
static int keep(struct client *client,
                struct fs_name name,
                uint64_t ino,
                enum version_fate fate,
                struct fs_mutex **ret_mutex)
{
    uint64_t known =
        ino != 0 ? ino
                 : inode_name_find(client->inodes, name.parent, name.name);
    struct version_key key;
    int rc = S_ISDIR(inode_info_of(client->inodes, known).mode)
                 ? -ESRCH
                 : version_key_find(client, name, known, &key);

    *ret_mutex = NULL;
    if (rc != 0 || meta_client_is_mirrored(client->meta, key.bucket)) {
        return rc == -ESRCH ? 0 : rc;
    }
    rc = fs_whole_lock(client, key.bucket, version_id_hash_key(key.text), true,
                       ret_mutex);
    return rc != 0 ? rc : version_copy(client, &key, ino, fate);
}

int fs_versions_keep(struct client *client, uint64_t ino, bool is_emptied)
{
    struct inode *inode = inode_find(client->inodes, ino);
    struct file_origin origin;
    struct fs_mutex *mutex;
    int rc;

    if (inode == NULL) {
        return 0;
    }
    origin = inode_name_origin(inode);
    inode_put(inode);
    rc = keep(client, (struct fs_name){ origin.parent, origin.name }, ino,
              is_emptied ? VERSION_REPLACED : VERSION_EDITED, &mutex);
    fs_whole_unlock(mutex);
    return rc;
}

int fs_versions_unlink(struct client *client,
                       pid_t pid,
                       uint64_t parent,
                       const char *name)
{
    struct fs_mutex *mutex;
    int rc = keep(client, (struct fs_name){ parent, name }, 0, VERSION_REMOVED,
                  &mutex);

    rc = rc != 0 ? rc : fs_remove(client, pid, parent, name, false);
    fs_whole_unlock(mutex);
    return rc;
}

/* An editor renames a file to a scratch name, writes a new one, and then
 * removes the old one. */
static enum version_fate fate_of_source(const char *name,
                                        const char *new_name,
                                        unsigned flags)
{
    bool is_replaced =
        (flags & RENAME_EXCHANGE) != 0 || scratch_name_matches(new_name);

    return is_replaced && !scratch_name_matches(name) ? VERSION_EDITED
                                                      : VERSION_MOVED;
}

/* Only one mutex is held at a time, so two renames cannot deadlock. */
int fs_versions_rename(const struct fs_caller *caller,
                       uint64_t parent,
                       const char *name,
                       uint64_t new_parent,
                       const char *new_name,
                       unsigned flags)
{
    struct client *client = caller->client;
    struct fs_mutex *mutex;
    int rc = keep(client, (struct fs_name){ parent, name }, 0,
                  fate_of_source(name, new_name, flags), &mutex);

    if (rc == 0 && (flags & RENAME_NOREPLACE) == 0) {
        fs_whole_unlock(mutex);
        rc = keep(client, (struct fs_name){ new_parent, new_name }, 0,
                  (flags & RENAME_EXCHANGE) != 0 ? VERSION_EDITED
                                                 : VERSION_REPLACED,
                  &mutex);
    }
    if (rc == 0) {
        rc = fs_rename(caller, parent, name, new_parent, new_name, flags);
    }
    fs_whole_unlock(mutex);
    return rc;
}

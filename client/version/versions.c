/* Which versions a call of a mount replaces. */
#include "client/annotation/scratch_name.h"
#include "client/api/fs_versions.h"
#include "client/fs/fs_impl.h"
#include "client/version/version_search.h"

/* A name that a call changes. */
struct subject {
    bool is_key;
    bool is_directory;
    struct version_key key; /* if it `is_key` */
};

/* `ino` is the name's inode, or 0 if that is unknown. */
static int examine(struct client *client,
                   struct fs_name name,
                   uint64_t ino,
                   struct subject *ret_subject)
{
    const uint64_t known =
        ino != 0 ? ino
                 : inode_name_find(client->inodes, name.parent, name.name);
    struct version_key *key = &ret_subject->key;
    int rc = name.parent != 0 && !client->is_read_only &&
                     version_key_is_possible(client,
                                             known != 0 ? known : name.parent)
                 ? version_key_find(client, name, key)
                 : -ESRCH;

    ret_subject->is_key = rc == 0 && (key->place == VERSION_AT_KEY ||
                                      key->place == VERSION_UNSEEN);
    ret_subject->is_directory =
        S_ISDIR(inode_info_of(client->inodes, known).mode);
    return rc == -ESRCH ? 0 : rc;
}

/* Keep the versions at and below a name. `ino` and `*ret_mutex` are as for
 * version_copy(). Gateways wait for that mutex. */
static int keep(struct client *client,
                const struct subject *subject,
                uint64_t ino,
                enum version_fate fate,
                struct fs_mutex **ret_mutex)
{
    *ret_mutex = nullptr;
    if (!subject->is_key) {
        return 0;
    }
    return subject->is_directory
               ? version_search_tree(client, &subject->key, fate)
               : version_copy(client, &subject->key, ino, fate, ret_mutex);
}

int fs_versions_keep(struct client *client, uint64_t ino, bool is_emptied)
{
    const enum version_fate fate =
        is_emptied ? VERSION_REPLACED : VERSION_EDITED;
    struct inode *inode = inode_find(client->inodes, ino);
    struct fs_mutex *mutex = nullptr;
    struct file_origin origin;
    struct subject subject;
    struct fs_name name;
    bool has_links;
    int rc;

    if (inode == nullptr) {
        return 0;
    }
    origin = inode_name_origin(inode);
    has_links = inode_info(inode).n_links > 1 && !client->is_read_only;
    inode_put(inode);
    name = (struct fs_name){ origin.parent, origin.name };
    rc = examine(client, name, ino, &subject);
    rc = rc != 0 ? rc : keep(client, &subject, ino, fate, &mutex);
    fs_whole_unlock(mutex);
    if (rc != 0 || !has_links) {
        return rc;
    }
    return version_search_links(
        client, ino, subject.is_key ? name : (struct fs_name){ 0, "" }, fate);
}

int fs_versions_unlink(struct client *client,
                       pid_t pid,
                       uint64_t parent,
                       const char *name,
                       bool (*removes_trees)(uint32_t thread))
{
    struct fs_mutex *mutex = nullptr;
    struct subject subject;
    int rc = examine(client, (struct fs_name){ parent, name }, 0, &subject);
    const enum version_fate fate =
        subject.is_key && removes_trees((uint32_t)pid) ? VERSION_SWEPT
                                                       : VERSION_REMOVED;

    rc = rc != 0 ? rc : keep(client, &subject, 0, fate, &mutex);
    rc = rc != 0 ? rc : fs_remove(client, pid, parent, name, false);
    fs_whole_unlock(mutex);
    return rc;
}

/* An editor renames a file to a scratch name, writes a new one, and then
 * removes the old one. */
static enum version_fate fate_of_source(const struct subject *from,
                                        const struct subject *to,
                                        unsigned flags)
{
    const enum scratch_kind kind = scratch_name_kind(from->key.name.name);

    if ((flags & RENAME_EXCHANGE) != 0) {
        return kind == SCRATCH_LIKELY ? VERSION_MOVED : VERSION_EDITED;
    }
    if (!to->is_key || to->key.bucket != from->key.bucket) {
        return VERSION_REMOVED;
    }
    return !from->is_directory && kind != SCRATCH_LIKELY &&
                   scratch_name_kind(to->key.name.name) == SCRATCH_LIKELY
               ? VERSION_EDITED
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
    const bool exchanges = (flags & RENAME_EXCHANGE) != 0;
    struct client *client = caller->client;
    struct fs_mutex *mutex = nullptr;
    struct subject from, to;
    int rc = examine(client, (struct fs_name){ parent, name }, 0, &from);

    if (rc == 0) {
        rc = examine(client, (struct fs_name){ new_parent, new_name }, 0, &to);
    }
    if (rc == 0 && !from.is_key && !from.is_directory) {
        rc = fs_versions_check_erasure(client, parent, name);
    }
    if (rc == 0 && (flags & RENAME_NOREPLACE) == 0) {
        rc = fs_versions_check_replacement(client, parent, name, new_parent,
                                           new_name);
    }
    if (rc == 0 && from.is_key) {
        rc = keep(client, &from, 0, fate_of_source(&from, &to, flags), &mutex);
    }
    /* A directory can only be replaced while it is empty. */
    if (rc == 0 && (flags & RENAME_NOREPLACE) == 0 &&
        (exchanges || !to.is_directory)) {
        fs_whole_unlock(mutex);
        rc = keep(client, &to, 0, exchanges ? VERSION_EDITED : VERSION_REPLACED,
                  &mutex);
    }
    if (rc == 0) {
        rc = fs_rename(caller, parent, name, new_parent, new_name, flags);
    }
    fs_whole_unlock(mutex);
    return rc;
}

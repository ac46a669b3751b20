/* What a mount's callers may do in the history of a bucket. */
#include <string.h>

#include "client/api/fs_versions.h"
#include "client/fs/fs_impl.h"
#include "client/version/version_key.h"

bool fs_versions_is_guarded_name(const char *name)
{
    return history_name_may_be_entry(name);
}

bool fs_versions_is_reserved_name(const char *name)
{
    return strcmp(name, HISTORY_PARENT) == 0;
}

bool fs_versions_may_be_bucket(struct client *client, uint64_t ino)
{
    struct inode *inode = inode_find(client->inodes, ino);
    bool may_be = inode != nullptr && inode_last_attr(inode).has_annotation;

    inode_put(inode);
    return may_be;
}

/* Errors: -ESRCH the name is neither an entry nor the history's directory */
static int find_in_history(struct client *client,
                           struct fs_name name,
                           struct version_key *ret_key)
{
    int rc = version_key_is_possible(client, name.parent)
                 ? version_key_find(client, name, ret_key)
                 : -ESRCH;

    return rc == 0 && ret_key->place != VERSION_IN_HISTORY &&
                   ret_key->place != VERSION_INDEX
               ? -ESRCH
               : rc;
}

int fs_versions_check_erasure(struct client *client,
                              uint64_t parent,
                              const char *name)
{
    struct version_key key;
    int rc =
        history_name_may_be_entry(name) || strcmp(name, HISTORY_DIRECTORY) == 0
            ? find_in_history(client, (struct fs_name){ parent, name }, &key)
            : -ESRCH;

    return rc == 0 ? -EPERM : rc == -ESRCH ? 0 : rc;
}

int fs_versions_check_lookup(const struct fs_caller *caller,
                             uint64_t parent,
                             const char *name)
{
    struct client *client = caller->client;
    struct version_key key;
    char *rest = key.text;
    uint64_t directory;
    int rc =
        history_name_may_be_entry(name) && !fs_is_privileged(caller)
            ? find_in_history(client, (struct fs_name){ parent, name }, &key)
            : -ESRCH;

    if (rc != 0) {
        return rc == -ESRCH ? 0 : rc;
    }
    directory = key.bucket;
    while (rc == 0 && strchr(rest, '/') != nullptr) {
        const struct fs_name next = { directory, strsep(&rest, "/") };

        rc = fs_whole_find_directory(client, next, &directory);
        rc = rc != 0 ? rc : fs_check_search(caller, directory);
    }
    return rc == -ENOENT || rc == -ENOTDIR || rc == -ESTALE || rc == -EINVAL ||
                   rc == -ENAMETOOLONG
               ? 0
               : rc;
}

/* Keeps a mount from giving an entry of a history other bytes. */
#include "common/memory/arena.h"

#include "client/annotation/version_id.h"
#include "client/api/fs_versions.h"
#include "client/fs/fs_impl.h"
#include "client/version/version_key.h"

/* Get the first file that had these bytes. Returns false if the file has no
 * intact record, like a copy that is unfinished or lacks its xattrs. */
static bool get_origin(const struct fs_info *file,
                       struct record_bytes *ret_origin)
{
    struct arena arena = { 0 };
    const Gabion__S3__Annotation *annotation =
        arena_unpack(&arena, &gabion__s3__annotation__descriptor,
                     file->annotation.data, file->annotation.size);
    bool has = annotation != nullptr && annotation->object != nullptr &&
               record_is_intact(annotation->object, file->content_version);

    *ret_origin = (struct record_bytes){ file->ino, file->content_version };
    if (has) {
        *ret_origin = record_origin(annotation->object, *ret_origin);
    }
    arena_close(&arena);
    return has;
}

/* The caller clears `*ret_entry`.
 * Errors: -ESRCH the name is no complete entry of a history */
static int find_entry(struct client *client,
                      struct fs_name name,
                      struct fs_info *ret_entry)
{
    struct record_bytes unused;
    struct version_key key;
    int rc = history_name_may_be_entry(name.name) &&
                     version_key_is_possible(client, name.parent)
                 ? version_key_find(client, name, &key)
                 : -ESRCH;

    *ret_entry = (struct fs_info){ 0 };
    if (rc != 0 || key.place != VERSION_IN_HISTORY) {
        return rc != 0 ? rc : -ESRCH;
    }
    rc = fs_whole_lookup(client, name, ret_entry);
    if (rc != 0) {
        return rc == -ENOENT ? -ESRCH : rc;
    }
    return S_ISREG(ret_entry->mode) &&
                   (get_origin(ret_entry, &unused) ||
                    (ret_entry->mode & VERSION_ID_UNRECORDED) != 0)
               ? 0
               : -ESRCH;
}

static bool is_same_version(const struct fs_info *a, const struct fs_info *b)
{
    struct record_bytes origins[2];

    (void)get_origin(a, &origins[0]);
    (void)get_origin(b, &origins[1]);
    return origins[0].ino == origins[1].ino &&
           origins[0].content_version == origins[1].content_version;
}

int fs_versions_check_replacement(struct client *client,
                                  uint64_t parent,
                                  const char *name,
                                  uint64_t new_parent,
                                  const char *new_name)
{
    struct fs_info entry, file = { 0 };
    int rc =
        find_entry(client, (struct fs_name){ new_parent, new_name }, &entry);

    if (rc == 0) {
        rc = fs_whole_lookup(client, (struct fs_name){ parent, name }, &file);
    }
    if (rc == 0 && !is_same_version(&entry, &file)) {
        rc = -EPERM;
    }
    fs_info_clear(&file);
    fs_info_clear(&entry);
    return rc == -ESRCH ? 0 : rc;
}

int fs_versions_check_write(struct client *client,
                            uint64_t ino,
                            uint64_t *ret_size,
                            int64_t *ret_mtime_ns)
{
    struct inode *inode = inode_find(client->inodes, ino);
    struct file_origin origin;
    struct fs_info entry;
    int rc;

    if (inode == nullptr) {
        return 0;
    }
    origin = inode_name_origin(inode);
    inode_put(inode);
    rc = find_entry(client, (struct fs_name){ origin.parent, origin.name },
                    &entry);
    /* fs_versions_keep() replaces an entry that has other links by a copy. */
    if (rc == 0 && entry.ino == ino && entry.n_links == 1) {
        *ret_size = entry.size;
        *ret_mtime_ns = entry.mtime_ns;
        rc = -EPERM;
    }
    fs_info_clear(&entry);
    return rc == -ESRCH ? 0 : rc;
}

#include "client/version/version_key.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/memory/arena.h"
#include "common/text/utf8.h"
#include "proto/annotation.pb-c.h"

#include "client/fs/fs_impl.h"
#include "client/inode/inode_bucket.h"

/* No key has more directories. This also ends a cycle of outdated names. */
#define DEPTH_MAX (HISTORY_KEY_SIZE_MAX / 2)

/* Whether the last known attributes show an annotation at or above `ino`. That
 * of the filesystem's root holds no settings. */
static bool may_be_in_bucket(struct client *client, uint64_t ino)
{
    for (unsigned i = 0; i <= DEPTH_MAX && ino != FILESYSTEM_ROOT; i++) {
        struct inode *inode = ino != 0 ? inode_find(client->inodes, ino) : NULL;
        bool is_top = ino == client->root;
        bool may_be;

        if (inode == NULL) {
            return false;
        }
        may_be = inode_last_attr(inode).has_annotation ||
                 (is_top && inode_bucket_may_be_above(inode));
        ino = inode_info(inode).found_in;
        inode_put(inode);
        if (may_be || is_top) {
            return may_be;
        }
    }
    return false;
}

static enum bucket_kind decode_kind(struct fs_annotation bytes)
{
    struct arena arena = { 0 };
    const Gabion__S3__Annotation *annotation = arena_unpack(
        &arena, &gabion__s3__annotation__descriptor, bytes.data, bytes.size);
    enum bucket_kind kind = BUCKET_NONE;

    if (annotation != NULL && annotation->bucket != NULL) {
        Gabion__S3__Bucket__Versioning state = annotation->bucket->versioning;

        kind = state == GABION__S3__BUCKET__VERSIONING__UNVERSIONED
                   ? BUCKET_UNVERSIONED
               : state == GABION__S3__BUCKET__VERSIONING__SUSPENDED
                   ? BUCKET_SUSPENDED
                   : BUCKET_VERSIONED;
    }
    arena_close(&arena);
    return kind;
}

static int examine(struct client *client,
                   uint64_t directory,
                   enum bucket_kind *ret_kind,
                   Gabion__Attr *ret_attr)
{
    const inode_stamp stamp = inode_table_now(client->inodes);
    Gabion__Attr attr = { 0 };
    struct inode *inode = NULL;
    int rc = fs_get_inode(client, directory, &inode, &attr);

    *ret_attr = attr;
    *ret_kind =
        rc == 0 && attr.has_annotation ? inode_bucket_get(inode) : BUCKET_NONE;
    if (*ret_kind == BUCKET_UNKNOWN) {
        struct fs_info info;

        rc = fs_whole_stat(client, directory, &info);
        *ret_kind = decode_kind(info.annotation);
        if (rc == 0) {
            inode_bucket_cache(inode, stamp, *ret_kind);
        }
        fs_info_clear(&info);
    }
    inode_put(inode);
    return rc;
}

static void note_directory(struct version_key *key, const Gabion__Attr *attr)
{
    key->has_moved |= attr->arrived_ns != 0;
    version_gate_add(&key->gate,
                     (struct version_inode){ attr->mode, attr->uid, attr->gid,
                                             attr->has_xattrs });
}

/* Find the nearest bucket. `chain[0]` is a directory, each further element
 * becomes the parent of the one before, and `chain[*ret_depth]` the bucket. */
static int find_bucket(struct client *client,
                       struct version_key *key,
                       uint64_t chain[DEPTH_MAX + 1],
                       size_t *ret_depth,
                       enum bucket_kind *ret_kind)
{
    bool is_above_root = false;

    for (size_t i = 0; i < DEPTH_MAX && chain[i] != FILESYSTEM_ROOT; i++) {
        Gabion__Attr attr;
        int rc = examine(client, chain[i], ret_kind, &attr);

        if (rc == 0 && *ret_kind != BUCKET_NONE && is_above_root) {
            inode_bucket_expect_above(client->root_inode);
        }
        if (rc != 0 || *ret_kind != BUCKET_NONE) {
            *ret_depth = i;
            return rc;
        }
        note_directory(key, &attr);
        chain[i + 1] = attr.parent;
        is_above_root |= chain[i] == client->root;
        if (chain[i + 1] == 0 ||
            (is_above_root && ino_realm(chain[i + 1]) != ino_realm(chain[i]))) {
            break;
        }
    }
    return -ESRCH;
}

static bool needs_no_info(void *context, const char *name, mode_t type)
{
    (void)context;
    (void)name;
    (void)type;
    return false;
}

static int search_name(struct client *client,
                       uint64_t parent,
                       uint64_t directory,
                       char ret_name[NAME_MAX + 1])
{
    char from[NAME_MAX + 2] = "";
    const struct fs_list_query query = { .directory = parent,
                                         .from = from,
                                         .limit = FS_LIST_LIMIT_MAX,
                                         .annotation_max = 1,
                                         .needs_info = needs_no_info };
    bool is_end = false;
    int rc = 0;

    ret_name[0] = '\0';
    while (rc == 0 && ret_name[0] == '\0' && !is_end) {
        struct fs_listing page;

        rc = fs_whole_list(client, &query, &page);
        for (size_t i = 0; i < page.n_entries; i++) {
            const char *name = page.entries[i].name;

            (void)snprintf(from, sizeof from, "%s\x01", name);
            if (page.entries[i].info.ino == directory) {
                (void)snprintf(ret_name, NAME_MAX + 1, "%s", name);
            }
        }
        is_end = page.is_end;
        fs_listing_clear(&page);
    }
    return rc == 0 && ret_name[0] == '\0' ? -ENOENT : rc;
}

/* The recorded name is missing above the mounted directory, and is outdated if
 * another mount has renamed a working directory. */
static int find_name(struct client *client,
                     uint64_t parent,
                     uint64_t directory,
                     char ret_name[NAME_MAX + 1])
{
    struct inode *inode = inode_find(client->inodes, directory);
    struct file_origin origin = { 0 };
    uint64_t found = 0;
    int rc = 0;

    if (inode != NULL) {
        origin = inode_name_origin(inode);
        inode_put(inode);
    }
    if (origin.parent == parent) {
        rc = fs_whole_find_directory(
            client, (struct fs_name){ parent, origin.name }, &found);
    }
    if (rc == 0 && found == directory) {
        memcpy(ret_name, origin.name, strlen(origin.name) + 1);
        return 0;
    }
    return search_name(client, parent, directory, ret_name);
}

static int append_name(struct version_key *key, const char *name)
{
    size_t length = strlen(key->text);
    size_t room = sizeof key->text - length;

    if (length == 0 && strcmp(name, HISTORY_PARENT) == 0) {
        return -ESRCH;
    }
    return (size_t)snprintf(key->text + length, room, "%s%s",
                            length > 0 ? "/" : "", name) < room
               ? 0
               : -ESRCH;
}

static int find_key(struct client *client, struct version_key *key)
{
    uint64_t chain[DEPTH_MAX + 1] = { key->name.parent };
    enum bucket_kind kind = BUCKET_NONE;
    size_t depth = 0;
    int rc = find_bucket(client, key, chain, &depth, &kind);

    if (rc != 0 || kind == BUCKET_UNVERSIONED) {
        return rc != 0 ? rc : -ESRCH;
    }
    assert(kind == BUCKET_VERSIONED || kind == BUCKET_SUSPENDED);
    key->bucket = chain[depth];
    key->is_suspended = kind == BUCKET_SUSPENDED;
    key->text[0] = '\0';
    for (; rc == 0 && depth > 0; depth--) {
        char name[NAME_MAX + 1];

        rc = find_name(client, chain[depth], chain[depth - 1], name);
        rc = rc != 0 ? rc : append_name(key, name);
    }
    rc = rc != 0 ? rc : append_name(key, key->name.name);
    return rc == 0 && !utf8_is_valid(key->text) ? -ESRCH : rc;
}

int version_key_find(struct client *client,
                     struct fs_name name,
                     uint64_t ino,
                     struct version_key *ret_key)
{
    int rc;

    if (name.parent == 0 || client->is_read_only ||
        !may_be_in_bucket(client, ino != 0 ? ino : name.parent)) {
        return -ESRCH;
    }
    *ret_key = (struct version_key){ .name = name };
    rc = find_key(client, ret_key);
    return rc == -ENOENT || rc == -ESTALE ? -ESRCH : rc;
}

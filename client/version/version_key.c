#include "client/version/version_key.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/memory/arena.h"
#include "common/text/utf8.h"
#include "proto/annotation.pb-c.h"

#include "client/cluster/restrictions.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_bucket.h"
#include "client/version/entry_walk.h"

/* No key has more directories. This also ends a cycle of outdated names. */
constexpr unsigned DEPTH_MAX = HISTORY_KEY_SIZE_MAX / 2;

#define INDEX_PATH HISTORY_PARENT "/" HISTORY_DIRECTORY

/* Has room for a key, and for the path of an entry below its bucket. */
constexpr size_t PATH_SIZE = sizeof INDEX_PATH + HISTORY_NAME_SIZE;

/* The annotation of the filesystem's root holds no settings. */
bool version_key_is_possible(struct client *client, uint64_t ino)
{
    for (unsigned i = 0; i <= DEPTH_MAX && ino != FILESYSTEM_ROOT; i++) {
        struct inode *inode =
            ino != 0 ? inode_find(client->inodes, ino) : nullptr;
        bool is_top = ino == client->root;
        bool may_be;

        if (inode == nullptr) {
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

    if (annotation != nullptr && annotation->bucket != nullptr) {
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
    struct inode *inode = nullptr;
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

int version_key_find_bucket(struct client *client,
                            uint64_t directory,
                            uint64_t hint,
                            uint64_t *ret_bucket)
{
    *ret_bucket = 0;
    if (!version_key_is_possible(client, hint)) {
        return 0;
    }
    for (unsigned i = 0; i < DEPTH_MAX && directory != FILESYSTEM_ROOT; i++) {
        enum bucket_kind kind;
        Gabion__Attr attr;
        int rc = examine(client, directory, &kind, &attr);

        if (rc != 0 || kind != BUCKET_NONE) {
            *ret_bucket = rc == 0 ? directory : 0;
            return rc == -ENOENT || rc == -ESTALE ? 0 : rc;
        }
        if (attr.parent == 0 ||
            ino_realm(attr.parent) != ino_realm(directory)) {
            break;
        }
        directory = attr.parent;
    }
    return 0;
}

static void note_directory(struct version_key *key, const Gabion__Attr *attr)
{
    key->has_moved |= attr->arrived_ns != 0;
    version_gate_add(&key->gate,
                     (struct version_inode){ attr->mode, attr->uid, attr->gid,
                                             attr->has_xattrs });
}

/* Find the nearest bucket, or else `top`, which is 0 unless the client is
 * confined to it. `chain[0]` is a directory, each further element becomes the
 * parent of the one before, and `chain[*ret_depth]` the result. */
static int find_bucket(struct client *client,
                       uint64_t top,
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
        if (rc != 0 || *ret_kind != BUCKET_NONE || chain[i] == top) {
            *ret_depth = i;
            return rc;
        }
        note_directory(key, &attr);
        chain[i + 1] = attr.parent;
        is_above_root |= chain[i] == client->root;
        if (chain[i + 1] == 0) {
            break;
        }
    }
    return -ESRCH;
}

static bool needs_no_info(void *, const char *, mode_t)
{
    return false;
}

struct wanted {
    uint64_t ino;
    char *name; /* borrowed: NAME_MAX + 1 bytes */
};

static int take_name(void *context, const struct fs_list_entry *entry)
{
    const struct wanted *wanted = context;

    if (entry->info.ino != wanted->ino) {
        return 0;
    }
    (void)snprintf(wanted->name, NAME_MAX + 1, "%s", entry->name);
    return ENTRY_WALK_STOP;
}

static int search_name(struct client *client,
                       uint64_t parent,
                       uint64_t directory,
                       char ret_name[NAME_MAX + 1])
{
    const struct fs_list_query query = { .directory = parent,
                                         .annotation_max = 1,
                                         .needs_info = needs_no_info };
    struct wanted wanted = { directory, ret_name };
    int rc;

    ret_name[0] = '\0';
    rc = entry_walk(client, query, take_name, &wanted);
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

    if (inode != nullptr) {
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

static int append_name(char *path, size_t size, const char *name)
{
    size_t length = strlen(path);

    return (size_t)snprintf(path + length, size - length, "%s%s",
                            length > 0 ? "/" : "", name) < size - length
               ? 0
               : -ESRCH;
}

/* Set the key's text and place from a path below its bucket. */
static int interpret(struct version_key *key, const char *path)
{
    const size_t first = strcspn(path, "/");

    if (key->place == VERSION_UNSEEN || first != strlen(HISTORY_PARENT) ||
        strncmp(path, HISTORY_PARENT, first) != 0) {
        return utf8_is_valid(path)
                   ? append_name(key->text, sizeof key->text, path)
                   : -ESRCH;
    }
    if (strcmp(path, INDEX_PATH) == 0) {
        key->place = VERSION_INDEX;
        return 0;
    }
    if (strncmp(path, INDEX_PATH "/", sizeof INDEX_PATH) != 0) {
        return -ESRCH;
    }
    path += sizeof INDEX_PATH;
    key->place = VERSION_IN_HISTORY;
    key->has_moved = false;
    key->gate = (struct version_gate){ 0 };
    return history_name_parse_path(path, strlen(path), key->text,
                                   &key->position)
               ? 0
               : -ESRCH;
}

/* `confines` is NULL unless the client is confined. */
static int find_key(struct client *client,
                    const struct cluster_restrictions *confines,
                    struct version_key *key)
{
    uint64_t chain[DEPTH_MAX + 1] = { key->name.parent };
    enum bucket_kind kind = BUCKET_NONE;
    char path[PATH_SIZE] = "";
    size_t depth = 0;
    int rc = find_bucket(client, confines != nullptr ? confines->root : 0, key,
                         chain, &depth, &kind);

    if (rc != 0 || kind == BUCKET_UNVERSIONED) {
        return rc != 0 ? rc : -ESRCH;
    }
    if (kind == BUCKET_NONE) {
        assert(confines != nullptr);
        key->place = VERSION_UNSEEN;
        key->unseen_length = strlen(confines->path);
        rc = append_name(path, sizeof path, confines->path);
    } else {
        key->bucket = chain[depth];
    }
    key->is_suspended = kind == BUCKET_SUSPENDED;
    for (; rc == 0 && depth > 0; depth--) {
        char name[NAME_MAX + 1];

        rc = find_name(client, chain[depth], chain[depth - 1], name);
        rc = rc != 0 ? rc : append_name(path, sizeof path, name);
    }
    rc = rc != 0 ? rc : append_name(path, sizeof path, key->name.name);
    return rc != 0 ? rc : interpret(key, path);
}

int version_key_find(struct client *client,
                     struct fs_name name,
                     struct version_key *ret_key)
{
    struct cluster_map *map = fs_whole_map(client);
    int rc;

    *ret_key = (struct version_key){ .place = VERSION_AT_KEY, .name = name };
    rc = find_key(client, restrictions_confining(client->identity, map),
                  ret_key);
    cluster_map_unref(map);
    return rc == -ENOENT || rc == -ESTALE ? -ESRCH : rc;
}

int version_key_descend(struct version_key *key,
                        const struct fs_info *directory,
                        const char *name)
{
    assert(key->place == VERSION_AT_KEY || key->place == VERSION_UNSEEN);
    key->name = (struct fs_name){ directory->ino, name };
    key->has_moved |= directory->arrived_ns != 0;
    version_gate_add(&key->gate, (struct version_inode){
                                     directory->mode, directory->uid,
                                     directory->gid, directory->has_xattrs });
    return utf8_is_valid(name) ? append_name(key->text, sizeof key->text, name)
                               : -ESRCH;
}

#include "gateway/store/tree.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"

#include "gateway/protocol/request.h"
#include "gateway/store/annotation.h"
#include "gateway/store/protection.h"
#include "gateway/store/store.h"

/* The length of what precedes the last slash in `length` bytes, or 0. */
static size_t before_last_slash(const char *path, size_t length)
{
    const char *slash = memrchr(path, '/', length);

    return slash != nullptr ? (size_t)(slash - path) : 0;
}

static size_t length_of_parent(const char *path)
{
    return before_last_slash(path, strlen(path));
}

/* The offset of the name that follows a parent path of this length. */
static size_t name_offset(size_t parent_length)
{
    return parent_length > 0 ? parent_length + 1 : 0;
}

static int copy_name(const char *start,
                     size_t length,
                     char ret_name[NAME_MAX + 1])
{
    if (length > NAME_MAX) {
        return -ENAMETOOLONG;
    }
    memcpy(ret_name, start, length);
    ret_name[length] = '\0';
    return 0;
}

int tree_find_parent(struct tree tree,
                     const char *path,
                     struct fs_name *ret_name)
{
    size_t length = length_of_parent(path);

    ret_name->name = path + name_offset(length);
    return fs_whole_walk(tree.client, tree.root, path, length,
                         &ret_name->parent);
}

int tree_find_nearest(struct tree tree,
                      const char *path,
                      uint64_t *ret_ino,
                      size_t *ret_size)
{
    *ret_ino = tree.root;
    *ret_size = 0;
    for (;;) {
        const char *name = path + *ret_size;
        size_t length = strcspn(name, "/");
        int rc;

        if (name[length] == '\0') {
            return 0;
        }
        rc = fs_whole_walk(tree.client, *ret_ino, name, length, ret_ino);
        if (rc != 0) {
            return rc;
        }
        *ret_size += length + 1;
    }
}

int tree_lookup(struct tree tree, const char *path, struct fs_info *ret_info)
{
    struct fs_name name;
    int rc = tree_find_parent(tree, path, &name);

    if (rc != 0) {
        *ret_info = (struct fs_info){ 0 };
        return rc;
    }
    return name.name[0] == '\0'
               ? fs_whole_stat(tree.client, name.parent, ret_info)
               : fs_whole_lookup(tree.client, name, ret_info);
}

int tree_stat_nearest(struct tree tree,
                      const char *path,
                      struct fs_info *ret_info)
{
    struct fs_name name = { 0 };
    struct fs_info info = { 0 };
    int rc = -ENOENT;

    /* The directory may be pruned between the two calls. */
    for (unsigned i = 0;
         i < STORE_ATTEMPTS_MAX && rc == -ENOENT && name.parent != tree.root;
         i++) {
        rc = tree_find_parent(tree, path, &name);
        if (rc == 0 || rc == -ENOENT || rc == -ENOTDIR) {
            rc = fs_whole_stat(tree.client, name.parent, &info);
        }
    }
    *ret_info = info;
    ret_info->annotation = (struct fs_annotation){ 0 };
    fs_info_clear(&info);
    return rc;
}

int tree_latest_arrival(struct tree tree, const char *path, int64_t *ret_ns)
{
    uint64_t ino = tree.root;
    int rc = 0;

    *ret_ns = 0;
    while (rc == 0) {
        size_t length = strcspn(path, "/");
        struct fs_info info;

        rc = fs_whole_stat(tree.client, ino, &info);
        *ret_ns = MAX(*ret_ns, info.arrived_ns);
        fs_info_clear(&info);
        if (rc != 0 || path[length] == '\0') {
            break;
        }
        rc = fs_whole_walk(tree.client, ino, path, length, &ino);
        path += length + 1;
    }
    return rc;
}

/* How missing directories are created. */
struct recipe {
    struct fs_properties properties;
    bool is_implicit;     /* each parent determines the mode and the group */
    const unsigned *slot; /* borrowed; NULL: each parent's */
};

static struct fs_annotation encode_implicit(
    struct arena *arena,
    const struct fs_properties *properties)
{
    Gabion__S3__Annotation annotation = *annotation_new(arena);
    Gabion__S3__Owner creator = GABION__S3__OWNER__INIT;

    creator.uid = properties->uid;
    creator.gid = properties->gid;
    annotation.is_implicit = true;
    annotation.creator = &creator;
    return annotation_encode(arena, &annotation);
}

static int make_directory(struct client *client,
                          struct fs_name name,
                          const struct recipe *recipe)
{
    struct fs_properties properties = recipe->properties;
    struct arena arena = { 0 };
    struct fs_info parent;
    int rc = fs_whole_stat(client, name.parent, &parent);

    if (rc == 0 && recipe->is_implicit) {
        rc = protection_of_directory(client, &parent, &properties);
        properties.annotation = encode_implicit(&arena, &properties);
    }
    if (rc == 0) {
        struct fs_placement placement = { recipe->slot != nullptr
                                              ? *recipe->slot
                                              : ino_slot(name.parent),
                                          parent.policy };

        rc = fs_whole_mkdir(client, name, &properties, &placement, nullptr);
    }
    arena_close(&arena);
    fs_info_clear(&parent);
    return rc == -EEXIST ? 0 : rc;
}

/* Replace `*directory` by its subdirectory `name`, which may be new. */
static int enter(struct client *client,
                 const char *name,
                 const struct recipe *recipe,
                 uint64_t *directory)
{
    struct fs_name entry = { *directory, name };
    int rc = fs_whole_walk(client, entry.parent, name, strlen(name), directory);

    if (rc != -ENOENT) {
        return rc;
    }
    rc = make_directory(client, entry, recipe);
    if (rc != 0) {
        return rc;
    }
    return fs_whole_walk(client, entry.parent, name, strlen(name), directory);
}

static int make_path(struct tree tree,
                     const char *path,
                     size_t length,
                     const struct recipe *recipe,
                     uint64_t *ret_ino)
{
    const char *end = path + length;
    int rc = 0;

    *ret_ino = tree.root;
    while (rc == 0 && path < end) {
        size_t name_length = strcspn(path, "/");
        char name[NAME_MAX + 1];

        rc = copy_name(path, name_length, name);
        if (rc == 0) {
            rc = enter(tree.client, name, recipe, ret_ino);
        }
        path += name_length + 1;
    }
    return rc;
}

int tree_make(struct tree tree,
              const char *path,
              size_t length,
              const struct fs_properties *properties,
              uint64_t *ret_ino)
{
    const struct recipe recipe = { .properties = *properties };

    return make_path(tree, path, length, &recipe, ret_ino);
}

int tree_make_parent(struct tree tree,
                     const char *path,
                     uid_t uid,
                     gid_t gid,
                     const unsigned *slot,
                     struct fs_name *ret_name)
{
    const struct recipe recipe = { { .uid = uid, .gid = gid }, true, slot };
    size_t length = length_of_parent(path);

    ret_name->name = path + name_offset(length);
    return make_path(tree, path, length, &recipe, &ret_name->parent);
}

/* Which unused directories are removed. */
enum removal {
    REMOVE_IMPLICIT,
    REMOVE_ANY,   /* also those that a mount has created */
    REMOVE_TRIAL, /* none, but the result is that of REMOVE_ANY */
};

static int remove_unused(struct client *client,
                         struct fs_name name,
                         unsigned depth,
                         enum removal removal);

/* Empty a directory of the unused directories in it, `depth` levels deep. */
static int remove_children(struct client *client,
                           uint64_t ino,
                           unsigned depth,
                           enum removal removal)
{
    char *from = nullptr; /* on the heap, because the recursion may be deep */
    bool is_end = false;
    int rc = 0;

    while (rc == 0 && !is_end) {
        struct fs_list_query query = { .directory = ino,
                                       .from = from,
                                       .limit = 1 };
        struct fs_listing listing;

        rc = fs_whole_list(client, &query, &listing);
        free(from);
        is_end = listing.n_entries == 0;
        if (!is_end) {
            const struct fs_list_entry *entry = &listing.entries[0];
            struct fs_name child = { ino, entry->name };

            rc = depth > 0 && S_ISDIR(entry->info.mode)
                     ? remove_unused(client, child, depth - 1, removal)
                     : -ENOTEMPTY;
            if (rc == 0 && asprintf(&from, "%s\x01", entry->name) < 0) {
                rc = -ENOMEM;
            }
        }
        fs_listing_clear(&listing);
    }
    return rc;
}

/* Errors: -ENOTEMPTY the inode must stay even without entries */
static int check_dispensable(struct client *client,
                             uint64_t parent,
                             const struct fs_info *info,
                             enum removal removal)
{
    Gabion__S3__Annotation *annotation;
    struct arena arena = { 0 };
    int rc = -ENOTEMPTY;

    if (S_ISDIR(info->mode) &&
        annotation_decode(&arena, info->annotation, &annotation) == 0 &&
        (annotation->is_implicit || removal != REMOVE_IMPLICIT) &&
        annotation->object == nullptr) {
        rc = protection_check_ordinary(client, parent, info, annotation);
    }
    arena_close(&arena);
    return rc;
}

/* Succeeds if the directory is gone, even if another caller has removed it. */
static int remove_unused(struct client *client,
                         struct fs_name name,
                         unsigned depth,
                         enum removal removal)
{
    enum property unused;
    struct fs_info info;
    int rc = fs_whole_lookup(client, name, &info);

    if (rc == 0) {
        rc = check_dispensable(client, name.parent, &info, removal);
    }
    if (rc == 0) {
        rc = remove_children(client, info.ino, depth, removal);
    }
    if (rc == 0) {
        rc = protection_check_rules(client, info.ino, &unused);
    }
    if (rc == 0 && removal != REMOVE_TRIAL) {
        /* The condition fails if the directory has changed since the check. */
        rc = fs_whole_rmdir(client, name, &info);
    }
    fs_info_clear(&info);
    if (rc == FS_CONDITION_FAILED) {
        return -ENOTEMPTY;
    }
    return rc == -ENOENT ? 0 : rc;
}

void tree_prune(struct tree tree, const char *path)
{
    size_t length = length_of_parent(path);
    int rc = 0;

    while (length > 0 && (rc == 0 || rc == -ENOENT)) {
        size_t parent_length = before_last_slash(path, length);
        size_t offset = name_offset(parent_length);
        char last[NAME_MAX + 1];
        struct fs_name name = { .name = last };

        rc = copy_name(path + offset, length - offset, last);
        if (rc == 0) {
            rc = fs_whole_walk(tree.client, tree.root, path, parent_length,
                               &name.parent);
        }
        if (rc == 0) {
            rc = remove_unused(tree.client, name, 0, REMOVE_IMPLICIT);
        }
        length = parent_length;
    }
}

int tree_remove_unused(struct client *client, struct fs_name name)
{
    int rc = remove_unused(client, name, S3_KEY_DEPTH_MAX, REMOVE_TRIAL);

    return rc != 0 ? rc
                   : remove_unused(client, name, S3_KEY_DEPTH_MAX, REMOVE_ANY);
}

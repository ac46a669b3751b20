/* Feeds the records of an extraction to common/local_tree.h. Only names that
 * have been created here are used, also where the filesystem takes two names
 * for the same. Other users cannot enter the root until its attributes are set,
 * last. */
#include "transfer/extract/local_target.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/acl.h"
#include "common/fd_io.h"
#include "common/local_dir.h"
#include "common/local_tree.h"
#include "common/memory/arena.h"
#include "common/object/policy.h"
#include "common/text/path.h"

#include "client/annotation/portable.h"
#include "transfer/apply/properties.h"
#include "transfer/stream/stream_plan.h"

constexpr unsigned PROBLEMS_PRINTED_MAX = 100;

/* A new filesystem has this directory. */
#define LOST_AND_FOUND "lost+found"

struct local_node {
    struct properties properties;
    bool has_properties; /* its final ones */
    bool is_left_out;
};

struct local_target {
    uint64_t n_problems;
    FILE *problems;     /* borrowed */
    struct errmsg *msg; /* borrowed */
    char path[PATH_MAX];
    char temporary[PATH_MAX + 32]; /* the root; "": that is `path` */
    struct local_tree tree;        /* its root is owned */
    bool is_file;
    uint32_t top_flags; /* of what gets `path`, and must be renamed first */
    const struct stream_plan *plan; /* borrowed */
    struct local_node *nodes;       /* owned */
    struct arena paths;             /* of the current node */
    uint32_t file;                  /* the node that is being written */
    int fd;                         /* owned: of that file; negative: none */
};

/* The first name of a node; NULL for the root. */
static const struct stream_name *name_of(const struct local_target *local,
                                         uint32_t index)
{
    return index > 0 ? &local->plan->names[local->plan->nodes[index].first_name]
                     : nullptr;
}

/* The path of one name of a node, in `paths`. */
static const char *path_of(struct local_target *local,
                           uint32_t index,
                           size_t which)
{
    const struct stream_name *last =
        index > 0 ? name_of(local, index) + which : nullptr;
    size_t end = 0;
    char *path;

    for (const struct stream_name *name = last; name != nullptr;
         name = name_of(local, name->parent[STREAM_GOAL])) {
        end += 1 + strlen(name->text[STREAM_GOAL]);
    }
    path = ARENA_NEW(&local->paths, char, end + 1);
    for (const struct stream_name *name = last; name != nullptr;
         name = name_of(local, name->parent[STREAM_GOAL])) {
        size_t length = strlen(name->text[STREAM_GOAL]);

        end -= length;
        memcpy(path + end, name->text[STREAM_GOAL], length);
        path[--end] = '/';
    }
    return path;
}

static void describe(const struct local_target *local,
                     uint32_t index,
                     const char *why,
                     struct errmsg *msg)
{
    if (index == 0 || local->is_file) {
        errmsg_set(msg, "%s: %s", local->path, why);
    } else {
        errmsg_set(msg, "%s/%s: %s", local->path,
                   stream_plan_path(local->plan, index, STREAM_GOAL).text, why);
    }
}

/* End a step on a node: release its paths, and describe and return the result.
 */
static int conclude(struct local_target *local, uint32_t index, int rc)
{
    arena_close(&local->paths);
    if (rc != 0) {
        describe(local, index, strerrordesc_np(-rc), local->msg);
    }
    return rc == -EINVAL ? -EIO : rc;
}

static void note_problem(struct local_target *local,
                         uint32_t index,
                         const char *why)
{
    struct errmsg line;

    if (local->n_problems++ < PROBLEMS_PRINTED_MAX) {
        describe(local, index, why, &line);
        (void)fprintf(local->problems, "gabion: %s\n", line.text);
    }
}

/* ------------------------------------------------------------------- names */

static int create_node(struct local_target *local, uint32_t index)
{
    const struct stream_node *node = &local->plan->nodes[index];
    const char *path = path_of(local, index, 0);
    int rc = local_tree_create(&local->tree, path, node->type, node->rdev,
                               node->target);

    if ((rc == -EPERM || rc == -EOPNOTSUPP) && !S_ISREG(node->type) &&
        !S_ISDIR(node->type) && !local->is_file) {
        local->nodes[index].is_left_out = true;
        note_problem(local, index, "cannot create this type of file");
        return 0;
    }
    for (size_t i = 1; rc == 0 && i < node->n_names; i++) {
        rc = local_tree_link(&local->tree, path, path_of(local, index, i));
    }
    if (rc == -EMLINK && !S_ISDIR(node->type)) {
        note_problem(local, index, "cannot create all of its hard links");
        return 0;
    }
    return conclude(local, index, rc);
}

static int prepare_root(struct local_target *local)
{
    if (local->tree.root < 0) {
        (void)snprintf(local->temporary, sizeof local->temporary,
                       "%.*s" EXTRACT_TEMPORARY "XXXXXX",
                       (int)(path_last_name(local->path) - local->path),
                       local->path);
        if (mkdtemp(local->temporary) == nullptr) {
            return -errno;
        }
        local->tree.root =
            local_tree_open_directory(AT_FDCWD, local->temporary);
        if (local->tree.root < 0) {
            return local->tree.root;
        }
    } else if (fchown(local->tree.root, geteuid(), (gid_t)-1) != 0 ||
               fchmod(local->tree.root, 0700) != 0) {
        return -errno;
    }
    (void)fremovexattr(local->tree.root, ACL_XATTR_DEFAULT);
    (void)fremovexattr(local->tree.root, ACL_XATTR_ACCESS);
    local->nodes = calloc(local->plan->n_nodes, sizeof *local->nodes);
    return local->nodes != nullptr ? 0 : -ENOMEM;
}

/* The tree may have been the root of a filesystem too. */
static void make_room(struct local_target *local)
{
    for (size_t i = 0; i < local->plan->n_names; i++) {
        const struct stream_name *name = &local->plan->names[i];

        if (name->parent[STREAM_GOAL] == 0 &&
            strcmp(name->text[STREAM_GOAL], LOST_AND_FOUND) == 0) {
            (void)local_tree_remove(&local->tree, "/" LOST_AND_FOUND,
                                    AT_REMOVEDIR);
        }
    }
}

static int create_nodes(struct local_target *local)
{
    const struct stream_plan *plan = local->plan;
    int rc = 0;

    for (uint32_t i = 1; rc == 0 && i < plan->n_nodes; i++) {
        rc = S_ISDIR(plan->nodes[i].type) ? create_node(local, i) : 0;
    }
    for (uint32_t i = 1; rc == 0 && i < plan->n_nodes; i++) {
        rc = S_ISDIR(plan->nodes[i].type) ? 0 : create_node(local, i);
    }
    return rc;
}

/* ---------------------------------------------------------------- contents */

static int read_file(void *context, uint64_t offset, void *data, size_t size)
{
    const struct local_inode *inode = context;

    return fd_pread_all(inode->fd, data, size, offset) == (ssize_t)size ? 0
                                                                        : -EIO;
}

/* Keep S3 metadata as a copy from a mount does. */
static void set_annotation(struct local_inode *inode,
                           const struct stream_inode *wanted)
{
    const struct portable_inode original = {
        .bytes.content_version = STREAM_CONTENT_VERSION,
        .size = wanted->size,
        .is_directory = S_ISDIR(inode->mode),
        .is_encrypted = policy_is_encrypted(wanted->policy),
        .annotation = wanted->annotation,
    };
    ProtobufCBinaryData value;
    int rc = portable_export(&original, read_file, inode, &value);

    if (rc == 0) {
        local_inode_set_xattr(inode, PORTABLE_XATTR, value.data, value.len);
        free(value.data);
    } else if (rc != -ENODATA) {
        local_inode_note_failure(inode, PORTABLE_XATTR, rc);
    }
}

static void set_xattrs(struct local_inode *inode,
                       const struct stream_inode *wanted)
{
    if (*inode->name == '\0' && wanted->annotation.len > 0) {
        set_annotation(inode, wanted);
    }
    for (size_t i = 0; i < wanted->n_xattrs; i++) {
        const struct stream_xattr *xattr = &wanted->xattrs[i];
        char name[XATTR_NAME_MAX + 1];

        (void)snprintf(name, sizeof name, "%.*s", (int)xattr->name.len,
                       (const char *)xattr->name.data);
        local_inode_set_xattr(inode, name, xattr->value.data, xattr->value.len);
    }
}

static int set_attributes(struct local_target *local, uint32_t index)
{
    struct local_node *node = &local->nodes[index];
    const struct stream_inode *wanted = &node->properties.inode;
    struct local_inode inode = {
        .fd = local->fd,
        .mode = local->plan->nodes[index].type | wanted->mode,
        .uid = wanted->uid,
        .gid = wanted->gid,
        .atime_ns = wanted->mtime_ns,
        .mtime_ns = wanted->mtime_ns,
    };
    struct errmsg why;
    int rc = local_tree_find(&local->tree, path_of(local, index, 0), &inode);

    if (rc == 0 && node->has_properties && !node->is_left_out) {
        uint32_t flags =
            S_ISREG(inode.mode) || S_ISDIR(inode.mode) ? wanted->file_flags : 0;

        local_inode_begin(&inode);
        set_xattrs(&inode, wanted);
        if (local_inode_finish(&inode, &why) != 0) {
            note_problem(local, index, why.text);
        }
        if (index == 0 || local->is_file) {
            local->top_flags |= flags;
        } else {
            rc = local_tree_defer_flags(&local->tree, path_of(local, index, 0),
                                        flags);
        }
    }
    properties_clear(&node->properties);
    return rc;
}

static int finish_file(struct local_target *local)
{
    int rc = 0;

    if (local->fd >= 0) {
        rc = set_attributes(local, local->file);
        rc = close(local->fd) == 0 ? rc : -errno;
        local->fd = -1;
    }
    return conclude(local, local->file, rc);
}

static int start_node(struct local_target *local,
                      const struct stream_record *record,
                      bool is_last)
{
    uint32_t type = local->plan->nodes[record->node].type;
    struct local_node *node = &local->nodes[record->node];

    assert(!node->has_properties);
    node->has_properties = is_last;
    if (is_last && properties_copy(&record->inode, &node->properties) != 0) {
        return -ENOMEM;
    }
    if (!S_ISREG(type)) {
        return S_ISDIR(type) ? 0 : set_attributes(local, record->node);
    }
    local->file = record->node;
    local->fd = local_tree_open_file(&local->tree,
                                     path_of(local, record->node, 0), false);
    if (local->fd < 0) {
        return local->fd;
    }
    return ftruncate(local->fd, (off_t)record->inode.size) == 0 ? 0 : -errno;
}

static int punch_hole(int fd, uint64_t offset, uint64_t length)
{
    static const uint8_t zeros[16384];
    int rc = 0;

    if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset,
                  (off_t)length) == 0) {
        return 0;
    }
    if (errno != EOPNOTSUPP) {
        return -errno;
    }
    for (uint64_t done = 0; rc == 0 && done < length; done += sizeof zeros) {
        rc = fd_pwrite_all(fd, zeros, MIN(sizeof zeros, length - done),
                           offset + done);
    }
    return rc;
}

static int remove_file(struct local_target *local, uint32_t index)
{

    for (size_t i = 0; i < local->plan->nodes[index].n_names; i++) {
        int rc = local_tree_remove(&local->tree, path_of(local, index, i), 0);

        if (rc != 0 && rc != -ENOENT) {
            return rc;
        }
    }
    return 0;
}

static int put_record(struct local_target *local,
                      const struct stream_record *record,
                      bool is_last)
{
    int rc;

    if (stream_is_range(record)) {
        assert(record->node == local->file);
        rc = record->kind == STREAM_DATA
                 ? fd_pwrite_all(local->fd, record->data, record->length,
                                 record->offset)
                 : punch_hole(local->fd, record->offset, record->length);
        return conclude(local, record->node, rc);
    }
    rc = finish_file(local);
    if (rc == 0 && record->kind == STREAM_INODE) {
        rc = conclude(local, record->node, start_node(local, record, is_last));
    } else if (rc == 0 && record->kind == STREAM_LOST &&
               S_ISREG(local->plan->nodes[record->node].type)) {
        rc = conclude(local, record->node, remove_file(local, record->node));
    }
    return rc;
}

/* ----------------------------------------------------------------- the end */

/* From the bottom up, since a mode may forbid entering a directory. */
static int finish_directories(struct local_target *local)
{
    int rc = 0;

    for (uint32_t i = (uint32_t)local->plan->n_nodes; rc == 0 && i-- > 0;) {
        if (i == 0 && local_tree_set_flags(&local->tree) > 0) {
            note_problem(local, 0,
                         "cannot set the flags of chattr on some files");
        }
        if (S_ISDIR(local->plan->nodes[i].type)) {
            rc = conclude(local, i, set_attributes(local, i));
        }
    }
    return rc;
}

static int publish(struct local_target *local)
{
    int rc = syncfs(local->tree.root) == 0 ? 0 : -errno;

    if (rc != 0 || *local->temporary == '\0') {
        return rc;
    }
    rc = local->is_file ? local_tree_move(local->tree.root, MERGED_FILE_NAME,
                                          AT_FDCWD, local->path)
                        : local_tree_move(AT_FDCWD, local->temporary, AT_FDCWD,
                                          local->path);
    if (rc != 0) {
        return rc;
    }
    if (local->is_file) {
        (void)rmdir(local->temporary);
    }
    *local->temporary = '\0';
    rc = fd_sync_parent(local->path);
    return rc == -EINVAL ? 0 : rc;
}

/* The inode is opened before its rename, while no other user can replace it. */
static int publish_with_flags(struct local_target *local)
{
    int file = local->is_file && local->top_flags != 0
                   ? openat(local->tree.root, MERGED_FILE_NAME,
                            O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
                   : -1;
    int rc = publish(local);

    if (rc == 0 &&
        local_inode_add_flags(local->is_file ? file : local->tree.root,
                              local->top_flags) != 0) {
        note_problem(local, 0, "cannot set the flags of chattr");
    }
    if (file >= 0) {
        (void)close(file);
    }
    return rc;
}

static int fill_root(struct local_target *local, struct extraction *extraction)
{
    struct stream_record record = { .kind = STREAM_INODE };
    int rc;

    assert(local->nodes != nullptr);
    make_room(local);
    rc = create_nodes(local);
    while (rc == 0 && record.kind != STREAM_END) {
        rc = extract_next(extraction, &record);
        if (rc == 0) {
            rc = put_record(local, &record, extraction->is_last);
        }
    }
    if (rc == 0) {
        rc = finish_directories(local);
    }
    if (rc == 0) {
        rc = conclude(local, 0, publish_with_flags(local));
    }
    if (rc != 0 && rmdir(local->temporary) != 0) {
        extract_note_remains(*local->temporary != '\0' ? local->temporary
                                                       : local->path,
                             local->msg);
    }
    for (size_t i = 0; i < local->plan->n_nodes; i++) {
        properties_clear(&local->nodes[i].properties);
    }
    return rc;
}

/* Whether `name` is a directory with at most an empty LOST_AND_FOUND. Only root
 * can read that, so it counts as empty for other users. */
static bool is_empty(int parent, const char *name)
{
    bool is_top = strcmp(name, ".") == 0;
    int fd = local_tree_open_directory(parent, name);

    if (fd < 0) {
        return !is_top && fd == -EACCES;
    }
    LOCAL_DIR(dir, fd, ".");

    (void)close(fd);
    while (local_dir_next(&dir)) {
        if (!is_top || strcmp(dir.name, LOST_AND_FOUND) != 0 ||
            !is_empty(dir.fd, LOST_AND_FOUND)) {
            return false;
        }
    }
    return dir.rc == 0;
}

static int open_existing(struct local_target *local)
{
    local->tree.root = local_tree_open_directory(AT_FDCWD, local->path);
    if (local->tree.root < 0 && local->tree.root != -ENOTDIR &&
        local->tree.root != -ELOOP) {
        return local->tree.root == -ENOENT && *local->path != '\0'
                   ? 0
                   : conclude(local, 0, local->tree.root);
    }
    return local->tree.root < 0 || local->is_file ||
                   !is_empty(local->tree.root, ".")
               ? extract_refuse_existing(local->path, local->msg)
               : 0;
}

int local_target_write(struct extraction *extraction,
                       const char *path,
                       FILE *problems,
                       uint64_t *ret_n_problems)
{
    struct local_target local = { .problems = problems,
                                  .msg = extraction->msg,
                                  .is_file = extraction->is_file,
                                  .plan = &extraction->plan,
                                  .fd = -1 };
    size_t length = strlen(path);
    int rc;

    while (length > 1 && path[length - 1] == '/') {
        length--;
    }
    if (length >= PATH_MAX) {
        return -ENAMETOOLONG;
    }
    memcpy(local.path, path, length);
    rc = open_existing(&local);
    if (rc == 0) {
        rc = conclude(&local, 0, prepare_root(&local));
    }
    if (rc == 0) {
        rc = fill_root(&local, extraction);
    }
    if (local.fd >= 0) {
        (void)close(local.fd);
    }
    arena_close(&local.paths);
    local_tree_close(&local.tree);
    if (local.tree.root >= 0) {
        (void)close(local.tree.root);
    }
    free(local.nodes);
    *ret_n_problems = local.n_problems;
    return rc;
}

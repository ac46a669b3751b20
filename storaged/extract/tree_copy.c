#include "storaged/extract/tree_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/validate/validate.h"
#include "common/terminal/path_print.h"
#include "common/timespec.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_find.h"

constexpr unsigned ENTRIES = 1024; /* of a directory that are read at once */

#define LOST_FOUND "/lost+found"

/* ------------------------------------------------------------------- reports
 */

static void begin_line(const struct tree_copy *copy, const char *path)
{
    progress_clear(copy->progress);
    path_print(path, copy->report);
    (void)fputs(": ", copy->report);
}

/* Report a name that cannot be recovered at all. */
static void report_missing(struct tree_copy *copy,
                           const char *path,
                           const char *why)
{
    copy->n_missing++;
    begin_line(copy, path);
    (void)fprintf(copy->report, "missing: %s\n", why);
}

/* Return errors of the target filesystem, which abort the copy. Report any
 * other error and return 0. */
static int report_or_fail(struct tree_copy *copy, const char *path, int rc)
{
    if (rc == -ENOSPC || rc == -EDQUOT || rc == -EIO || rc == -EROFS ||
        rc == -ENOMEM) {
        return rc;
    }
    report_missing(copy, path, err_text(rc));
    return 0;
}

/* Map an error of a source to -EBADMSG, so that it is not mistaken for an error
 * of the target. */
static int source_error(int rc)
{
    return rc == 0 || rc == -ENOMEM ? rc : -EBADMSG;
}

/* ---------------------------------------------------------------- attributes
 */

static void copy_xattr(struct meta_reader *reader,
                       const Gabion__GetXattrRequest *request,
                       struct local_inode *inode)
{
    char name[NAME_LENGTH_MAX + 1];
    Gabion__GetXattrReply *reply = nullptr;

    (void)snprintf(name, sizeof name, "%.*s", (int)request->name.len,
                   (const char *)request->name.data);
    if (request->name.len > NAME_LENGTH_MAX ||
        meta_read_xattr(reader, request, &reply) != 0) {
        local_inode_note_failure(inode, name, -EBADMSG);
        return;
    }
    if (reply->error == 0) {
        local_inode_set_xattr(inode, name, reply->value.data, reply->value.len);
    }
    gabion__get_xattr_reply__free_unpacked(reply, nullptr);
}

static void copy_xattrs(const struct tree_copy *copy,
                        uint64_t ino,
                        struct local_inode *inode)
{
    struct meta_reader *reader = shard_copies_reader(copy->shards, ino);
    Gabion__GetXattrRequest request =
        GET_XATTR_REQUEST(.snapshot = copy->data.snapshot, .ino = ino);
    Gabion__GetXattrReply *reply;

    if (reader == nullptr || meta_read_xattr(reader, &request, &reply) != 0) {
        local_inode_note_failure(inode, "the xattrs", -EBADMSG);
        return;
    }
    for (size_t i = 0; i < reply->n_name; i++) {
        request.name = reply->name[i];
        copy_xattr(reader, &request, inode);
    }
    gabion__get_xattr_reply__free_unpacked(reply, nullptr);
}

/* `fd` is that of a regular file. Attributes that the target
 * filesystem rejects are only counted. */
static int set_attributes(struct tree_copy *copy,
                          const char *path,
                          const Gabion__Attr *attr,
                          int fd)
{
    struct local_inode inode = { .fd = fd,
                                 .mode = attr->mode,
                                 .uid = attr->uid,
                                 .gid = attr->gid,
                                 .atime_ns = attr->atime_ns,
                                 .mtime_ns = attr->mtime_ns };
    int rc = local_tree_find(&copy->target, path, &inode);

    if (rc != 0) {
        return rc;
    }
    local_inode_begin(&inode);
    if (attr->has_xattrs && *inode.name == '\0') {
        copy_xattrs(copy, attr->ino, &inode);
    }
    (void)local_inode_finish(&inode, nullptr);
    copy->n_without_attrs += inode.is_incomplete;
    return *path != '\0'
               ? local_tree_defer_flags(&copy->target, path, attr->file_flags)
               : 0;
}

/* --------------------------------------------------------------------- files
 */

/* The new name is NAME.partial, with a number if that exists. */
static int rename_partial(struct tree_copy *copy,
                          const char *path,
                          char ret_name[NAME_LENGTH_MAX + 1])
{
    char number[12] = "";
    int rc = -EEXIST;

    for (unsigned n = 2; rc == -EEXIST; n++) {
        int room = (int)(NAME_LENGTH_MAX - strlen(".partial") - strlen(number));

        (void)snprintf(ret_name, NAME_LENGTH_MAX + 1, "%.*s.partial%s", room,
                       strrchr(path, '/') + 1, number);
        (void)snprintf(number, sizeof number, "%u", n);
        rc = local_tree_rename(&copy->target, path, ret_name);
    }
    return rc;
}

/* Rename an incomplete file, so that it is not mistaken for the original. */
static int mark_partial(struct tree_copy *copy,
                        const char *path,
                        const struct file_outcome *outcome,
                        uint64_t size)
{
    char name[NAME_LENGTH_MAX + 1];
    int rc;

    if (outcome->n_copied == 0) {
        (void)local_tree_remove(&copy->target, path, 0);
        report_missing(copy, path,
                       outcome->needs_key
                           ? "it is encrypted, and its key is missing"
                           : "none of its data is readable");
        return 0;
    }
    rc = rename_partial(copy, path, name);
    if (rc != 0) {
        return rc;
    }
    copy->n_incomplete++;
    begin_line(copy, path);
    (void)fprintf(copy->report,
                  "%" PRIu64 " of %" PRIu64
                  " bytes are missing, the first at offset %" PRIu64
                  "; they are zero-filled in ",
                  outcome->n_lost, size, outcome->first_lost);
    path_print(name, copy->report);
    (void)fputc('\n', copy->report);
    return 0;
}

static int fill_file(struct tree_copy *copy,
                     const char *path,
                     const Gabion__Attr *attr,
                     int fd)
{
    struct meta_reader *reader = shard_copies_reader(copy->shards, attr->ino);
    struct file_outcome outcome;
    int rc = file_data_copy(&copy->data, reader, attr, fd, &outcome);

    if (rc == 0 && ftruncate(fd, (off_t)attr->size) != 0) {
        rc = -errno;
    }
    if (rc == 0) {
        rc = set_attributes(copy, path, attr, fd);
    }
    if (rc == 0) {
        copy->bytes += outcome.n_copied;
        copy->n_files++;
        rc = outcome.n_lost > 0 ? mark_partial(copy, path, &outcome, attr->size)
                                : 0;
    }
    return rc;
}

static int copy_file(struct tree_copy *copy,
                     const char *path,
                     const Gabion__Attr *attr)
{
    int fd = local_tree_open_file(&copy->target, path, true);
    int rc;

    if (fd < 0) {
        return fd;
    }
    rc = fill_file(copy, path, attr, fd);
    if (close(fd) != 0 && rc == 0) {
        rc = -errno;
    }
    if (rc != 0) {
        (void)local_tree_remove(&copy->target, path, 0);
    }
    return rc;
}

/* An inode without contents. `target` is that of a symbolic link. */
static int copy_special(struct tree_copy *copy,
                        const char *path,
                        const Gabion__Attr *attr,
                        const char *target)
{
    int rc = local_tree_create(&copy->target, path, attr->mode,
                               (dev_t)attr->rdev, target);

    return rc != 0 ? rc : set_attributes(copy, path, attr, -1);
}

static int copy_symlink(struct tree_copy *copy,
                        const char *path,
                        const Gabion__Attr *attr)
{
    Gabion__ReadLinkRequest request =
        READ_LINK_REQUEST(.snapshot = copy->data.snapshot, .ino = attr->ino);
    struct meta_reader *reader = shard_copies_reader(copy->shards, attr->ino);
    char target[SYMLINK_LENGTH_MAX + 1] = "";
    Gabion__ReadLinkReply *reply;
    int rc;

    rc = meta_read_link(reader, &request, &reply);
    if (rc != 0) {
        return rc == -ENOMEM ? rc : -EBADMSG;
    }
    if (reply->error != 0 || reply->target.len == 0 ||
        reply->target.len > SYMLINK_LENGTH_MAX) {
        rc = -EBADMSG;
    } else {
        memcpy(target, reply->target.data, reply->target.len);
    }
    gabion__read_link_reply__free_unpacked(reply, nullptr);
    return rc != 0 ? rc : copy_special(copy, path, attr, target);
}

/* Anything but a directory. */
static int copy_leaf(struct tree_copy *copy,
                     const char *path,
                     const Gabion__Attr *attr)
{
    const char *first =
        attr->nlink > 1 ? ino_paths_get(&copy->seen, attr->ino) : nullptr;
    int rc;

    if (first != nullptr && local_tree_link(&copy->target, first, path) == 0) {
        return 0;
    }
    rc = S_ISREG(attr->mode)   ? copy_file(copy, path, attr)
         : S_ISLNK(attr->mode) ? copy_symlink(copy, path, attr)
                               : copy_special(copy, path, attr, nullptr);
    if (rc == 0 && attr->nlink > 1 && first == nullptr) {
        rc = ino_paths_add(&copy->seen, attr->ino, path);
    }
    return rc;
}

/* --------------------------------------------------------------- directories
 */

/* Record that a path of `only` exists. */
static void note_found(struct tree_copy *copy, const char *path)
{
    for (size_t i = 0; i < copy->n_only; i++) {
        copy->found[i] = copy->found[i] || strcmp(path, copy->only[i]) == 0;
    }
}

bool tree_copy_is_wanted(char *const *only, size_t n_only, const char *path)
{
    size_t length = strlen(path);

    for (size_t i = 0; i < n_only; i++) {
        size_t other = strlen(only[i]);
        size_t common = length < other ? length : other;

        if (strncmp(path, only[i], common) == 0 &&
            (length == other ||
             (length > other ? path : only[i])[common] == '/')) {
            return true;
        }
    }
    return n_only == 0;
}

static int copy_directory(struct tree_copy *copy,
                          const char *path,
                          const Gabion__Attr *attr);

/* Get an entry's attributes, from another shard if necessary. The caller frees
 * `*ret_reply`, which may be NULL. Errors: -ENOENT the inode is missing */
static int get_attr(struct tree_copy *copy,
                    const Gabion__DirEntry *entry,
                    const Gabion__Attr **ret_attr,
                    Gabion__AttrReply **ret_reply)
{
    Gabion__GetAttrRequest request =
        GET_ATTR_REQUEST(.snapshot = copy->data.snapshot, .ino = entry->ino);
    struct meta_reader *reader = shard_copies_reader(copy->shards, entry->ino);
    int rc;

    *ret_reply = nullptr;
    *ret_attr = entry->attr;
    if (entry->attr != nullptr) {
        return 0;
    }
    if (reader == nullptr) {
        return -ENOENT;
    }
    rc = meta_read_attr(reader, &request, ret_reply);
    if (rc == 0) {
        *ret_attr = (*ret_reply)->attr;
    }
    return rc == 0 && *ret_attr == nullptr ? -ENOENT : source_error(rc);
}

static int copy_entry(struct tree_copy *copy,
                      const char *path,
                      const Gabion__DirEntry *entry)
{
    Gabion__AttrReply *reply;
    const Gabion__Attr *attr;
    struct errmsg words;
    int rc = get_attr(copy, entry, &attr, &reply);

    if (reply != nullptr && reply->error == EXDEV) { /* not in the snapshot */
        rc = local_tree_create(&copy->target, path, S_IFDIR, 0, nullptr);
    } else if (rc == -ENOENT) {
        report_missing(copy, path,
                       shard_copies_reader(copy->shards, entry->ino) == nullptr
                           ? "its metadata shard is in none of the directories"
                           : "its inode is not in its metadata shard");
        rc = 0;
    } else {
        if (rc == 0) {
            rc = S_ISDIR(attr->mode) ? copy_directory(copy, path, attr)
                                     : copy_leaf(copy, path, attr);
        }
        rc = rc != 0 ? report_or_fail(copy, path, rc) : 0;
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    errmsg_set(&words, "%" PRIu64 " files, %" PRIu64 " MiB", copy->n_files,
               copy->bytes >> 20);
    progress_show(copy->progress, copy->n_files + copy->n_directories,
                  copy->n_inodes, words.text);
    return rc;
}

/* The name is validated, because a damaged one could lead out of the target. */
static int copy_name(struct tree_copy *copy,
                     const char *parent,
                     const Gabion__DirEntry *entry)
{
    char name[NAME_LENGTH_MAX + 1] = "";
    char *path;
    int rc = 0;

    if (validate_name(&entry->name, nullptr) != 0) {
        report_missing(copy, parent, "a name in it is damaged");
        return 0;
    }
    memcpy(name, entry->name.data, entry->name.len);
    if (asprintf(&path, "%s/%s", parent, name) < 0) {
        return -ENOMEM;
    }
    if (tree_copy_is_wanted(copy->only, copy->n_only, path)) {
        note_found(copy, path);
        rc = copy_entry(copy, path, entry);
    }
    free(path);
    return rc;
}

/* Copy all entries of the directory `ino`. */
static int copy_names(struct tree_copy *copy, uint64_t ino, const char *path)
{
    struct meta_reader *reader = shard_copies_reader(copy->shards, ino);
    Gabion__ReadDirRequest request =
        READ_DIR_REQUEST(.snapshot = copy->data.snapshot, .ino = ino,
                         .limit = ENTRIES, .plus = true);
    bool is_end = false;
    int rc = 0;

    while (rc == 0 && !is_end) {
        Gabion__ReadDirReply *reply;

        rc = meta_read_dir(reader, &request, &reply);
        if (rc != 0 || reply->error != 0) {
            int why = rc != 0 ? rc : -reply->error;

            if (rc == 0) {
                gabion__read_dir_reply__free_unpacked(reply, nullptr);
            }
            report_missing(copy, path[0] != '\0' ? path : "/", err_text(why));
            return why == -ENOMEM ? why : 0;
        }
        for (size_t i = 0; i < reply->n_entry && rc == 0; i++) {
            rc = copy_name(copy, path, reply->entry[i]);
            request.after = reply->entry[i]->cookie;
        }
        is_end = reply->end;
        gabion__read_dir_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

/* Replicas of different age may show a directory in two places. It is copied
 * once. */
static int copy_directory(struct tree_copy *copy,
                          const char *path,
                          const Gabion__Attr *attr)
{
    const char *first = ino_paths_get(&copy->seen, attr->ino);
    int rc;

    if (first != nullptr) {
        report_missing(
            copy, path,
            "it was renamed, and was extracted under its other name");
        return 0;
    }
    rc = ino_paths_add(&copy->seen, attr->ino, path);
    if (rc == 0) {
        rc = local_tree_create(&copy->target, path, S_IFDIR, 0, nullptr);
    }
    if (rc == 0) {
        copy->n_directories++;
        rc = copy_names(copy, attr->ino, path);
    }
    /* The attributes are last, because new entries change the times. */
    return rc != 0 ? rc : set_attributes(copy, path, attr, -1);
}

/* ---------------------------------------------------------------- lost+found
 */

/* The attributes of an inode, to be freed with the reply; NULL: none. */
static Gabion__AttrReply *find_attr(struct tree_copy *copy, uint64_t ino)
{
    Gabion__GetAttrRequest request =
        GET_ATTR_REQUEST(.snapshot = copy->data.snapshot, .ino = ino);
    struct meta_reader *reader = shard_copies_reader(copy->shards, ino);
    Gabion__AttrReply *reply;

    if (reader == nullptr || meta_read_attr(reader, &request, &reply) != 0) {
        return nullptr;
    }
    if (reply->attr == nullptr) {
        gabion__attr_reply__free_unpacked(reply, nullptr);
        return nullptr;
    }
    return reply;
}

/* Whether the directory's parent is yet to be copied, which will include the
 * directory. */
static bool has_pending_parent(struct tree_copy *copy,
                               const struct meta_directory *directory)
{
    Gabion__AttrReply *parent;

    if (ino_paths_get(&copy->seen, directory->parent) != nullptr) {
        return false; /* the parent was copied, and has no such entry */
    }
    parent = find_attr(copy, directory->parent);
    gabion__attr_reply__free_unpacked(parent, nullptr);
    return parent != nullptr;
}

/* Copy a directory that is unreachable from the root. */
static int copy_lost(struct tree_copy *copy, uint64_t ino)
{
    Gabion__AttrReply *reply = find_attr(copy, ino);
    char path[64];
    int rc;

    if (reply == nullptr) {
        return 0;
    }
    (void)snprintf(path, sizeof path, LOST_FOUND "/%" PRIu64, ino);
    begin_line(copy, path);
    (void)fputs("a directory whose name is missing\n", copy->report);
    rc = copy_directory(copy, path, reply->attr);
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc != 0 ? report_or_fail(copy, path, rc) : 0;
}

/* Copy the unreachable directories of one shard. */
static int copy_lost_of(struct tree_copy *copy, struct meta_reader *reader)
{
    struct meta_directory found[ENTRIES];
    uint64_t after = 0;
    size_t n;
    int rc;

    do {
        rc = source_error(
            meta_read_directories(reader, after, ENTRIES, found, &n));
        for (size_t i = 0; i < n && rc == 0; i++) {
            after = found[i].ino;
            if (after != META_ROOT_INO && found[i].parent != 0 &&
                ino_paths_get(&copy->seen, after) == nullptr &&
                !has_pending_parent(copy, &found[i])) {
                rc = copy_lost(copy, after);
            }
        }
    } while (rc == 0 && n == ENTRIES);
    return rc;
}

static int copy_all_lost(struct tree_copy *copy)
{
    struct local_inode directory = { .mode = S_IFDIR };
    int rc = local_tree_create(&copy->target, LOST_FOUND, S_IFDIR, 0, nullptr);
    bool is_new = rc == 0;

    if (rc == -EEXIST) {
        rc = local_tree_find(&copy->target, LOST_FOUND, &directory);
    }
    for (size_t i = 0; i < SHARDS_MAX && rc == 0; i++) {
        if (copy->shards->shards[i].reader != nullptr) {
            rc = copy_lost_of(copy, copy->shards->shards[i].reader);
        }
    }
    copy->n_without_attrs += local_tree_set_flags(&copy->target);
    if (is_new) { /* unless there is something in it */
        (void)local_tree_remove(&copy->target, LOST_FOUND, AT_REMOVEDIR);
    }
    return rc;
}

/* ------------------------------------------------------------- entry points */

/* Copy everything that is reachable from the root. */
static int copy_root(struct tree_copy *copy)
{
    uint64_t top = copy->data.snapshot != 0 ? copy->top : META_ROOT_INO;
    Gabion__AttrReply *reply = find_attr(copy, top);
    int rc;

    if (reply == nullptr) {
        report_missing(copy, "/",
                       copy->data.snapshot != 0
                           ? "none of the directories has this snapshot of its "
                             "metadata shard"
                           : "the metadata of shard 0, which has the root, is "
                             "in none of the "
                             "directories");
        return 0;
    }
    copy->times[0] = timespec_of_ns(reply->attr->atime_ns);
    copy->times[1] = timespec_of_ns(reply->attr->mtime_ns);
    rc = ino_paths_add(&copy->seen, top, "/");
    if (rc == 0) {
        rc = copy_names(copy, top, "");
    }
    if (rc == 0) {
        copy->root_flags = reply->attr->file_flags;
        copy->n_without_attrs += local_tree_set_flags(&copy->target);
        rc = set_attributes(copy, "", reply->attr, -1);
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return rc;
}

int tree_copy_run(struct tree_copy *copy)
{
    int rc;

    copy->target.root = copy->to;
    copy->found = calloc(copy->n_only + 1, sizeof *copy->found);
    rc = copy->found != nullptr ? copy_root(copy) : -ENOMEM;
    for (size_t i = 0; i < copy->n_only && rc == 0; i++) {
        if (!copy->found[i]) {
            report_missing(copy, copy->only[i], "no such file or directory");
        }
    }
    return rc == 0 && copy->n_only == 0 && copy->data.snapshot == 0
               ? copy_all_lost(copy)
               : rc;
}

void tree_copy_close(struct tree_copy *copy)
{
    local_tree_close(&copy->target);
    free(copy->found);
    ino_paths_clear(&copy->seen);
}

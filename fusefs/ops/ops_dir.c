/* Requests for open directories. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "fusefs/ops/history_guard.h"
#include "fusefs/ops/ops.h"

#include "client/api/fs_versions.h"

/* To open the file handle of a directory, the kernel searches the listing of
 * each ancestor for the inode number of the next. It opens them without any
 * flag, whereas a program's open has O_LARGEFILE or O_DIRECTORY. */
static bool is_search_for_name(const struct fuse_file_info *fi)
{
    return fi->flags == O_RDONLY;
}

static int open_dir(struct client *client,
                    uint32_t thread,
                    uint64_t ino,
                    struct fs_dir **ret_dir)
{
    int rc = fs_opendir(client, ino, ret_dir);
    bool is_removed = rc == 0 ? fs_cache_is_removed(*ret_dir) : rc == -ENOENT;

    if (!is_removed || !fs_cache_is_left_behind(client, thread, ino)) {
        return rc;
    }
    if (rc == 0) {
        fs_closedir(*ret_dir);
    }
    return -ESTALE;
}

void ops_opendir(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    struct client *client = ops_begin(req);
    struct fs_cache_mode mode = { .bypass = true };
    struct fs_dir *dir;
    int rc;

    if (ops_is_snapshot(req, node)) {
        ops_snapshot_opendir(req, ops_ino(client, node), fi);
        return;
    }
    rc = open_dir(client, (uint32_t)fuse_req_ctx(req)->pid,
                  ops_ino(client, node), &dir);
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    if (is_search_for_name(fi)) {
        fs_cache_show_snapdir(dir);
    } else if (!alias_is(node) &&
               !fs_versions_may_be_bucket(client, ops_ino(client, node))) {
        /* The listing of a bucket depends on its reader: history_guard.h. */
        mode = fs_cache_opendir(dir);
    }
    fi->cache_readdir = !mode.bypass;
    fi->keep_cache = mode.is_valid;
    if (!ops_reply_open(req,
                        (struct fs_handle){ .ino = ops_ino(client, node),
                                            .is_directory = true,
                                            .object = dir },
                        nullptr, fi)) {
        fs_closedir(dir);
    }
}

void ops_releasedir(fuse_req_t req, fuse_ino_t node, struct fuse_file_info *fi)
{
    void *dir = handles_remove(ops_begin(req), fi->fh);

    if (!ops_end_in_snapshot(req, node, 0)) {
        ops_reply_error(req, 0);
        fs_closedir(dir);
    } else if (dir != nullptr) {
        fs_snapshot_closedir(dir);
    }
}

void ops_fsyncdir(fuse_req_t req,
                  fuse_ino_t node,
                  int,
                  struct fuse_file_info *fi)
{
    (void)ops_begin(req);
    ops_reply_error(
        req, ops_is_snapshot(req, node) ? 0 : fs_fsyncdir(handles_get(fi->fh)));
}

/* The reply to READDIR or READDIRPLUS, while it is being filled. */
struct listing {
    fuse_req_t req;
    struct client *client; /* borrowed */
    bool plus;
    char *data; /* owned: `size` bytes */
    size_t size;
    size_t length;        /* bytes in use */
    uint64_t *referenced; /* owned: inodes whose lookup counts it raises */
    size_t n_referenced;
    uint64_t directory;     /* 0 in a snapshot */
    uint64_t hidden_offset; /* after the entry that it omits, or 0 */
    uint64_t hidden_ino;    /* not 0: that entry has raised a lookup count */
};

/* An fs_dirent_cb. An entry with node id 0 has only a type and a number. */
static bool add_entry(void *context, const struct fs_dirent *dirent)
{
    struct listing *listing = context;
    char *end = listing->data + listing->length;
    size_t room = listing->size - listing->length;
    struct fuse_entry_param param =
        dirent->entry != nullptr
            ? ops_entry(listing->client, dirent->entry)
            : (struct fuse_entry_param){ .attr.st_ino = dirent->st_ino,
                                         .attr.st_mode = dirent->mode };
    size_t n;

    if (listing->directory != 0 &&
        history_guard_hides(listing->client,
                            (uint32_t)fuse_req_ctx(listing->req)->pid,
                            listing->directory, dirent->name)) {
        listing->hidden_offset = dirent->offset;
        listing->hidden_ino = dirent->entry != nullptr ? dirent->entry->ino : 0;
        return true;
    }
    if (fs_versions_is_guarded_name(dirent->name)) {
        param.entry_timeout = 0;
    }
    n = listing->plus
            ? fuse_add_direntry_plus(listing->req, end, room, dirent->name,
                                     &param, (off_t)dirent->offset)
            : fuse_add_direntry(listing->req, end, room, dirent->name,
                                &param.attr, (off_t)dirent->offset);

    if (n > room) {
        return false;
    }
    listing->length += n;
    if (dirent->entry != nullptr) {
        listing->referenced[listing->n_referenced++] = dirent->entry->ino;
    }
    return true;
}

static int read_live(struct listing *listing,
                     struct fs_dir *dir,
                     uint64_t offset,
                     bool with_attr)
{
    int rc = fs_readdir(dir, offset, with_attr, add_entry, listing);

    if (listing->hidden_ino != 0) {
        ops_forget_ino(listing->client, listing->hidden_ino, 1);
    }
    /* An empty reply would end the listing. */
    return rc == 0 && listing->length == 0 && listing->hidden_offset != 0
               ? fs_readdir(dir, listing->hidden_offset, with_attr, add_entry,
                            listing)
               : rc;
}

static void list(fuse_req_t req,
                 fuse_ino_t node,
                 size_t size,
                 off_t offset,
                 struct fuse_file_info *fi,
                 bool plus)
{
    struct listing listing = {
        .req = req,
        .client = ops_begin(req),
        .plus = plus,
        .data = malloc(size),
        .size = size,
        .referenced = malloc(size), /* an entry is larger than its number */
    };
    void *dir = handles_get(fi->fh);
    int rc = dir != nullptr ? -ENOMEM : -ESTALE;

    if (!ops_is_snapshot(req, node)) {
        listing.directory = ops_ino(listing.client, node);
    }
    if (dir != nullptr && listing.data != nullptr &&
        listing.referenced != nullptr) {
        rc = ops_is_snapshot(req, node)
                 ? fs_snapshot_readdir(dir, (uint64_t)offset, plus, add_entry,
                                       &listing)
                 : read_live(&listing, dir, (uint64_t)offset,
                             plus && !alias_is(node));
    }
    if (rc != 0) {
        ops_reply_error(req, rc);
    } else if (fuse_reply_buf(ops_end(req), listing.data, listing.length) !=
               0) {
        for (size_t i = 0; i < listing.n_referenced; i++) {
            ops_forget_ino(listing.client, listing.referenced[i], 1);
        }
    }
    free(listing.referenced);
    free(listing.data);
}

void ops_readdir(fuse_req_t req,
                 fuse_ino_t node,
                 size_t size,
                 off_t offset,
                 struct fuse_file_info *fi)
{
    list(req, node, size, offset, fi, false);
}

void ops_readdirplus(fuse_req_t req,
                     fuse_ino_t node,
                     size_t size,
                     off_t offset,
                     struct fuse_file_info *fi)
{
    list(req, node, size, offset, fi, true);
}

/* Requests for the inodes of snapshots, where they differ from those for live
 * ones. The handle of an open file is a `struct file`. */
#include <errno.h>
#include <fcntl.h>

#include "fusefs/ops/ops.h"

bool ops_is_snapshot(fuse_req_t req, fuse_ino_t node)
{
    return fs_is_snapshot(ops_ino(ops_context(req)->client, node));
}

bool ops_end_in_snapshot(fuse_req_t req, fuse_ino_t node, int rc)
{
    if (!ops_is_snapshot(req, node)) {
        return false;
    }
    ops_reply_error(req, rc);
    return true;
}

void ops_forget_ino(struct client *client, uint64_t ino, uint64_t n)
{
    (fs_is_snapshot(ino) ? fs_snapshot_forget : fs_forget)(client, ino, n);
}

void ops_snapshot_open(fuse_req_t req,
                       const struct fs_caller *caller,
                       uint64_t id,
                       struct fuse_file_info *fi)
{
    struct file *file = nullptr;
    int rc = (fi->flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY ? 0 : -EROFS;

    if (rc == 0 && (fi->flags & FS_OPEN_EXEC) != 0) {
        rc = fs_snapshot_check_exec(caller, id);
    }
    if (rc == 0) {
        rc = fs_snapshot_open(caller->client, id, &file);
    }
    if (rc == 0) {
        rc = fs_snapshot_hold(caller->client, id);
    }
    if (rc != 0) {
        fs_snapshot_close(file);
        ops_reply_error(req, rc);
        return;
    }
    fi->keep_cache = true;
    fi->noflush = true;
    if (!ops_reply_open(req, (struct fs_handle){ .ino = id, .object = file },
                        nullptr, fi)) {
        fs_snapshot_release(caller->client, id);
        fs_snapshot_close(file);
    }
}

void ops_snapshot_opendir(fuse_req_t req,
                          uint64_t id,
                          struct fuse_file_info *fi)
{
    struct fs_snapshot_dir *dir;
    bool is_constant;
    int rc =
        fs_snapshot_opendir(ops_context(req)->client, id, &dir, &is_constant);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    fi->cache_readdir = is_constant;
    fi->keep_cache = is_constant;
    if (!ops_reply_open(req,
                        (struct fs_handle){
                            .ino = id, .is_directory = true, .object = dir },
                        nullptr, fi)) {
        fs_snapshot_closedir(dir);
    }
}

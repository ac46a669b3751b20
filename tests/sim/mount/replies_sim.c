/* In place of libfuse: the replies to the requests of a simulated kernel. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/mount_sim_request.h"

void *fuse_req_userdata(fuse_req_t req)
{
    return req->context;
}

const struct fuse_ctx *fuse_req_ctx(fuse_req_t req)
{
    return &req->caller;
}

static int reply(fuse_req_t req, int error)
{
    assert(!req->is_replied);
    req->is_replied = true;
    req->error = error;
    return 0;
}

int fuse_reply_err(fuse_req_t req, int error)
{
    return reply(req, error);
}

int fuse_reply_entry(fuse_req_t req, const struct fuse_entry_param *entry)
{
    req->entry = *entry;
    return reply(req, entry->ino != 0 ? 0 : ENOENT);
}

int fuse_reply_create(fuse_req_t req,
                      const struct fuse_entry_param *entry,
                      const struct fuse_file_info *fi)
{
    req->entry = *entry;
    req->file = *fi;
    return reply(req, 0);
}

int fuse_reply_open(fuse_req_t req, const struct fuse_file_info *fi)
{
    req->file = *fi;
    return reply(req, 0);
}

int fuse_reply_attr(fuse_req_t req, const struct stat *attr, double)
{
    req->stat = *attr;
    return reply(req, 0);
}

int fuse_reply_write(fuse_req_t req, size_t count)
{
    req->size = count;
    return reply(req, 0);
}

int fuse_reply_buf(fuse_req_t req, const char *buf, size_t size)
{
    req->data = malloc(size + 1);
    assert(req->data != nullptr);
    memcpy(req->data, buf, size);
    req->size = size;
    return reply(req, 0);
}

int fuse_reply_iov(fuse_req_t req, const struct iovec *iov, int count)
{
    req->data = nullptr;
    req->size = 0;
    for (int i = 0; i < count; i++) {
        char *data = realloc(req->data, req->size + iov[i].iov_len + 1);

        assert(data != nullptr);
        memcpy(data + req->size, iov[i].iov_base, iov[i].iov_len);
        req->data = data;
        req->size += iov[i].iov_len;
    }
    return req->data != nullptr ? reply(req, 0) : fuse_reply_buf(req, "", 0);
}

int fuse_lowlevel_notify_inval_inode(struct fuse_session *,
                                     fuse_ino_t,
                                     off_t,
                                     off_t)
{
    return 0;
}

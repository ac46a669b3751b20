#include "cluster/meta/initial_attr.h"

#include <sys/stat.h>

#include "common/file_flags.h"

void initial_attr(const Gabion__Create *body,
                  const Gabion__Attr *parent,
                  int64_t now_ns,
                  Gabion__Attr *ret_attr)
{
    gabion__attr__init(ret_attr);
    ret_attr->ino = body->ino;
    ret_attr->mode = body->mode & (S_IFMT | 07777u);
    ret_attr->nlink = body->is_draft ? 0 : 1;
    ret_attr->uid = body->uid;
    ret_attr->gid = body->gid;
    ret_attr->atime_ns = now_ns;
    ret_attr->mtime_ns = now_ns;
    ret_attr->ctime_ns = now_ns;
    ret_attr->birth_ns = now_ns;
    ret_attr->data_version = 1;
    ret_attr->policy = parent->policy;
    if (body->presets != nullptr && body->presets->sets_policy) {
        ret_attr->policy = body->presets->policy;
    }
    if (S_ISCHR(body->mode) || S_ISBLK(body->mode)) {
        ret_attr->rdev = body->rdev;
    }
    if (S_ISREG(body->mode) || S_ISDIR(body->mode)) {
        ret_attr->file_flags = parent->file_flags & FILE_FLAGS_INHERITED;
    }
    if (S_ISLNK(body->mode)) {
        ret_attr->mode = S_IFLNK | 0777u;
        ret_attr->size = body->target.len;
    }
    if (S_ISDIR(body->mode)) {
        ret_attr->nlink = 2;
        ret_attr->parent = parent->ino;
    }
    if ((parent->mode & S_ISGID) != 0) {
        ret_attr->gid = parent->gid;
        ret_attr->mode |= S_ISDIR(body->mode) ? (uint32_t)S_ISGID : 0;
    }
}

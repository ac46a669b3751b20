/* The annotation of an inode, as a virtual extended attribute for root, so that
 * a copy of a bucket keeps its S3 metadata (client/annotation/portable.h). */
#include <stdlib.h>
#include <sys/xattr.h>

#include "client/annotation/portable.h"
#include "client/fs/fs_impl.h"

/* An inode whose changes by this mount have reached its shard. */
struct subject {
    struct inode *inode;         /* counted */
    struct file *file;           /* open, if the inode is a regular file */
    Gabion__InodeInfo *info;     /* owned */
    struct portable_inode state; /* borrows from `info` */
};

/* The root's annotation holds secrets of the whole cluster. */
static bool may_access(const struct fs_caller *caller, uint64_t ino)
{
    return fs_is_privileged(caller) && !caller->client->is_squashed &&
           ino != FILESYSTEM_ROOT;
}

bool fs_shows_annotation(const struct fs_caller *caller,
                         const Gabion__Attr *attr)
{
    return attr->has_annotation && may_access(caller, attr->ino);
}

static struct portable_inode describe(const Gabion__InodeInfo *info)
{
    return (struct portable_inode){
        .bytes = { info->attr->ino, info->content_version },
        .size = info->attr->size,
        .is_directory = S_ISDIR(info->attr->mode),
        .is_encrypted = policy_is_encrypted(info->attr->policy),
        .annotation = info->annotation,
    };
}

static int inspect(struct client *client, struct subject *subject)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    int rc;

    query.ino = inode_number(subject->inode);
    rc = inspect_queue_run(&client->inspections, &query, &subject->info);
    if (rc != 0) {
        return rc;
    }
    subject->state = describe(subject->info);
    if (subject->file != nullptr) {
        file_meta_revalidate(subject->file, subject->info->attr);
    }
    return 0;
}

/* Commit the file's data as its close would, so that the content version is
 * final. */
static int commit_file(struct subject *subject)
{
    struct file *file;
    int rc = inode_open(subject->inode, &file);

    if (rc != 0) {
        return rc;
    }
    subject->file = file;
    return file_flush_keep_errors(file);
}

/* The caller closes the subject, also after an error.
 * Errors: -ENODATA `must_exist`, and the inode has no annotation */
static int subject_open(struct client *client,
                        uint64_t ino,
                        bool must_exist,
                        struct subject *subject)
{
    Gabion__Attr attr;
    int rc = fs_get_inode(client, ino, &subject->inode, &attr);

    if (rc != 0 || (must_exist && !attr.has_annotation)) {
        return rc != 0 ? rc : -ENODATA;
    }
    if (!S_ISREG(attr.mode) && !S_ISDIR(attr.mode)) {
        return -EINVAL;
    }
    rc = session_has_deferred(client->session, ino)
             ? leases_flush(client->leases)
             : 0;
    if (rc == 0 && S_ISREG(attr.mode)) {
        rc = commit_file(subject);
    }
    return rc != 0 ? rc : inspect(client, subject);
}

static void subject_close(struct subject *subject)
{
    gabion__inode_info__free_unpacked(subject->info, nullptr);
    if (subject->file != nullptr) {
        inode_close(subject->inode);
    }
    inode_put(subject->inode);
}

/* A portable_read_cb. */
static int read_file(void *file, uint64_t offset, void *data, size_t size)
{
    size_t length;
    int rc = file_read(file, offset, size, data, &length);

    return rc == 0 && length < size ? -EAGAIN : rc;
}

int fs_export_annotation(const Gabion__InodeInfo *info,
                         struct file *file,
                         ProtobufCBinaryData *ret_value)
{
    struct portable_inode inode;

    if (info->error != 0) {
        return -info->error;
    }
    inode = describe(info);
    return portable_export(&inode, read_file, file, ret_value);
}

int fs_get_annotation(const struct fs_caller *caller,
                      uint64_t ino,
                      ProtobufCBinaryData *ret_value)
{
    struct subject subject = { 0 };
    int rc = may_access(caller, ino)
                 ? subject_open(caller->client, ino, true, &subject)
                 : -ENODATA;

    if (rc == 0) {
        rc =
            portable_export(&subject.state, read_file, subject.file, ret_value);
    }
    subject_close(&subject);
    return rc;
}

static int submit(struct client *client,
                  const struct subject *subject,
                  const struct portable_import *import)
{
    Gabion__Annotate body = GABION__ANNOTATE__INIT;
    Gabion__Op op = session_op(&body.base);
    Gabion__Attr attr;
    int rc;

    body.ino = inode_number(subject->inode);
    body.expected = subject->state.annotation;
    body.annotation = import->annotation;
    rc = body.annotation.len <= ANNOTATION_SIZE_MAX
             ? fs_submit_change(client, subject->inode, &op, &attr)
             : -E2BIG;
    if (rc == 0 && import->was_encrypted && !policy_is_encrypted(attr.policy)) {
        uint32_t policy = policies_encrypt(&client->policies, attr.policy);
        struct errmsg unused;

        rc = policies_admit(&client->policies, policy, &unused);
        rc = rc != 0 ? rc : fs_submit_policy(client, subject->inode, policy);
    }
    return rc == -EUCLEAN ? -EAGAIN : rc;
}

int fs_set_annotation(const struct fs_caller *caller,
                      uint64_t ino,
                      ProtobufCBinaryData value,
                      int flags)
{
    struct portable_import import = { 0 };
    struct subject subject = { 0 };
    int rc = may_access(caller, ino)
                 ? subject_open(caller->client, ino,
                                (flags & XATTR_REPLACE) != 0, &subject)
                 : -EPERM;

    if (rc == 0 && (flags & XATTR_CREATE) != 0 &&
        subject.state.annotation.len > 0) {
        rc = -EEXIST;
    }
    if (rc == 0) {
        rc = portable_import(&subject.state, value, read_file, subject.file,
                             &import);
    }
    if (rc == 0) {
        rc = submit(caller->client, &subject, &import);
    }
    free(import.annotation.data);
    subject_close(&subject);
    return rc;
}

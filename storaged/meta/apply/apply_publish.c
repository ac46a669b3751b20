/* The effect of a Publish op on its file, and the conditions of whole-file ops
 * on inodes. The steps in apply_part.c call these and change the names. */
#include <errno.h>
#include <sys/stat.h>

#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/db/meta_extra.h"

#define FIRST_VERSION 1u

struct meta_inode apply_new_file(const struct apply *apply,
                                 uint64_t ino,
                                 uint32_t policy)
{
    return (struct meta_inode){ .ino = ino,
                                .mode = S_IFREG | 0600u,
                                .atime_ns = apply->op->now_ns,
                                .mtime_ns = apply->op->now_ns,
                                .ctime_ns = apply->op->now_ns,
                                .data_version = FIRST_VERSION,
                                .policy = policy };
}

/* -------------------------------------------------------------- conditions */

int apply_check_version(struct apply *apply,
                        const struct meta_inode *inode,
                        uint64_t content_version)
{
    struct meta_extra extra;
    int rc;

    if (content_version == 0) {
        return 0;
    }
    rc = meta_extra_get(apply->db, inode, &extra);
    return rc == 0 && extra.content_version != content_version ? -EIDRM : rc;
}

int apply_check_condition(struct apply *apply,
                          const struct meta_inode *inode,
                          const Gabion__Condition *condition)
{
    int rc = apply_check_version(apply, inode, condition->content_version);

    if (rc == 0 && condition->checks_annotation) {
        rc = meta_extra_check_annotation(apply->db, inode->ino,
                                         &condition->annotation);
    }
    return rc == -EIDRM ? -EUCLEAN : rc;
}

/* -------------------------------------------------------------- publishing */

static int check_new(struct apply *apply, const Gabion__Publish *op)
{
    if (!apply_is_reserved(apply->db, op->ino)) {
        return -EINVAL;
    }
    return op->content != NULL ? apply_check_content(apply, op->content) : 0;
}

static int check_draft(struct apply *apply, const struct meta_inode *inode)
{
    struct meta_extra extra;
    int rc = meta_extra_get(apply->db, inode, &extra);

    if (rc != 0 || extra.draft == META_DRAFT_OPEN) {
        return rc;
    }
    return extra.draft == META_DRAFT_NO ? -EEXIST : -EIDRM;
}

static int check_linked(struct apply *apply,
                        const Gabion__Publish *op,
                        const struct meta_inode *inode)
{
    int rc;

    if (!S_ISREG(inode->mode)) {
        return -EINVAL;
    }
    if (inode->nlink == 0) {
        return -EIDRM;
    }
    rc = apply_check_version(apply, inode, op->content_version);
    return rc != 0 || op->from_parent != 0 ? rc : apply_check_link(inode);
}

int apply_publish_check(struct apply *apply,
                        const Gabion__Publish *op,
                        const struct meta_inode *inode)
{
    switch (op->source) {
    case GABION__PUBLISH_SOURCE__PUBLISH_NEW:
        return check_new(apply, op);
    case GABION__PUBLISH_SOURCE__PUBLISH_DRAFT:
        return check_draft(apply, inode);
    default:
        return check_linked(apply, op, inode);
    }
}

void apply_publish_update(const struct apply *apply,
                          const Gabion__Publish *op,
                          struct meta_inode *inode)
{
    if (op->from_parent == 0) {
        inode->nlink++;
    }
    inode->ctime_ns = apply->op->now_ns;
    if (op->properties != NULL) {
        inode->mode = S_IFREG | op->properties->mode;
        inode->uid = op->properties->uid;
        inode->gid = op->properties->gid;
        inode->mtime_ns = apply->op->now_ns;
    }
}

static int write_new(struct apply *apply,
                     const Gabion__Publish *op,
                     struct meta_inode *inode)
{
    int rc = 0;

    if (op->content != NULL) {
        rc = apply_write_content(apply, op->content, inode);
    }
    inode->parent = op->parent;
    return rc != 0 ? rc : meta_inode_insert(apply->db, inode);
}

static int write_draft(struct apply *apply, struct meta_inode *inode)
{
    static const struct meta_extra published = { FIRST_VERSION, META_DRAFT_NO };
    int rc = meta_db_run(apply->db, META_ORPHAN_DELETE,
                         (int64_t[]){ (int64_t)inode->orphan }, 1);

    inode->orphan = 0;
    if (rc == 0) {
        rc = meta_extra_put(apply->db, inode, &published);
    }
    return rc != 0 ? rc : meta_inode_put(apply->db, inode);
}

static int write_inode(struct apply *apply,
                       const Gabion__Publish *op,
                       struct meta_inode *inode)
{
    switch (op->source) {
    case GABION__PUBLISH_SOURCE__PUBLISH_NEW:
        return write_new(apply, op, inode);
    case GABION__PUBLISH_SOURCE__PUBLISH_DRAFT:
        return write_draft(apply, inode);
    default:
        return meta_inode_put(apply->db, inode);
    }
}

int apply_publish_write(struct apply *apply,
                        const Gabion__Publish *op,
                        struct meta_inode *inode)
{
    int rc = write_inode(apply, op, inode);

    if (rc != 0 || op->properties == NULL) {
        return rc;
    }
    rc = apply_chmod_acl(apply, inode);
    return rc != 0 ? rc
                   : meta_extra_annotate(apply->db, inode->ino,
                                         &op->properties->annotation);
}

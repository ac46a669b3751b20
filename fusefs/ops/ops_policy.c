/* The storage policy of a file or directory, as an extended attribute that is
 * none: it is not listed, so that copies made with all attributes have the
 * policy of where they are. A second one tells why a policy was refused. */
#include <errno.h>
#include <string.h>
#include <sys/xattr.h>

#include "fusefs/ops/ops.h"

#define NAME   "gabion.policy"
#define REASON "gabion.policy.refusal"

/* metadata.proto's SetAttr.valid */
#define VALID_POLICY 64u

bool ops_is_policy(const char *name)
{
    return strcmp(name, NAME) == 0 || strcmp(name, REASON) == 0;
}

static int submit(struct client *client, struct inode *inode, uint32_t policy)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = GABION__OP__INIT;
    Gabion__Attr attr;
    struct file *file;
    int rc;

    body.ino = inode_number(inode);
    body.valid = VALID_POLICY;
    body.policy = policy;
    op.body_case = GABION__OP__BODY_SET_ATTR;
    op.set_attr = &body;
    rc = ops_change(client, inode, &op, &attr);
    file = rc == 0 ? inode_file_pin(inode) : NULL;
    if (file != NULL) {
        file_set_policy(file, policy);
        inode_file_unpin(inode);
    }
    return rc;
}

/* Whether the caller may change the inode's policy: as chmod(2). */
static int check_owner(fuse_req_t req, struct inode *inode)
{
    Gabion__Attr attr;
    int rc = ops_get_attr(ops_context(req)->client, inode, false, &attr);

    if (rc == 0 && !ops_is_privileged(req) &&
        fuse_req_ctx(req)->uid != attr.uid) {
        rc = -EPERM;
    }
    return rc;
}

static int change(fuse_req_t req, struct inode *inode, const char *text)
{
    struct client *client = ops_context(req)->client;
    struct errmsg msg = { "" };
    uint32_t policy;
    int rc = check_owner(req, inode);

    if (rc != 0) {
        return rc;
    }
    rc = policies_find(client->policies, text, &policy, &msg);
    if (rc == 0) {
        rc = policies_admit(client->policies, policy, &msg);
    }
    if (rc != 0) {
        policies_refuse(client->policies, fuse_req_ctx(req)->pid, &msg);
        return rc;
    }
    return submit(client, inode, policy);
}

void ops_set_policy(fuse_req_t req,
                    fuse_ino_t node,
                    const char *name,
                    const char *value,
                    size_t size)
{
    struct client *client = ops_begin(req);
    char text[4 * POLICY_TEXT_SIZE] = "";
    struct inode *inode;
    int rc = strcmp(name, NAME) == 0 ? 0 : -EOPNOTSUPP;

    if (rc == 0 && (size >= sizeof text || memchr(value, '\0', size) != NULL)) {
        rc = -EINVAL;
    }
    if (rc == 0) {
        memcpy(text, value, size);
        rc = inode_get(client->inodes, ops_ino(client, node), &inode);
    }
    if (rc == 0) {
        rc = change(req, inode, text);
        inode_put(inode);
    }
    ops_reply_error(req, rc);
}

static int get_name(struct client *client, fuse_ino_t node, char *ret_text)
{
    Gabion__Attr attr;
    struct inode *inode;
    int rc = inode_get(client->inodes, ops_ino(client, node), &inode);

    if (rc == 0) {
        rc = ops_get_attr(client, inode, false, &attr);
        inode_put(inode);
    }
    if (rc == 0) {
        policies_name(client->policies, attr.policy, ret_text);
    }
    return rc;
}

void ops_get_policy(fuse_req_t req,
                    fuse_ino_t node,
                    const char *name,
                    size_t size)
{
    struct client *client = ops_begin(req);
    struct errmsg text = { "" };
    int rc =
        strcmp(name, NAME) == 0
            ? get_name(client, node, text.text)
            : policies_reason(client->policies, fuse_req_ctx(req)->pid, &text);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    ops_reply_value(req, text.text, strlen(text.text), size);
}

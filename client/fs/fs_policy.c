/* The storage policy of a file or directory, as a virtual extended attribute.
 * It is not listed, so a copy made with all attributes inherits the policy of
 * its destination. A second attribute returns why a policy was refused, and a
 * third the coding that data has kept from an earlier default. A fourth is like
 * the first, but only it can remove encryption. */
#include <string.h>

#include "cluster/meta/stored_coding.h"

#include "client/fs/fs_impl.h"
#include "client/fs/fs_reserve.h"

#define REFUSAL_XATTR "gabion.policy.refusal"
#define STORED_XATTR  "gabion.policy.stored"
#define DECRYPT_XATTR "gabion.policy.decrypt"

bool fs_is_policy_xattr(const char *name)
{
    return strcmp(name, FS_XATTR_POLICY) == 0 ||
           strcmp(name, DECRYPT_XATTR) == 0 ||
           strcmp(name, REFUSAL_XATTR) == 0 || strcmp(name, STORED_XATTR) == 0;
}

int fs_submit_policy(struct client *client,
                     struct inode *inode,
                     uint32_t policy)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    Gabion__Attr attr;
    struct file *file;
    int rc;

    body.ino = inode_number(inode);
    body.valid = SET_ATTR_POLICY;
    body.policy = policy;
    op.manages_retention = client->config.manages_retention;
    rc = fs_submit_change(client, inode, &op, &attr);
    file = rc == 0 ? inode_find_file(inode) : nullptr;
    if (file != nullptr) {
        file_set_policy(file, policy);
        file_put(file);
    }
    return rc;
}

/* As with chmod(2), only the owner and the superuser may change the policy. */
static int set_policy(const struct fs_caller *caller,
                      struct inode *inode,
                      const Gabion__Attr *attr,
                      const char *text,
                      bool may_decrypt)
{
    struct client *client = caller->client;
    struct fs_reservation reservation = { .is_claimed = false };
    struct errmsg msg = { "" };
    uint32_t policy;
    int rc;

    if (!fs_is_privileged(caller) && fs_identify(caller).uid != attr->uid) {
        return -EPERM;
    }
    rc = policies_find(&client->policies, text, &policy, &msg);
    if (rc == 0) {
        rc = policies_admit(&client->policies, policy, &msg);
    }
    if (rc != 0) {
        policies_set_error(&client->policies, caller->pid, &msg);
        return rc;
    }
    if (policy_is_encrypted(attr->policy) && !may_decrypt) {
        policy = policies_encrypt(&client->policies, policy);
    }
    rc = fs_reserve_begin_policy(client, inode, policy, &reservation);
    if (rc == 0) {
        rc = fs_submit_policy(client, inode, policy);
    }
    fs_reserve_end_policy(client, inode, &reservation);
    return rc;
}

int fs_set_policy_xattr(const struct fs_caller *caller,
                        uint64_t ino,
                        const char *name,
                        const char *value,
                        size_t size)
{
    char text[4 * POLICY_TEXT_SIZE] = "";
    bool may_decrypt = strcmp(name, DECRYPT_XATTR) == 0;
    struct inode *inode;
    Gabion__Attr attr;
    int rc;

    if (strcmp(name, FS_XATTR_POLICY) != 0 && !may_decrypt) {
        return -EOPNOTSUPP;
    }
    if (size >= sizeof text || memchr(value, '\0', size) != nullptr) {
        return -EINVAL;
    }
    memcpy(text, value, size);
    rc = fs_get_inode(caller->client, ino, &inode, &attr);
    if (rc == 0) {
        rc = set_policy(caller, inode, &attr, text, may_decrypt);
    }
    inode_put(inode);
    return rc;
}

/* Errors: -ENODATA no data has an earlier coding; those of
 * meta_client_get_layout() */
static int get_stored(struct client *client,
                      const Gabion__Attr *attr,
                      struct errmsg *ret_text)
{
    struct stored_coding search =
        stored_coding_begin(attr, policies_get_default(&client->policies));

    while (!search.is_done) {
        Gabion__GetLayoutReply *page;
        int rc = meta_client_get_layout(client->meta, &search.request, &page);

        if (rc != 0) {
            return rc == -ENOENT ? -ENODATA : rc; /* it is not committed yet */
        }
        stored_coding_take(&search, page);
    }
    if (search.former == 0) {
        return -ENODATA;
    }
    policy_print_full(search.former, ret_text->text);
    return 0;
}

int fs_get_policy_xattr(const struct fs_caller *caller,
                        uint64_t ino,
                        const char *name,
                        struct errmsg *ret_text)
{
    struct client *client = caller->client;
    Gabion__Attr attr;
    struct inode *inode;
    int rc;

    if (strcmp(name, REFUSAL_XATTR) == 0) {
        return policies_take_error(&client->policies, caller->pid, ret_text);
    }
    rc = fs_get_inode(client, ino, &inode, &attr);
    inode_put(inode);
    if (rc == 0 && strcmp(name, STORED_XATTR) == 0) {
        return get_stored(client, &attr, ret_text);
    }
    if (rc == 0) {
        policies_name(&client->policies, attr.policy, ret_text->text);
    }
    return rc;
}

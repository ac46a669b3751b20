/* Extended attributes, including POSIX ACLs. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>

#include "cluster/meta/root_only.h"
#include "cluster/validate/validate.h"
#include "common/acl.h"
#include "common/text/match.h"
#include "proto/wire.h"

#include "client/annotation/portable.h"
#include "client/api/fs_whole.h"
#include "client/fs/fs_confined.h"
#include "client/fs/fs_impl.h"
#include "client/quota/quotas.h"

static bool is_annotation(const char *name)
{
    return strcmp(name, PORTABLE_XATTR) == 0;
}

static bool is_access_acl(const char *name)
{
    return strcmp(name, ACL_XATTR_ACCESS) == 0;
}

static bool is_acl(const char *name)
{
    return is_access_acl(name) || strcmp(name, ACL_XATTR_DEFAULT) == 0;
}

/* Errors: -ERANGE, -EINVAL, -EOPNOTSUPP, as on local filesystems */
static int check_xattr_name(const char *name)
{
    static const char *const spaces[] = { "user.", "trusted.", "security." };

    if (strlen(name) > NAME_LENGTH_MAX) {
        return -ERANGE;
    }
    for (size_t i = 0; i < sizeof spaces / sizeof *spaces; i++) {
        if (text_starts_with(name, spaces[i])) {
            return name[strlen(spaces[i])] != '\0' ? 0 : -EINVAL;
        }
    }
    return is_acl(name) ? 0 : -EOPNOTSUPP;
}

/* ------------------------------------------------------------- set, remove */

/* An access ACL changes the mode. As with chmod(2), that clears set-group-ID
 * unless the caller is in the group. */
static int drop_sgid_for_acl(const struct fs_caller *caller,
                             struct inode *inode)
{
    Gabion__Attr attr;
    int rc = fs_attr_get(caller->client, inode, &attr);

    if (rc != 0 || (attr.mode & S_ISGID) == 0 ||
        (caller->uid == FS_UNKNOWN_ID
             ? caller->keeps_setid
             : fs_is_privileged(caller) || fs_is_in_group(caller, attr.gid))) {
        return rc;
    }
    return fs_clear_mode(caller->client, inode, S_ISGID);
}

/* cp(1) sets modes with ACLs that are equivalent to a mode. On an inode without
 * an ACL that is a chmod(2), which can be buffered. */
static bool is_chmod(struct inode *inode, const Gabion__SetXattr *body)
{
    uint8_t value[INODE_XATTR_VALUE_MAX];
    size_t size;

    return !S_ISLNK(inode_info(inode).mode) &&
           acl_check(body->value.data, body->value.len) == 0 &&
           acl_is_minimal(body->value.data, body->value.len) &&
           inode_xattr(inode, ACL_XATTR_ACCESS, value, &size) == -ENODATA;
}

static int chmod_by_acl(const struct fs_caller *caller,
                        struct inode *inode,
                        const ProtobufCBinaryData *acl)
{
    Gabion__Attr attr;
    int rc = fs_attr_get(caller->client, inode, &attr);

    return rc != 0 ? rc
                   : fs_chmod(caller, inode,
                              (fs_current_mode(inode, &attr) & 07000u) |
                                  acl_mode(acl->data, acl->len));
}

/* File capabilities are not deferred: a write must be sure to find them.
 * Errors: -ERR_NEEDS_SHARD the shard must make the change; those of fs_chmod()
 * and leases_apply() */
static int change_locally(const struct fs_caller *caller,
                          struct inode *inode,
                          const char *name,
                          const Gabion__Op *op)
{
    struct client *client = caller->client;
    bool is_set = op->body_case == GABION__OP__BODY_SET_XATTR;
    int rc;

    if ((is_set && strcmp(name, FS_XATTR_CAPABILITY) == 0) ||
        !fs_acquire_attr(client, inode)) {
        return -ERR_NEEDS_SHARD;
    }
    rc = fs_xattr_prefetch(client, inode);
    if (rc == 0 && !inode_list_xattrs(inode, nullptr, nullptr)) {
        rc = inode_fetch_xattr(inode, client->meta, nullptr, nullptr);
    }
    if (rc == 0 && is_set && is_access_acl(name)) {
        if (is_chmod(inode, op->set_xattr)) {
            return chmod_by_acl(caller, inode, &op->set_xattr->value);
        }
        rc = fs_unbuffer_attr(client, inode);
    }
    return rc != 0 ? rc : leases_apply(client->leases, *op, nullptr);
}

/* Apply `op`, which sets or removes the attribute `name`. */
static int change(const struct fs_caller *caller,
                  uint64_t ino,
                  const char *name,
                  Gabion__Op *op)
{
    bool is_set = op->body_case == GABION__OP__BODY_SET_XATTR;
    Gabion__Attr attr;
    struct quota_charge charge = { 0 };
    struct inode *inode;
    int rc = inode_get(caller->client->inodes, ino, &inode);

    if (rc != 0) {
        return rc;
    }
    rc = call_step_begin(caller->client->session,
                         is_set ? STEP_SET_XATTR : STEP_REMOVE_XATTR);
    if (rc == 0 && is_set) {
        rc = fs_charge_xattr(caller->client, inode, op->set_xattr, &charge);
    }
    if (rc == 0) { /* only the shard updates Attr.xattr_usage */
        rc = charge.set.n == 0 ? change_locally(caller, inode, name, op)
                               : -ERR_NEEDS_SHARD;
    }
    if (rc == -ERR_NEEDS_SHARD) {
        rc = fs_submit_change(caller->client, inode, op, &attr);
    }
    rc = call_step_end(rc);
    quota_charge_end(&charge);
    if (rc == 0 && is_set && is_access_acl(name)) {
        rc = drop_sgid_for_acl(caller, inode);
    }
    inode_put(inode);
    return rc;
}

static int set_xattr(const struct fs_caller *caller,
                     uint64_t ino,
                     const char *name,
                     const void *value,
                     size_t size,
                     int flags)
{
    Gabion__SetXattr body = GABION__SET_XATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    int rc = check_xattr_name(name);

    if (rc != 0) {
        return rc;
    }
    if (size > XATTR_VALUE_MAX) {
        return -E2BIG;
    }
    if ((flags & ~(XATTR_CREATE | XATTR_REPLACE)) != 0) {
        return -EINVAL;
    }
    if (is_annotation(name)) {
        return fs_set_annotation(caller, ino, wire_bytes(value, size), flags);
    }
    if (fs_confined_applies(caller->client) &&
        root_only_xattr(name, strlen(name))) {
        return -EPERM;
    }
    body.ino = ino;
    body.name = wire_text(name);
    body.value = wire_bytes(value, size);
    body.flags = (uint32_t)flags;
    return change(caller, ino, name, &op);
}

/* Only root can still change the policy of a protected inode. */
static int begin_change(const struct fs_caller *caller,
                        uint64_t ino,
                        const char *name,
                        struct file **ret_file)
{
    struct client *client = caller->client;
    int rc = fs_is_policy_xattr(name) && fs_is_privileged(caller) &&
                     !client->is_squashed
                 ? 0
                 : fs_check_flags(client, ino, FILE_FLAGS_PROTECTING);

    announcer_before_change(&client->announcer, ino);
    rc = rc != 0 ? rc : fs_confined_check(client, ino);
    return rc != 0 ? rc : fs_change_begin(client, ino, nullptr, ret_file);
}

int fs_setxattr(const struct fs_caller *caller,
                uint64_t ino,
                const char *name,
                const void *value,
                size_t size,
                int flags)
{
    struct file *file;
    int rc = begin_change(caller, ino, name, &file);

    if (rc != 0) {
        return rc;
    }
    rc = fs_is_policy_xattr(name)
             ? fs_set_policy_xattr(caller, ino, name, value, size)
             : set_xattr(caller, ino, name, value, size, flags);
    fs_change_end(file);
    return rc;
}

int fs_removexattr(const struct fs_caller *caller,
                   uint64_t ino,
                   const char *name)
{
    static const char reset[] = "default";
    Gabion__RemoveXattr body = GABION__REMOVE_XATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    struct file *file;
    int rc = begin_change(caller, ino, name, &file);

    if (rc != 0) {
        return rc;
    }
    body.ino = ino;
    body.name = wire_text(name);
    /* rsync -X of ordinary files into a bucket must not remove its settings. */
    if (fs_is_policy_xattr(name)) {
        rc = fs_set_policy_xattr(caller, ino, name, reset, strlen(reset));
    } else if (!is_annotation(name)) {
        rc = check_xattr_name(name);
        rc = rc != 0 ? rc : change(caller, ino, name, &op);
    }
    fs_change_end(file);
    /* Removing an ACL that does not exist is not an error. */
    return rc == -ENODATA && is_acl(name) ? 0 : rc;
}

/* --------------------------------------------------------------- get, list */

static int output_finish(const struct xattr_output *output, size_t *ret_length)
{
    *ret_length = output->length;
    return output->size == 0 || output->length <= output->size ? 0 : -ERANGE;
}

int fs_getxattr(const struct fs_caller *caller,
                uint64_t ino,
                const char *name,
                void *value,
                size_t size,
                size_t *ret_length)
{
    struct xattr_output output = { .data = value, .size = size };
    int rc;

    if (fs_is_policy_xattr(name)) {
        struct errmsg text = { "" };

        rc = fs_get_policy_xattr(caller, ino, name, &text);
        fs_xattr_add(&output, text.text, strlen(text.text));
    } else if (is_annotation(name)) {
        ProtobufCBinaryData portable = { 0 };

        rc = fs_get_annotation(caller, ino, &portable);
        fs_xattr_add(&output, portable.data, portable.len);
        free(portable.data);
    } else {
        struct inode *inode;

        rc = check_xattr_name(name);
        rc = rc != 0 ? rc : inode_get(caller->client->inodes, ino, &inode);
        if (rc == 0) {
            rc = fs_xattr_get(caller->client, inode, name, &output);
            inode_put(inode);
        }
    }
    return rc != 0 ? rc : output_finish(&output, ret_length);
}

/* Only the superuser sees "trusted." names. An older mount may have stored the
 * annotation's name as that of an ordinary xattr. */
static void add_name(void *context, const char *name)
{
    struct xattr_output *output = context;

    if (!text_starts_with(name, "trusted.") ||
        (fs_is_privileged(output->caller) && !is_annotation(name) &&
         strcmp(name, FS_XATTR_COPIED_RULES) != 0)) {
        fs_xattr_add(output, name, strlen(name) + 1);
    }
}

void fs_xattr_add_names(struct xattr_output *output,
                        const ProtobufCBinaryData *names,
                        size_t n)
{
    for (size_t i = 0; i < n; i++) {
        char name[NAME_LENGTH_MAX + 1] = "";

        memcpy(name, names[i].data, MIN(names[i].len, NAME_LENGTH_MAX));
        add_name(output, name);
    }
}

int fs_listxattr(const struct fs_caller *caller,
                 uint64_t ino,
                 void *list,
                 size_t size,
                 size_t *ret_length)
{
    struct xattr_output output = { caller, list, size, 0 };
    Gabion__GetXattrReply *reply = nullptr;
    struct inode *inode;
    Gabion__Attr attr;
    int rc = fs_get_inode(caller->client, ino, &inode, &attr);

    if (rc == 0 && fs_shows_annotation(caller, &attr)) {
        fs_xattr_add(&output, PORTABLE_XATTR, sizeof PORTABLE_XATTR);
    }
    if (rc == 0 && attr.has_xattrs) {
        rc = fs_xattr_prefetch(caller->client, inode);
        if (rc == 0 && !inode_list_xattrs(inode, add_name, &output)) {
            rc =
                inode_fetch_xattr(inode, caller->client->meta, nullptr, &reply);
        }
    }
    if (reply != nullptr) {
        fs_xattr_add_names(&output, reply->name, reply->n_name);
    }
    gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    inode_put(inode);
    return rc != 0 ? rc : output_finish(&output, ret_length);
}

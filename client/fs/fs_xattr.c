/* Extended attributes, including POSIX ACLs. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>

#include "cluster/meta/root_only.h"
#include "cluster/validate/validate.h"
#include "common/acl.h"
#include "proto/wire.h"

#include "client/annotation/portable.h"
#include "client/api/fs_whole.h"
#include "client/fs/fs_impl.h"
#include "client/quota/quotas.h"

static bool has_prefix(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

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
        if (has_prefix(name, spaces[i])) {
            return name[strlen(spaces[i])] != '\0' ? 0 : -EINVAL;
        }
    }
    return is_acl(name) ? 0 : -EOPNOTSUPP;
}

/* ------------------------------------------------------------- prefetching */

/* Prefetching extended attributes. A program that needs those of one file
 * (chown -R, rsync -X, ls -l) probably needs those of its siblings next. */

/* Number of entries of a listing that one request considers. */
#define SIBLINGS_MAX 256u

struct batch {
    inode_stamp stamp; /* taken before the inodes were chosen */
    size_t n;
    uint64_t inos[XATTRS_ALSO_MAX];
    struct inode
        *inodes[XATTRS_ALSO_MAX]; /* counted, so that recalls reach them */
};

/* The shard does not know the deferred changes of an inode yet, so an inode
 * that has some is left out. */
static void add_siblings(struct client *client, struct batch *batch)
{
    uint64_t ino = batch->inos[0];
    uint64_t siblings[SIBLINGS_MAX];
    size_t n = name_cache_near(client->names, ino, NAME_NEAR_SIBLINGS,
                               SIBLINGS_MAX, siblings);

    for (size_t i = 0; i < n && batch->n < XATTRS_ALSO_MAX; i++) {
        struct inode *inode = inode_find(client->inodes, siblings[i]);

        if (siblings[i] != ino && inode != NULL && inode_lacks_xattrs(inode) &&
            !session_has_deferred(client->session, siblings[i])) {
            batch->inos[batch->n] = siblings[i];
            batch->inodes[batch->n++] = inode;
        } else {
            inode_put(inode);
        }
    }
}

static int fetch(struct client *client, struct batch *batch)
{
    Gabion__GetXattrRequest query = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *reply;
    size_t next = 0;
    int rc;

    query.ino = batch->inos[0];
    query.also = batch->inos;
    query.n_also = batch->n;
    rc = meta_client_get_xattr(client->meta, &query, &reply);
    if (rc != 0) {
        return rc;
    }
    /* In case its values are too large for `also`. */
    inode_cache_xattrs(batch->inodes[0], batch->stamp, reply->name, NULL,
                       reply->n_name);
    for (size_t i = 0; i < batch->n && next < reply->n_also; i++) {
        if (reply->also[next]->ino == batch->inos[i]) {
            const Gabion__InodeXattrs *all = reply->also[next++];

            inode_cache_xattrs(batch->inodes[i], batch->stamp, all->name,
                               all->value, all->n_name);
        }
    }
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
    return 0;
}

/* If the inode has xattrs that are not cached, try to cache all of them, and
 * those of its siblings. Errors: those of meta_client_get_xattr() */
static int prefetch_xattrs(struct client *client, struct inode *inode)
{
    struct batch batch = { .stamp = inode_table_now(client->inodes),
                           .n = 1,
                           .inos = { inode_number(inode) },
                           .inodes = { inode } };
    int rc;

    /* At a lower feature level, the node may ignore `also`. */
    if (!inode_lacks_xattrs(inode) ||
        !leases_cover_files(client->leases, batch.inos[0])) {
        return 0;
    }
    add_siblings(client, &batch);
    rc = fetch(client, &batch);
    for (size_t i = 1; i < batch.n; i++) {
        inode_put(batch.inodes[i]);
    }
    return rc;
}

/* ------------------------------------------------------------- set, remove */

/* An access ACL changes the mode. As with chmod(2), that clears set-group-ID
 * unless the caller is in the group. */
static int drop_sgid_for_acl(const struct fs_caller *caller,
                             struct inode *inode)
{
    Gabion__Attr attr;
    int rc = fs_attr_get(caller->client, inode, &attr);

    if (rc != 0 || (attr.mode & S_ISGID) == 0 || fs_is_privileged(caller) ||
        fs_is_in_group(caller, attr.gid)) {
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

/* The mode of `attr`, with a change that file_defer_attr() has buffered. */
static uint32_t current_mode(struct inode *inode, const Gabion__Attr *attr)
{
    struct file *file = S_ISREG(attr->mode) ? inode_find_file(inode) : NULL;
    struct file_set set = { .valid = 0 };
    Gabion__Attr latest;

    if (file != NULL) {
        file_deferred_attr(file, &set);
        file_put(file);
    }
    if ((set.valid & FS_SET_MODE) != 0) {
        return S_IFREG | set.mode;
    }
    /* It may have been committed since `attr` was read. */
    return inode_attr(inode, &latest) ? latest.mode : attr->mode;
}

static int chmod_by_acl(const struct fs_caller *caller,
                        struct inode *inode,
                        const ProtobufCBinaryData *acl)
{
    Gabion__Attr attr;
    int rc = fs_attr_get(caller->client, inode, &attr);

    return rc != 0 ? rc
                   : fs_chmod(caller, inode,
                              (current_mode(inode, &attr) & 07000u) |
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
    rc = prefetch_xattrs(client, inode);
    if (rc == 0 && !inode_list_xattrs(inode, NULL, NULL)) {
        rc = inode_fetch_xattr(inode, client->meta, NULL, NULL);
    }
    if (rc == 0 && is_set && is_access_acl(name)) {
        if (is_chmod(inode, op->set_xattr)) {
            return chmod_by_acl(caller, inode, &op->set_xattr->value);
        }
        rc = fs_unbuffer_attr(client, inode);
    }
    return rc != 0 ? rc : leases_apply(client->leases, *op, NULL);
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
    if (caller->client->is_squashed && root_only_xattr(name, strlen(name))) {
        return -EPERM;
    }
    body.ino = ino;
    body.name = wire_text(name);
    body.value = wire_bytes(value, size);
    body.flags = (uint32_t)flags;
    return change(caller, ino, name, &op);
}

int fs_setxattr(const struct fs_caller *caller,
                uint64_t ino,
                const char *name,
                const void *value,
                size_t size,
                int flags)
{
    struct file *file;
    int rc = fs_change_begin(caller->client, ino, NULL, &file);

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
    int rc = fs_change_begin(caller->client, ino, NULL, &file);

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

void fs_xattr_add(struct xattr_output *output, const void *data, size_t length)
{
    if (length > 0 && output->length + length <= output->size) {
        memcpy(output->data + output->length, data, length);
    }
    output->length += length;
}

static int output_finish(const struct xattr_output *output, size_t *ret_length)
{
    *ret_length = output->length;
    return output->size == 0 || output->length <= output->size ? 0 : -ERANGE;
}

static int get_value(struct client *client,
                     struct inode *inode,
                     const char *name,
                     struct xattr_output *output)
{
    uint8_t value[INODE_XATTR_VALUE_MAX];
    size_t length;
    Gabion__Attr attr;
    int rc = fs_attr_get(client, inode, &attr);

    if (rc != 0) {
        return rc;
    }
    rc = attr.has_xattrs ? inode_xattr(inode, name, value, &length) : -ENODATA;
    if (rc == -EAGAIN) {
        rc = prefetch_xattrs(client, inode);
        if (rc != 0) {
            return rc;
        }
        rc = inode_xattr(inode, name, value, &length);
    }
    if (rc == 0) {
        fs_xattr_add(output, value, length);
    } else if (rc == -EAGAIN) {
        Gabion__GetXattrReply *reply;

        rc = inode_fetch_xattr(inode, client->meta, name, &reply);
        if (rc == 0) {
            fs_xattr_add(output, reply->value.data, reply->value.len);
            gabion__get_xattr_reply__free_unpacked(reply, NULL);
        }
    }
    /* A local chmod(2) does not update the cached or stored ACL. */
    if (rc == 0 && is_access_acl(name) && output->length <= output->size &&
        acl_check((uint8_t *)output->data, output->length) == 0) {
        acl_chmod((uint8_t *)output->data, output->length,
                  current_mode(inode, &attr));
    }
    return rc;
}

int fs_remove_capability(struct client *client, struct inode *inode)
{
    Gabion__RemoveXattr body = GABION__REMOVE_XATTR__INIT;
    Gabion__Op op = session_op(&body.base);
    struct xattr_output none = { .size = 0 };
    Gabion__Attr attr;
    int rc = get_value(client, inode, FS_XATTR_CAPABILITY, &none);

    body.ino = inode_number(inode);
    body.name = wire_text(FS_XATTR_CAPABILITY);
    if (rc == 0) {
        rc = fs_submit_change(client, inode, &op, &attr);
    }
    return rc == -ENODATA ? 0 : rc;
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
            rc = get_value(caller->client, inode, name, &output);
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

    if (!has_prefix(name, "trusted.") ||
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
    Gabion__GetXattrReply *reply = NULL;
    struct inode *inode;
    Gabion__Attr attr;
    int rc = fs_get_inode(caller->client, ino, &inode, &attr);

    if (rc == 0 && fs_shows_annotation(caller, &attr)) {
        fs_xattr_add(&output, PORTABLE_XATTR, sizeof PORTABLE_XATTR);
    }
    if (rc == 0 && attr.has_xattrs) {
        rc = prefetch_xattrs(caller->client, inode);
        if (rc == 0 && !inode_list_xattrs(inode, add_name, &output)) {
            rc = inode_fetch_xattr(inode, caller->client->meta, NULL, &reply);
        }
    }
    if (reply != NULL) {
        fs_xattr_add_names(&output, reply->name, reply->n_name);
    }
    gabion__get_xattr_reply__free_unpacked(reply, NULL);
    inode_put(inode);
    return rc != 0 ? rc : output_finish(&output, ret_length);
}

/* The part of `gabion policy -R` that no mount can do. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/tree_arguments.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "ctl/tree/trash.h"
#include "ctl/tree/trash/live_tree.h"
#include "ctl/tree/trash/trash_ops.h"

/* As on a mount, users change only their own files. One that still has a name
 * is not the trash's to change. The default may have changed since a file was
 * written. */
static bool needs_change(const Gabion__Attr *attr, uint32_t policy, uid_t user)
{
    return (S_ISREG(attr->mode) || S_ISDIR(attr->mode)) && attr->nlink == 0 &&
           (attr->policy != policy || policy == 0) &&
           (user == 0 || user == attr->uid);
}

/* The policy for the files that are encrypted now. As in the live tree, -R
 * keeps that unless it has --decrypt, or runs on a mount, whose call has no
 * options. */
static uint32_t policy_for_encrypted(const struct tree_call *call,
                                     uint32_t policy)
{
    if (!tree_call_has(call, "R") || tree_call_has(call, "decrypt")) {
        return policy;
    }
    return policy_encrypt(
        policy != 0 ? policy
                    : policy_pack(call->map->policy.k, call->map->policy.m));
}

static int change_items(struct trash_view *view, uint32_t wanted, uid_t user)
{
    struct trash_op *ops = calloc(view->n_items + 1, sizeof *ops);
    size_t n = 0;
    int rc;

    if (ops == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < view->n_items; i++) {
        const struct trash_item *item = &view->items[i];
        uint32_t policy = wanted;

        if (!trash_view_selects(view, item)) {
            continue;
        }
        if ((item->entry->attr->policy & POLICY_ENCRYPTED) != 0) {
            policy = policy_for_encrypted(view->call, wanted);
        }
        if (needs_change(item->entry->attr, policy, user)) {
            ops[n++] = (struct trash_op){ .kind = TRASH_OP_POLICY,
                                          .value = policy,
                                          .ino = item->entry->ino,
                                          .path = item->path };
        }
    }
    rc = trash_ops_run(view, ops, n);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        view->msg->text[0] = '\0';
        rc = ops[i].error != ENOENT ? -ops[i].error : 0; /* it has expired */
    }
    free(ops);
    return rc;
}

int trash_follow_policy_as(const struct tree_call *call,
                           uid_t user,
                           struct errmsg *msg)
{
    const struct live_tree live = { .call = call, .msg = msg };
    struct trash_view view;
    int rc = trash_view_open(&view, call, msg);
    struct live_node top = { .attr.ino = view.top.ino };

    if (rc == 0) {
        rc = live_tree_stat(&live, &top);
    }
    if (rc == 0 && S_ISDIR(top.attr.mode)) {
        rc = trash_view_load(&view);
    }
    if (rc == 0) {
        rc = change_items(&view, top.attr.policy, user);
    }
    rc = trash_view_fail(&view, rc);
    trash_view_close(&view);
    return rc;
}

int trash_follow_policy(const char *path,
                        const char *identity,
                        struct errmsg *msg)
{
    static const struct tree_command without_options = { 0 };
    char real[PATH_MAX];
    const char *operand = realpath(path, real) != NULL ? real : path;
    struct tree_call call = { .command = &without_options,
                              .operands = &operand,
                              .n_operands = 1,
                              .identity = identity };
    int rc = -EACCES;

    if (tree_arguments_find_seeds(&call) &&
        tree_call_connect(&call, &call.rpc, &call.map, msg) == 0) {
        rc = call.map->feature_level >= FEATURE_LEVEL_TRASH
                 ? trash_follow_policy_as(&call, geteuid(), msg)
                 : 0;
    }
    cluster_map_unref(call.map);
    rpc_client_free(call.rpc);
    tree_call_close(&call);
    return rc;
}

/* The part of `gabion policy -R` that no mount can do. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/trash_view.h"
#include "cli/local_mount.h"
#include "common/object/policy.h"
#include "ctl/tree/policy_batch.h"
#include "ctl/tree/trash.h"
#include "proto/wire.h"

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

/* policy_batch.refused */
static void keep_first_error(void *context, uint64_t, int rc)
{
    int *first_rc = context;

    *first_rc = *first_rc != 0 ? *first_rc : rc;
}

static int change_items(struct trash_view *view, uint32_t wanted, uid_t user)
{
    int refusal = 0;
    struct policy_batch batch = { &view->client, keep_first_error,
                                  .context = &refusal };
    int rc = 0;

    view->msg->text[0] = '\0';
    for (size_t i = 0; rc == 0 && i < view->n_items; i++) {
        const struct trash_item *item = &view->items[i];
        uint32_t policy = wanted;

        if (!trash_view_selects(view, item)) {
            continue;
        }
        if ((item->entry->attr->policy & POLICY_ENCRYPTED) != 0) {
            policy = policy_for_encrypted(view->call, wanted);
        }
        if (needs_change(item->entry->attr, policy, user)) {
            progress_show(&view->progress, i, view->n_items,
                          "changing the trash");
            rc = policy_batch_add(&batch, item->entry->ino, item->entry->attr,
                                  policy);
        }
    }
    progress_clear(&view->progress);
    if (rc == 0) {
        rc = policy_batch_flush(&batch);
    }
    return rc != 0 ? rc : refusal;
}

int trash_follow_policy_as(const struct tree_call *call,
                           uid_t user,
                           struct errmsg *msg)
{
    struct trash_view view;
    int rc = trash_view_open(&view, call, msg);
    Gabion__Attr top = GABION__ATTR__INIT;

    if (rc == 0 && view.top.ino != 0) {
        rc = light_client_look_up(&view.client, view.top.ino, wire_text(""),
                                  &top);
    }
    if (rc == 0 && S_ISDIR(top.mode)) {
        rc = trash_view_load(&view);
    }
    if (rc == 0) {
        rc = change_items(&view, top.policy, user);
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
    const char *operand = realpath(path, real) != nullptr ? real : path;
    struct tree_call call = { .command = &without_options,
                              .operands = &operand,
                              .n_operands = 1,
                              .identity = identity };
    int rc = -EACCES;

    if (local_mount_use(&call, operand) &&
        tree_call_connect(&call, &call.rpc, &call.map, msg) == 0) {
        rc = trash_follow_policy_as(&call, geteuid(), msg);
    }
    cluster_map_unref(call.map);
    rpc_client_free(call.rpc);
    tree_call_close(&call);
    return rc;
}

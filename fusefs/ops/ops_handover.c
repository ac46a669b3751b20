/* The front end's part of the state that passes to another process. */
#include <errno.h>
#include <linux/fuse.h>

#include "fusefs/ops/intake.h"
#include "fusefs/ops/ops.h"

/* channel.admit, once a crash has lost the lookup counts and the aliases. The
 * kernel keeps the nodes of a request until the reply, so a FORGET follows. */
static int admit(void *context, uint32_t opcode, uint64_t node)
{
    struct ops_context *ops = context;

    if (opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR ||
        node <= FUSE_ROOT_ID) {
        return 0;
    }
    if (alias_is(node)) {
        return alias_ino(node) != 0 ? 0 : -ESTALE;
    }
    fs_adopt(ops->client, node);
    return 0;
}

int ops_save(struct ops_context *ops,
             struct arena *arena,
             Gabion__SavedMount *saved)
{
    struct fs_handle *handles;
    size_t n = handles_list(arena, &handles);
    int rc = fs_save(ops->client, handles, n, arena, saved);

    alias_save(arena, saved);
    intake_save(ops->channel.intake, arena, saved);
    saved->has_unknown_inodes = ops->channel.admit != NULL;
    saved->has_unreported_loss = ops->n_losses_reported < ops_n_losses(ops);
    return rc;
}

int ops_load(struct ops_context *ops,
             const Gabion__SavedMount *saved,
             struct arena *arena,
             struct errmsg *msg)
{
    struct fs_handle *handles =
        ARENA_NEW(arena, struct fs_handle, saved->n_handle);
    int rc = fs_load(ops->client, saved, handles, msg);

    if (rc != 0) {
        return rc;
    }
    ops->n_losses_reported = ops_n_losses(ops);
    ops->has_inherited_loss = saved->has_unreported_loss;
    ops->channel.admit = saved->has_unknown_inodes ? admit : NULL;
    ops->channel.admit_context = ops;
    for (size_t i = 0; rc == 0 && i < saved->n_handle; i++) {
        rc = handles_add(ops->client, handles[i], &handles[i].number);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_alias; i++) {
        rc = alias_load(saved->alias[i]);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_lock_wait; i++) {
        rc = intake_park(ops->channel.intake, saved->lock_wait[i].data,
                         saved->lock_wait[i].len);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot take over the kernel's references: %s",
                   err_text(rc));
    }
    return rc;
}

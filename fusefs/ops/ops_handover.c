/* The front end's part of the state that passes to another process. */
#include <errno.h>
#include <linux/fuse.h>
#include <stdatomic.h>
#include <string.h>

#include "fusefs/ops/intake.h"
#include "fusefs/ops/ops.h"

/* How many requests before the first new one may lack a reply. The kernel
 * numbers them in steps of two. */
constexpr uint64_t UNKNOWN_REQUESTS_MAX = UINT64_C(1) << 20;

/* Whether the request uses an open file that this process does not have. */
static bool has_unknown_handle(const struct fuse_in_header *header)
{
    const struct fuse_getattr_in *getattr = (const void *)(header + 1);
    const uint64_t *first = (const void *)(header + 1);

    switch (header->opcode) {
    case FUSE_GETATTR:
    case CHANNEL_STATX:
        return (getattr->getattr_flags & FUSE_GETATTR_FH) != 0 &&
               !handles_has(getattr->fh);
    case FUSE_READ:
    case FUSE_FLUSH:
    case FUSE_RELEASE:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
    case FUSE_RELEASEDIR:
    case FUSE_GETLK:
    case FUSE_SETLK:
    case FUSE_SETLKW:
    case FUSE_LSEEK:
        return !handles_has(*first);
    default:
        return false;
    }
}

/* The channel has refused the changes. No sync may succeed, because it is not
 * known which files have lost any. */
static int admit_after_damage(struct ops_context *ops,
                              const struct fuse_in_header *header)
{
    uint64_t ino =
        alias_is(header->nodeid) ? alias_ino(header->nodeid) : header->nodeid;

    if (atomic_exchange(&ops->has_unknown_requests, false)) {
        for (uint64_t i = 1;
             i <= UNKNOWN_REQUESTS_MAX && 2 * i < header->unique; i++) {
            channel_reply(fuse_session_fd(ops->session), header->unique - 2 * i,
                          -EIO);
        }
    }
    if (header->opcode == FUSE_FSYNC || header->opcode == FUSE_FSYNCDIR ||
        header->opcode == FUSE_SYNCFS) {
        return -EROFS;
    }
    return has_unknown_handle(header) || (header->opcode == FUSE_OPEN &&
                                          fs_has_loss(ops->client, ino))
               ? -EIO
               : 0;
}

/* channel.admit, once a crash has lost the lookup counts. The kernel keeps the
 * nodes of a request until the reply, so a FORGET follows. The exception is the
 * lookup of ".", with which it asks for a node that it does not have. */
static int admit(void *context,
                 const struct fuse_in_header *header,
                 uint64_t node)
{
    struct ops_context *ops = context;
    int rc = ops_has_damage(ops) ? admit_after_damage(ops, header) : 0;

    if (header->opcode == FUSE_RELEASE || header->opcode == FUSE_RELEASEDIR) {
        return has_unknown_handle(header) ? -EBADF : 0; /* it is repeated */
    }
    if (rc != 0 || node <= FUSE_ROOT_ID ||
        (header->opcode == FUSE_LOOKUP &&
         strcmp((const char *)(header + 1), ".") == 0)) {
        return rc;
    }
    if (alias_is(node)) {
        return alias_ino(node) != 0 ? 0 : -ESTALE;
    }
    fs_adopt(ops->client, node);
    return 0;
}

Gabion__SavedDamage *ops_save_damage(const struct ops_context *ops,
                                     struct arena *arena)
{
    Gabion__SavedDamage *saved = nullptr;

    if (ops_has_damage(ops)) {
        saved = SAVED_NEW(arena, saved_damage);
        saved->reason = arena_strdup(arena, ops->damage.text);
    }
    return saved;
}

int ops_save(struct ops_context *ops,
             struct arena *arena,
             Gabion__SavedMount *saved)
{
    struct fs_handle *handles;
    size_t n = handles_list(arena, &handles);
    int rc = fs_save(ops->client, handles, n, arena, saved);

    alias_save(arena, saved);
    saved->damage = ops_save_damage(ops, arena);
    intake_save(ops->channel.intake, arena, saved);
    saved->has_unknown_inodes = ops->channel.admit != nullptr;
    saved->has_unreported_loss = ops->n_losses_reported < ops_n_losses(ops);
    return rc;
}

/* A crash may have lost its FORGET, or the reply to its lookup. */
static int load_alias(const struct ops_context *ops,
                      const Gabion__SavedAlias *alias,
                      bool is_after_crash)
{
    int rc = alias_load(alias);

    if (rc == 0 && is_after_crash &&
        fuse_lowlevel_notify_inval_inode(ops->session, alias->node, -1, 0) ==
            -ENOENT) {
        fs_forget(ops->client, alias_remove(alias->node), 1);
    }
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
    ops->channel.admit = saved->has_unknown_inodes ? admit : nullptr;
    ops->channel.admit_context = ops;
    if (saved->damage != nullptr) {
        errmsg_set(&ops->damage, "%s", saved->damage->reason);
        ops->channel.refuses_changes = true;
        ledger_put(ops->ledger, LEDGER_KEY(LEDGER_DAMAGE, 0, 0),
                   &saved->damage->base);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_handle; i++) {
        rc = handles_add(ops->client, handles[i], &handles[i].number);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_alias; i++) {
        rc = load_alias(ops, saved->alias[i], saved->is_after_crash);
    }
    for (size_t i = 0; rc == 0 && i < saved->n_request; i++) {
        rc = intake_park(ops->channel.intake, saved->request[i].data,
                         saved->request[i].len);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot take over the kernel's references: %s",
                   err_text(rc));
    }
    return rc;
}

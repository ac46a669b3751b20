#include "tests/sim/cluster/workload/actor.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/workload/errors.h"

void path_join(const char *directory,
               const char *name,
               char ret_path[PLACE_PATH_MAX])
{
    int length = snprintf(ret_path, PLACE_PATH_MAX, "%s/%s", directory, name);

    assert(length < (int)PLACE_PATH_MAX);
}

struct place place_in(const struct handle *directory, const char *name)
{
    struct place place = {
        .directory = directory->inode,
        .cell = inode_entry(directory->inode, name),
        .is_fixed = directory->fd < 0,
    };

    path_join(directory->path, name, place.path);
    return place;
}

unsigned actor_pick(struct actor *actor, unsigned n)
{
    return (unsigned)rng_below(&actor->rng, n);
}

bool actor_one_in(struct actor *actor, unsigned n)
{
    return rng_one_in(&actor->rng, n);
}

void actor_digest(struct actor *actor, uint64_t value)
{
    struct rng mixer = { actor->digest ^ value };

    actor->digest = rng_next(&mixer);
}

struct call *actor_begin(struct actor *actor, const char *format, ...)
{
    struct call *call;
    va_list arguments;
    char *text;
    int length;

    va_start(arguments, format);
    length = vasprintf(&text, format, arguments);
    va_end(arguments);
    assert(length >= 0);
    call = call_begin(actor->mount, text);
    call->moment = actor->moment;
    actor->latest = call;
    return call;
}

bool actor_end(struct actor *actor,
               struct call *call,
               struct handle *handle,
               int rc)
{
    errors_count_excusable(call, handle);
    if (rc >= 0) {
        call_end(call, CALL_DONE);
        return true;
    }
    if (!error_is_allowed(call, handle, rc)) {
        sim_fail("unexplained error", "%s: %s: %s", actor->mount->name,
                 call->text, strerrorname_np(-rc));
    }
    actor_fail(actor, call, handle, rc);
    return false;
}

void actor_fail(struct actor *actor,
                struct call *call,
                struct handle *handle,
                int rc)
{
    bool is_refused = call->file == nullptr && rc == -ENOSPC;

    report_count("error.%s", strerrorname_np(-rc));
    call_end(call, is_refused ? CALL_REFUSED : CALL_IN_DOUBT);
    actor->failed = call;
    actor->error = rc;
    if (handle != nullptr) {
        handle->has_failed = true;
        calls_fail(call, handle->inode);
    }
}

void handle_init(struct handle *handle,
                 const struct call *open,
                 int fd,
                 int flags)
{
    *handle = (struct handle){
        .fd = fd,
        .flags = flags,
        .opened_ns = open->begin_ns,
        .clean_ns = call_tick(),
        .mount_synced_ns = open->mount_synced_ns,
    };
    (void)snprintf(handle->path, sizeof handle->path, "@%d", fd);
}

bool handle_sync(struct actor *actor, struct handle *handle)
{
    struct inode *inode = handle->inode;
    struct call *call = actor_begin(actor, "fsync #%u", inode->tag);
    bool is_fenced = handle->is_fenced;
    int rc = sys_fsync(actor->program, handle->fd);

    call->is_sync = true;
    if (!actor_end(actor, call, handle, rc)) {
        handle->clean_ns = now_ns();
        return false;
    }
    handle->synced_ns = call->begin_ns;
    inode->synced_ns = call->begin_ns;
    inode->synced_by = actor->mount;
    actor->mount->synced_ns = MAX(actor->mount->synced_ns, call->begin_ns);
    /* durability.md, "Expired locks". */
    if (is_fenced && handle->has_written) {
        sim_fail("expired lock", "%s: %s has succeeded", actor->mount->name,
                 call->text);
    }
    calls_sync(call, inode, handle->clean_ns);
    if (handle->named_ns > inode->needed_ns && !handle->has_failed) {
        inode->needed_ns = handle->named_ns;
        inode->needed_by = actor->mount;
    }
    return true;
}

bool handle_close(struct actor *actor, struct handle *handle)
{
    struct inode *inode = handle->inode;
    struct call *call;
    bool is_done;

    if (inode == nullptr) {
        return true;
    }
    call = actor_begin(actor, "close #%u", inode->tag);
    is_done =
        actor_end(actor, call, handle, sys_close(actor->program, handle->fd));
    if (is_done && handle->has_written) {
        calls_close(call, inode);
    }
    if (is_done && handle->is_creator) {
        inode->is_new = false;
    }
    handle->inode = nullptr;
    return is_done;
}

#include "tests/sim/cluster/workload/attributes.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/xattr.h>

#include "tests/sim/cluster/workload/data.h"
#include "tests/sim/cluster/workload/stamp.h"

constexpr int XATTR_BYTES_MAX = 6000;
constexpr unsigned N_XATTRS = 2;

/* No clock is so wrong that it shows an earlier time. */
constexpr int MTIME_MAX = 1000000;

static const char *const xattr_names[N_XATTRS] = { "user.first",
                                                   "user.second" };

/* Only an open regular file outlives its last name. */
static bool end(struct actor *actor,
                struct call *call,
                struct handle *handle,
                int rc)
{
    if (handle->inode->type == S_IFDIR &&
        inode_may_be_gone(handle->inode, rc)) {
        call_end(call, CALL_REFUSED);
        return false;
    }
    return actor_end(actor, call, handle, rc);
}

static bool may_be_nameless(const struct inode *inode, const struct call *call)
{
    struct call *link = inode->naming;

    return inode_may_be_gone(inode, -ENOENT) ||
           (inode->is_draft &&
            (link == nullptr || link->end_ns > call->begin_ns ||
             call_is_at_risk(link)));
}

void attributes_expect(struct inode *inode,
                       struct call *call,
                       const struct stat *stat)
{
    struct cell *cells = inode->attributes;

    cell_expect(&cells[ATTRIBUTE_OWNER], call, stat->st_uid);
    if (inode->type != S_IFLNK) {
        cell_expect(&cells[ATTRIBUTE_MODE], call,
                    (stat->st_mode & ALLPERMS) ^ INITIAL_MODE);
    }
    if (inode->type == S_IFREG) {
        data_expect_size(inode, call, (uint64_t)stat->st_size);
        cell_expect(&cells[ATTRIBUTE_MTIME], call,
                    stat->st_mtime <= MTIME_MAX ? (uint32_t)stat->st_mtime : 0);
    }
    if ((inode->type != S_IFDIR &&
         stat->st_nlink > inode->n_links + !inode->is_draft) ||
        (stat->st_nlink == 0 && !may_be_nameless(inode, call))) {
        sim_fail("wrong link count", "%s: #%u has %lu", call->text, inode->tag,
                 stat->st_nlink);
    }
}

void attributes_stat(struct actor *actor, struct handle *handle)
{
    struct call *call = actor_begin(actor, "fstat #%u", handle->inode->tag);
    struct stat stat;

    if (end(actor, call, handle,
            sys_stat(actor->program, handle->path, &stat))) {
        attributes_expect(handle->inode, call, &stat);
    }
}

void attributes_statx(struct actor *actor, struct handle *handle)
{
    struct inode *inode = handle->inode;
    struct call *call = actor_begin(actor, "statx #%u", inode->tag);
    struct stat stat;
    int64_t birth_ns;

    if (!end(actor, call, handle,
             sys_statx(actor->program, handle->path, &stat, &birth_ns))) {
        return;
    }
    attributes_expect(inode, call, &stat);
    if (birth_ns == 0 ||
        (inode->birth_ns != 0 && inode->birth_ns != birth_ns)) {
        sim_fail("wrong birth time", "%s: %s: %" PRId64 ", and before %" PRId64,
                 actor->mount->name, call->text, birth_ns, inode->birth_ns);
    }
    inode->birth_ns = birth_ns;
}

void attributes_change(struct actor *actor, struct handle *handle)
{
    struct inode *inode = handle->inode;
    unsigned which = actor_pick(actor, ATTRIBUTE_XATTR);
    uint32_t value = 1 + actor_pick(actor, which == ATTRIBUTE_MODE ? ACCESSPERMS
                                                                   : MTIME_MAX);
    const struct timespec times[2] = { { value, 0 }, { value, 0 } };
    /* consistency.md: the attributes of a new file become visible with its
     * data. The model makes close(2) a part of such a call. */
    bool is_held_back = inode->is_new && inode->creation->mount == actor->mount;
    struct call *call;
    int rc;

    if (is_held_back && !handle->is_creator) {
        return;
    }
    call = actor_begin(actor, "set %s", inode->attributes[which].name);
    (void)cell_set(&inode->attributes[which], call, value);
    if (which == ATTRIBUTE_MODE) {
        rc = sys_chmod(actor->program, handle->path, value ^ INITIAL_MODE);
    } else if (which == ATTRIBUTE_OWNER) {
        rc = sys_chown(actor->program, handle->path, value, inode->tag);
    } else {
        rc = sys_utimens(actor->program, handle->path, times);
    }
    if (rc == 0 && is_held_back) {
        call_end(call, handle_close(actor, handle) && !handle->has_failed
                           ? CALL_DONE
                           : CALL_IN_DOUBT);
    } else {
        (void)end(actor, call, handle, rc);
    }
}

void attributes_change_xattr(struct actor *actor, struct handle *handle)
{
    unsigned index = actor_pick(actor, N_XATTRS);
    struct cell *cell = &handle->inode->attributes[ATTRIBUTE_XATTR + index];
    size_t size =
        (size_t)rng_scale(&actor->rng, STAMP_SIZE_MIN, XATTR_BYTES_MAX);
    uint32_t stamp = actor_one_in(actor, 3) ? 0 : stamp_new(size);
    int flags =
        stamp == 0 ? XATTR_REPLACE : (int)actor_pick(actor, XATTR_REPLACE + 1);
    struct call *call =
        actor_begin(actor, "set %s, flags %d", cell->name, flags);
    struct version *version = cell_set(cell, call, stamp);
    char value[XATTR_BYTES_MAX];
    int rc;

    if (stamp == 0) {
        rc = sys_removexattr(actor->program, handle->path, xattr_names[index]);
    } else {
        stamp_fill(stamp, value);
        rc = sys_setxattr(actor->program, handle->path, xattr_names[index],
                          value, size, flags);
    }
    if (flags != 0 && rc == (flags == XATTR_CREATE ? -EEXIST : -ENODATA)) {
        call_end(call, CALL_REFUSED);
        cell_withdraw(version);
        cell_expect_any(cell, call,
                        rc == -EEXIST ? VALUES_NONZERO : values_of(0));
    } else if (end(actor, call, handle, rc)) {
        cell_replace(version, (struct values){
                                  .has_zero = flags != XATTR_REPLACE,
                                  .has_all_others = flags != XATTR_CREATE });
    }
}

/* The flag "d" restricts no other call. */
void attributes_use_flags(struct actor *actor, struct handle *file)
{
    struct cell *cell = &file->inode->attributes[ATTRIBUTE_FLAGS];
    struct call *call = actor_begin(actor, "get %s", cell->name);
    int rc = sys_get_flags(actor->program, file->fd);
    uint32_t flags = (uint32_t)rc ^ FS_NODUMP_FL;
    struct version *version;

    if (!actor_end(actor, call, file, rc)) {
        return;
    }
    cell_expect(cell, call, (uint32_t)rc);
    call = actor_begin(actor, "set %s", cell->name);
    version = cell_set(cell, call, flags);
    if (actor_end(actor, call, file,
                  sys_set_flags(actor->program, file->fd, flags))) {
        struct values before = cell_possible(cell, call);

        /* The mount sends nothing if another program was faster. */
        version->is_optional = values_have(&before, flags);
    }
}

static void read_xattr(struct actor *actor,
                       struct handle *handle,
                       unsigned index)
{
    struct cell *cell = &handle->inode->attributes[ATTRIBUTE_XATTR + index];
    struct call *call = actor_begin(actor, "get %s", cell->name);
    char value[XATTR_BYTES_MAX];
    int rc = sys_getxattr(actor->program, handle->path, xattr_names[index],
                          value, sizeof value);
    uint32_t stamp = 0;

    if (!end(actor, call, handle, rc == -ENODATA ? 0 : rc)) {
        return;
    }
    if (rc >= 0 && !stamp_parse(value, (size_t)rc, &stamp)) {
        cell_fail("garbled data", cell, call, values_of(stamp));
    }
    cell_expect(cell, call, stamp);
    actor_digest(actor, stamp);
}

void attributes_read_xattrs(struct actor *actor, struct handle *handle)
{
    struct call *call = actor_begin(actor, "listxattr #%u", handle->inode->tag);
    char list[256];
    int rc = sys_listxattr(actor->program, handle->path, list, sizeof list);

    if (!end(actor, call, handle, rc)) {
        return;
    }
    for (unsigned i = 0; i < N_XATTRS; i++) {
        bool is_listed = memmem(list, (size_t)rc, xattr_names[i],
                                strlen(xattr_names[i])) != nullptr;

        cell_expect_any(&handle->inode->attributes[ATTRIBUTE_XATTR + i], call,
                        is_listed ? VALUES_NONZERO : values_of(0));
        if (is_listed) {
            read_xattr(actor, handle, i);
        }
    }
}

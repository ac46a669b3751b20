/* flock(2) and fcntl(2). */
#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/param.h>

#include "tests/sim/cluster/disk/descriptor.h"
#include "tests/sim/cluster/run/report.h"

constexpr int CHANGEABLE_FLAGS = O_APPEND | O_DIRECT | O_NOATIME | O_NONBLOCK;

struct range_lock {
    const struct process *owner; /* borrowed */
    short type;
    off_t from;
    off_t end;
    struct range_lock *next; /* owned */
};

REPLACE(flock);
REPLACE(fcntl64);

static bool can_flock(const struct vnode *vnode, int type)
{
    const struct description *other;

    LIST_FOREACH (other, &vnode->descriptions, link) {
        if (other->flock == LOCK_EX || (other->flock != 0 && type == LOCK_EX)) {
            return false;
        }
    }
    return true;
}

int sim_flock(int fd, int operation)
{
    struct description *description = descriptor_get(fd);
    struct vnode *vnode = description->vnode;
    int type = operation & (LOCK_SH | LOCK_EX);

    thread_point(POINT_LOCK);
    description->flock = 0;
    thread_wake_all(&vnode->unlocked);
    while (type != 0 && !can_flock(vnode, type)) {
        if ((operation & LOCK_NB) != 0) {
            return call_result("flock", "", -EWOULDBLOCK);
        }
        (void)thread_wait(&vnode->unlocked, NEVER);
    }
    description->flock = type;
    return 0;
}

static bool overlap(const struct range_lock *a, const struct range_lock *b)
{
    return a->from < b->end && b->from < a->end;
}

static void insert(struct range_lock **link,
                   const struct range_lock *like,
                   off_t from,
                   off_t end)
{
    if (from < end && like->type != F_UNLCK) {
        struct range_lock *lock = sim_alloc(sizeof *lock);

        *lock =
            (struct range_lock){ like->owner, like->type, from, end, *link };
        *link = lock;
    }
}

static void set_range(struct vnode *file, const struct range_lock *wanted)
{
    for (struct range_lock **link = &file->locks; *link != nullptr;) {
        struct range_lock *old = *link;

        if (old->owner == wanted->owner && overlap(old, wanted)) {
            *link = old->next;
            insert(link, old, old->from, wanted->from);
            insert(link, old, wanted->end, old->end);
            free(old);
        } else {
            link = &old->next;
        }
    }
    insert(&file->locks, wanted, wanted->from, wanted->end);
}

void range_locks_release(struct vnode *file, const struct process *process)
{
    set_range(file,
              &(struct range_lock){ process, F_UNLCK, 0, INT64_MAX, nullptr });
}

static const struct range_lock *find_conflict(const struct vnode *file,
                                              const struct range_lock *wanted)
{
    for (const struct range_lock *l = file->locks; l != nullptr; l = l->next) {
        if (l->owner != wanted->owner && overlap(l, wanted) &&
            wanted->type != F_UNLCK &&
            (l->type == F_WRLCK || wanted->type == F_WRLCK)) {
            return l;
        }
    }
    return nullptr;
}

static int lock_range(struct vnode *file, int command, struct flock *request)
{
    const struct range_lock wanted = {
        .owner = process_self(),
        .type = request->l_type,
        .from = request->l_start,
        .end =
            request->l_len > 0 ? request->l_start + request->l_len : INT64_MAX,
    };
    const struct range_lock *conflict = find_conflict(file, &wanted);

    assert(request->l_whence == SEEK_SET);
    if (command == F_GETLK) {
        request->l_type =
            (short)(conflict != nullptr ? conflict->type : F_UNLCK);
    } else if (conflict == nullptr) {
        set_range(file, &wanted);
    } else {
        return -EAGAIN;
    }
    return 0;
}

/* The product locks only whole files in this way, and those never by flock(2).
 */
static int lock_description(struct description *description,
                            int command,
                            struct flock *request)
{
    int type = request->l_type == F_WRLCK ? LOCK_EX : LOCK_SH;
    bool is_free = can_flock(description->vnode, type);

    assert(request->l_len == 0 && description->flock == 0);
    if (command == F_OFD_GETLK) {
        request->l_type = is_free ? F_UNLCK : F_WRLCK;
        return 0;
    }
    description->flock = is_free ? type : 0;
    return is_free ? 0 : -EAGAIN;
}

int sim_fcntl64(int fd, int command, ...)
{
    struct description *description = descriptor_get(fd);
    va_list args;
    int rc = 0;

    va_start(args, command);
    if (command == F_GETLK || command == F_SETLK) {
        rc = lock_range(description->vnode, command,
                        va_arg(args, struct flock *));
    } else if (command == F_OFD_GETLK || command == F_OFD_SETLK) {
        rc = lock_description(description, command,
                              va_arg(args, struct flock *));
    } else if (command == F_SETFL) {
        description->flags &= ~CHANGEABLE_FLAGS;
        description->flags |= va_arg(args, int) & CHANGEABLE_FLAGS;
    } else {
        assert(command == F_GETFD || command == F_SETFD);
    }
    va_end(args);
    return call_result("fcntl", "", rc);
}

#include "client/lock/lock_ranges.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/lock/file_locks.h"

static bool is_same_owner(const Gabion__LockFile *a, const Gabion__LockFile *b)
{
    return a->owner == b->owner && a->whole == b->whole;
}

static bool overlap(const Gabion__LockFile *a, const Gabion__LockFile *b)
{
    return a->first <= b->last && b->first <= a->last;
}

static bool conflicts(const Gabion__LockFile *other,
                      const Gabion__LockFile *lock)
{
    return other->whole == lock->whole && other->owner != lock->owner &&
           overlap(other, lock) &&
           (other->type == FILE_LOCK_EXCLUSIVE ||
            lock->type == FILE_LOCK_EXCLUSIVE);
}

const struct lock_range *lock_ranges_find(const struct lock_range *ranges,
                                          const Gabion__LockFile *lock)
{
    const struct lock_range *found = nullptr;

    for (; ranges != nullptr; ranges = ranges->next) {
        if (conflicts(&ranges->lock, lock) &&
            (found == nullptr || ranges->lock.first < found->lock.first)) {
            found = ranges;
        }
    }
    return found;
}

bool lock_ranges_replaces(const struct lock_range *ranges,
                          const Gabion__LockFile *lock)
{
    while (ranges != nullptr && !(is_same_owner(&ranges->lock, lock) &&
                                  overlap(&ranges->lock, lock))) {
        ranges = ranges->next;
    }
    return ranges != nullptr;
}

static void remove_at(struct lock_range **place)
{
    struct lock_range *range = *place;

    *place = range->next;
    free(range);
}

/* Remove the bytes of `lock` from a range that also has others. A range that is
 * split is its owner's only one near the lock. Errors: -ENOMEM */
static int cut(struct lock_range *range, const Gabion__LockFile *lock)
{
    assert(overlap(&range->lock, lock));
    assert(range->lock.first < lock->first || range->lock.last > lock->last);
    if (range->lock.first >= lock->first) {
        range->lock.first = lock->last + 1;
        return 0;
    }
    if (range->lock.last > lock->last) {
        struct lock_range *rest = malloc(sizeof *rest);

        if (rest == nullptr) {
            return -ENOMEM;
        }
        *rest = *range;
        rest->lock.first = lock->last + 1;
        range->next = rest;
    }
    range->lock.last = lock->first - 1;
    return 0;
}

int lock_ranges_set(struct lock_range **ranges,
                    const Gabion__LockFile *lock,
                    struct file_lock_holder *holder)
{
    struct lock_range *fresh = malloc(sizeof *fresh);
    Gabion__LockFile merged = *lock;
    int rc = fresh != nullptr ? 0 : -ENOMEM;

    for (struct lock_range **place = ranges; rc == 0 && *place != nullptr;) {
        const Gabion__LockFile *old = &(*place)->lock;
        bool is_own = is_same_owner(old, lock);
        bool is_covered = old->first >= lock->first && old->last <= lock->last;
        bool joins = old->type == lock->type && (*place)->holder == holder &&
                     old->first <= lock->last + 1 &&
                     lock->first <= old->last + 1;

        if (is_own && (is_covered || joins)) {
            merged.first = MIN(merged.first, old->first);
            merged.last = MAX(merged.last, old->last);
            remove_at(place);
        } else {
            rc = is_own && overlap(old, lock) ? cut(*place, lock) : 0;
            place = &(*place)->next;
        }
    }
    if (rc == 0 && lock->type != FILE_LOCK_NONE) {
        *fresh = (struct lock_range){ *ranges, merged, holder };
        *ranges = fresh;
    } else {
        free(fresh);
    }
    return rc;
}

void lock_ranges_clear(struct lock_range **ranges)
{
    while (*ranges != nullptr) {
        remove_at(ranges);
    }
}

void lock_ranges_drop_holder(struct lock_range **ranges,
                             const struct file_lock_holder *holder)
{
    while (*ranges != nullptr) {
        if ((*ranges)->holder == holder) {
            remove_at(ranges);
        } else {
            ranges = &(*ranges)->next;
        }
    }
}

void lock_ranges_drop_owner(struct lock_range **ranges, uint64_t owner)
{
    while (*ranges != nullptr) {
        if ((*ranges)->lock.owner == owner && !(*ranges)->lock.whole) {
            remove_at(ranges);
        } else {
            ranges = &(*ranges)->next;
        }
    }
}

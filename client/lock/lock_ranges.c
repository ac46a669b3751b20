#include "client/lock/lock_ranges.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#define TYPE_NONE      0u
#define TYPE_EXCLUSIVE 2u

static bool is_same_owner(const Gabion__LockFile *a, const Gabion__LockFile *b)
{
    return a->owner == b->owner && a->whole == b->whole;
}

static bool overlap(const Gabion__LockFile *a, const Gabion__LockFile *b)
{
    return a->first <= b->last && b->first <= a->last;
}

static bool is_in_the_way(const Gabion__LockFile *other,
                          const Gabion__LockFile *lock)
{
    return other->whole == lock->whole && other->owner != lock->owner &&
           overlap(other, lock) &&
           (other->type == TYPE_EXCLUSIVE || lock->type == TYPE_EXCLUSIVE);
}

const struct lock_range *lock_ranges_find(const struct lock_range *ranges,
                                          const Gabion__LockFile *lock)
{
    const struct lock_range *found = NULL;

    for (; ranges != NULL; ranges = ranges->next) {
        if (is_in_the_way(&ranges->lock, lock) &&
            (found == NULL || ranges->lock.first < found->lock.first)) {
            found = ranges;
        }
    }
    return found;
}

static void insert(struct lock_range **ranges,
                   struct lock_range *range,
                   const Gabion__LockFile *lock,
                   struct file_lock_holder *holder)
{
    range->lock = *lock;
    range->holder = holder;
    range->next = *ranges;
    *ranges = range;
}

static void remove_at(struct lock_range **place)
{
    struct lock_range *range = *place;

    *place = range->next;
    free(range);
}

/* Remove the bytes of `lock` from the range. If that splits it, `*spare` is
 * consumed for the second part. Returns false if nothing remains. */
static bool cut(struct lock_range *range,
                const Gabion__LockFile *lock,
                struct lock_range **spare)
{
    Gabion__LockFile rest = range->lock;

    if (rest.first >= lock->first && rest.last <= lock->last) {
        return false;
    }
    if (rest.first >= lock->first) {
        range->lock.first = lock->last + 1;
        return true;
    }
    range->lock.last = lock->first - 1;
    if (rest.last > lock->last) {
        assert(*spare !=
               NULL); /* used once: an owner's ranges do not overlap */
        rest.first = lock->last + 1;
        insert(&range->next, *spare, &rest, range->holder);
        *spare = NULL;
    }
    return true;
}

/* Merge adjacent ranges of the same kind into the lock, and remove them. */
static void absorb(struct lock_range **place,
                   Gabion__LockFile *lock,
                   const struct file_lock_holder *holder)
{
    while (*place != NULL) {
        const Gabion__LockFile *other = &(*place)->lock;
        bool is_before = other->last + 1 == lock->first;
        bool is_behind = other->first == lock->last + 1;

        if ((is_before || is_behind) && is_same_owner(other, lock) &&
            other->type == lock->type && (*place)->holder == holder) {
            lock->first = is_before ? other->first : lock->first;
            lock->last = is_behind ? other->last : lock->last;
            remove_at(place);
        } else {
            place = &(*place)->next;
        }
    }
}

/* Only one range of an owner can reach over both ends of a lock, so there are
 * at most two new ones: that lock, and the end of that range. */
int lock_ranges_set(struct lock_range **ranges,
                    const Gabion__LockFile *lock,
                    struct file_lock_holder *holder)
{
    struct lock_range *fresh = malloc(sizeof *fresh);
    struct lock_range *spare = malloc(sizeof *spare);
    struct lock_range **place = ranges;
    Gabion__LockFile merged = *lock;

    if (fresh == NULL || spare == NULL) {
        free(fresh);
        free(spare);
        return -ENOMEM;
    }
    while (*place != NULL) {
        struct lock_range *range = *place;

        if (is_same_owner(&range->lock, lock) && overlap(&range->lock, lock) &&
            !cut(range, lock, &spare)) {
            remove_at(place);
        } else {
            place = &range->next;
        }
    }
    if (lock->type != TYPE_NONE) {
        absorb(ranges, &merged, holder);
        insert(ranges, fresh, &merged, holder);
        fresh = NULL;
    }
    free(fresh);
    free(spare);
    return 0;
}

void lock_ranges_clear(struct lock_range **ranges)
{
    while (*ranges != NULL) {
        remove_at(ranges);
    }
}

void lock_ranges_drop_holder(struct lock_range **ranges,
                             const struct file_lock_holder *holder)
{
    while (*ranges != NULL) {
        if ((*ranges)->holder == holder) {
            remove_at(ranges);
        } else {
            ranges = &(*ranges)->next;
        }
    }
}

void lock_ranges_drop_owner(struct lock_range **ranges, uint64_t owner)
{
    while (*ranges != NULL) {
        if ((*ranges)->lock.owner == owner && !(*ranges)->lock.whole) {
            remove_at(ranges);
        } else {
            ranges = &(*ranges)->next;
        }
    }
}

#include "client/name/lost_creates.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"

#include "client/inode/inode_name.h"

/* The repeated call may fail before it gets to the name. */
constexpr int EXPIRY_MS = 5000;

struct lost_create {
    LIST_ENTRY(lost_create) link;
    uint32_t thread TRANSIENT;
    /* inode_name_hash(); 0: no further lookup finds it. */
    uint64_t hash TRANSIENT;
    uint64_t ino TRANSIENT; /* counted by inode_lookup_add() */
    int64_t until_ms TRANSIENT;
};

struct lost_creates {
    struct inode_table *inodes TRANSIENT;    /* borrowed */
    pthread_mutex_t lock;                    /* guards the rest */
    LIST_HEAD(, lost_create) list TRANSIENT; /* owned; the latest first */
    int64_t gap_until_ms TRANSIENT; /* a predecessor's records would last */
};

int lost_creates_new(struct inode_table *inodes,
                     struct lost_creates **ret_creates)
{
    struct lost_creates *creates = calloc(1, sizeof *creates);

    if (creates == nullptr) {
        return -ENOMEM;
    }
    creates->inodes = inodes;
    (void)pthread_mutex_init(&creates->lock, nullptr);
    *ret_creates = creates;
    return 0;
}

/* The references end with the inode table. */
void lost_creates_free(struct lost_creates *creates)
{
    struct lost_create *next;

    if (creates == nullptr) {
        return;
    }
    for (struct lost_create *lost = LIST_FIRST(&creates->list); lost != nullptr;
         lost = next) {
        next = LIST_NEXT(lost, link);
        free(lost);
    }
    (void)pthread_mutex_destroy(&creates->lock);
    free(creates);
}

int lost_creates_add(struct lost_creates *creates,
                     uint32_t thread,
                     uint64_t parent,
                     const char *name,
                     struct inode *inode)
{
    struct lost_create *lost = malloc(sizeof *lost);

    assert(thread != 0);
    if (lost == nullptr) {
        return -ENOMEM;
    }
    *lost = (struct lost_create){ .thread = thread,
                                  .hash = inode_name_hash(parent, name),
                                  .ino = inode_number(inode),
                                  .until_ms = clock_mono_ms() + EXPIRY_MS };
    inode_lookup_add(inode);
    LOCK_GUARD(&creates->lock);
    LIST_INSERT_HEAD(&creates->list, lost, link);
    return 0;
}

/* The kernel sends the lookup twice if it has an outdated entry of the name.
 * But only the use of a regular file is certain to cause another request. */
uint64_t lost_creates_find(struct lost_creates *creates,
                           uint32_t thread,
                           uint64_t parent,
                           const char *name)
{
    struct lost_create *lost;

    LOCK_GUARD(&creates->lock);
    LIST_FOREACH (lost, &creates->list, link) {
        if (lost->thread == thread && clock_mono_ms() < lost->until_ms &&
            lost->hash == inode_name_hash(parent, name)) {
            if (!S_ISREG(inode_info_of(creates->inodes, lost->ino).mode)) {
                lost->hash = 0;
            }
            return lost->ino;
        }
    }
    return 0;
}

/* Take the thread's record of the inode, or any that has expired. */
static struct lost_create *take_ended(struct lost_creates *creates,
                                      uint32_t thread,
                                      uint64_t ino)
{
    struct lost_create *lost;

    LOCK_GUARD(&creates->lock);
    LIST_FOREACH (lost, &creates->list, link) {
        if ((lost->thread == thread && (lost->ino == ino || ino == 0)) ||
            clock_mono_ms() >= lost->until_ms) {
            LIST_REMOVE(lost, link);
            break;
        }
    }
    return lost;
}

void lost_creates_end(struct lost_creates *creates,
                      uint32_t thread,
                      uint64_t ino)
{
    struct lost_create *lost;

    while ((lost = take_ended(creates, thread, ino)) != nullptr) {
        inode_forget(creates->inodes, lost->ino, 1);
        free(lost);
    }
}

void lost_creates_extend(struct lost_creates *creates)
{
    int64_t now_ms = clock_mono_ms();
    struct lost_create *lost;

    LOCK_GUARD(&creates->lock);
    LIST_FOREACH (lost, &creates->list, link) {
        if (now_ms < lost->until_ms) {
            lost->until_ms = now_ms + EXPIRY_MS;
        }
    }
    if (now_ms < creates->gap_until_ms) {
        creates->gap_until_ms = now_ms + EXPIRY_MS;
    }
}

void lost_creates_note_gap(struct lost_creates *creates)
{
    LOCK_GUARD(&creates->lock);
    creates->gap_until_ms = clock_mono_ms() + EXPIRY_MS;
}

bool lost_creates_has_gap(struct lost_creates *creates)
{
    LOCK_GUARD(&creates->lock);
    return clock_mono_ms() < creates->gap_until_ms;
}

void lost_creates_end_all(struct lost_creates *creates)
{
    struct lost_create *lost;

    (void)pthread_mutex_lock(&creates->lock);
    LIST_FOREACH (lost, &creates->list, link) {
        lost->until_ms = 0;
    }
    (void)pthread_mutex_unlock(&creates->lock);
    lost_creates_end(creates, 0, 0);
}

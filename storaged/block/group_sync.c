#include "storaged/block/group_sync.h"

#include <assert.h>

#include "common/thread/lock_guard.h"

void group_sync_init(struct group_sync *group,
                     int (*run)(void *context),
                     void *context)
{
    *group = (struct group_sync){ .run = run, .context = context };
    (void)pthread_mutex_init(&group->lock, nullptr);
    (void)pthread_cond_init(&group->ended, nullptr);
}

void group_sync_close(struct group_sync *group)
{
    (void)pthread_cond_destroy(&group->ended);
    (void)pthread_mutex_destroy(&group->lock);
}

static void run_locked(struct group_sync *group)
{
    int rc;

    assert(!group->running && group->n_begun == group->n_ended);
    group->running = true;
    group->n_begun++;
    (void)pthread_mutex_unlock(&group->lock);
    rc = group->run(group->context);
    (void)pthread_mutex_lock(&group->lock);
    group->running = false;
    group->n_ended++;
    group->rc = rc;
    (void)pthread_cond_broadcast(&group->ended);
}

int group_sync_wait(struct group_sync *group)
{
    uint64_t wanted;

    LOCK_GUARD(&group->lock);
    wanted = group->n_begun + 1;
    while (group->n_ended < wanted) {
        if (group->running) {
            (void)pthread_cond_wait(&group->ended, &group->lock);
        } else {
            run_locked(group);
        }
    }
    return group->rc;
}

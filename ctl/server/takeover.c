#include "ctl/server/takeover.h"

#include <assert.h>
#include <string.h>

#include "common/text/match.h"

static bool has_done(const struct takeover_disk *disk,
                     enum takeover_action action)
{
    return (disk->done & 1u << action) != 0;
}

static bool is_current(const struct takeover_view *view,
                       const struct takeover_disk *disk)
{
    return disk->presence != TAKEOVER_ABSENT &&
           strcmp(disk->history, view->newest) == 0;
}

size_t takeover_find_newest(const struct takeover_view *view, size_t *ret_index)
{
    const char *newest = view->newest;

    *ret_index = view->n_disks;
    for (size_t i = 0; i < view->n_disks; i++) {
        const struct takeover_disk *disk = &view->disks[i];

        if (disk->presence != TAKEOVER_ARRIVING) {
            /* An earlier admission has made its history the newest one. */
            assert(disk->presence == TAKEOVER_ABSENT ||
                   text_starts_with(view->newest, disk->history));
        } else if (text_starts_with(disk->history, newest)) {
            newest = disk->history;
            *ret_index = i;
        } else if (!text_starts_with(newest, disk->history)) {
            return i;
        }
    }
    return view->n_disks;
}

/* The marker is removed last, so that a crash repeats the takeover. */
static enum takeover_action take_over(const struct takeover_disk *disk)
{
    assert(disk->presence == TAKEOVER_ARRIVING);
    if (!has_done(disk, TAKEOVER_RECOVER)) {
        return TAKEOVER_RECOVER;
    }
    return has_done(disk, TAKEOVER_APPEND) ? TAKEOVER_UNMARK : TAKEOVER_APPEND;
}

static bool has_source(const struct takeover_view *view)
{
    for (size_t i = 0; i < view->n_disks; i++) {
        if (view->disks[i].presence != TAKEOVER_SUSPECT &&
            is_current(view, &view->disks[i])) {
            return true;
        }
    }
    return false;
}

/* The history changes last. With the newest one, the old replicas would count
 * as complete, and the marker would cause a takeover without replicas. */
static enum takeover_action catch_up(const struct takeover_view *view,
                                     const struct takeover_disk *disk)
{
    assert(text_starts_with(view->newest, disk->history)); /* P2 */
    if (disk->presence != TAKEOVER_ARRIVING) {
        return TAKEOVER_RELEASE;
    }
    if (!has_source(view)) {
        return TAKEOVER_REFUSE;
    }
    if (!has_done(disk, TAKEOVER_RETIRE)) {
        return TAKEOVER_RETIRE;
    }
    return disk->has_marker ? TAKEOVER_UNMARK : TAKEOVER_COPY;
}

struct takeover_step takeover_next(const struct takeover_view *view)
{
    const struct takeover_disk *disks = view->disks;
    size_t newest;
    size_t diverged = takeover_find_newest(view, &newest);

    if (diverged < view->n_disks) {
        return (struct takeover_step){ TAKEOVER_CONFLICT, diverged };
    }
    /* A server that was killed may have left a change that is not durable. A
     * power cut must not undo it after later steps have relied on it. */
    for (size_t i = 0; i < view->n_disks; i++) {
        if (disks[i].presence == TAKEOVER_ARRIVING &&
            !has_done(&disks[i], TAKEOVER_SYNC)) {
            return (struct takeover_step){ TAKEOVER_SYNC, i };
        }
    }
    if (newest < view->n_disks && !is_current(view, &disks[newest])) {
        return (struct takeover_step){ TAKEOVER_REMEMBER, newest };
    }
    for (size_t i = 0; i < view->n_disks; i++) {
        if (is_current(view, &disks[i]) && disks[i].has_marker) {
            return (struct takeover_step){ take_over(&disks[i]), i };
        }
    }
    for (size_t i = 0; i < view->n_disks; i++) {
        if (disks[i].presence != TAKEOVER_ABSENT &&
            !is_current(view, &disks[i])) {
            return (struct takeover_step){ catch_up(view, &disks[i]), i };
        }
    }
    return (struct takeover_step){ TAKEOVER_ADMIT, 0 };
}

/* Two threads maintain the map. The *publisher* is woken by a new map: it saves
 * the map, notifies the listener, and completes the waits that are satisfied or
 * have timed out. The *follower* polls other nodes for newer maps
 * (map_follow.h). */
#include "storaged/state/map_tracker.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "cluster/calls/map_follow.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"
#include "storaged/state/state_file.h"

#define NAME "map"

/* Minimum pause between two steps of the publisher. */
constexpr int PUBLISH_REST_MS = 5;

constexpr int SAVE_RETRY_MS = 10000;

struct map_tracker {
    int dir; /* owned: the data directory */
    struct worker publisher;
    struct worker follower;
    struct map_follow follow; /* used only by the follower */
    map_listener *listener;   /* fixed once started; may be NULL */
    void *listener_context;   /* borrowed */
    struct cluster_map
        *notified; /* counted; publisher only: last sent to the listener */
    struct cluster_map
        *saved; /* counted; publisher only: the next run starts with it */

    pthread_mutex_t lock;    /* guards what follows */
    struct cluster_map *map; /* counted: the newest */
    struct map_wait *waits;  /* a list */
    size_t n_waits;
    bool is_stopped; /* no more waits */
};

/* -------------------------------------------------------------------- file */

/* Load the saved map. `*ret_map` stays NULL if it is missing or damaged.
 * Errors: as map_tracker_new() */
static int load(int dir,
                const struct map_tracker_config *config,
                struct cluster_map **ret_map,
                struct errmsg *msg)
{
    ProtobufCMessage *message = nullptr;
    struct errmsg why = { "" };
    int rc = state_file_load(dir, NAME, &gabion__cluster_map__descriptor,
                             &message, &why);

    if (rc == 0) {
        rc = cluster_map_decode((Gabion__ClusterMap *)message, ret_map, &why);
        rc = rc == -EINVAL ? -EBADMSG : rc;
        protobuf_c_message_free_unpacked(message, nullptr);
    }
    if (rc == 0 && (*ret_map)->id != config->map->id) {
        cluster_map_unref(*ret_map);
        *ret_map = nullptr;
        errmsg_set(msg, "%s/%s: belongs to another cluster", config->dir, NAME);
        return -EBADMSG;
    }
    if (rc == -EBADMSG) {
        log_warn(
            "ignoring the damaged saved cluster map file=%s/%s error=\"%s\"",
            config->dir, NAME, why.text);
        return 0;
    }
    if (rc != 0 && rc != -ENOENT) {
        errmsg_set(msg, "%s/%s: %s", config->dir, NAME,
                   why.text[0] != '\0' ? why.text : err_text(rc));
        return rc;
    }
    return 0;
}

static int save(struct map_tracker *tracker, struct cluster_map *map)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);
    int rc = message != nullptr
                 ? state_file_save(tracker->dir, NAME, &message->base)
                 : -ENOMEM;

    gabion__cluster_map__free_unpacked(message, nullptr);
    if (rc != 0) {
        log_error("cannot save the cluster map, retrying version=%" PRIu64
                  " error=\"%s\"",
                  map->version, err_text(rc));
        return rc;
    }
    cluster_map_unref(tracker->saved);
    tracker->saved = cluster_map_ref(map);
    return 0;
}

/* ----------------------------------------------------------------- publish */

/* Unlink and return the waits that end now. `*ret_next_ms` is the earliest
 * remaining deadline. */
static struct map_wait *take_ended_locked(struct map_tracker *tracker,
                                          uint64_t version,
                                          int64_t *ret_next_ms)
{
    struct map_wait **place = &tracker->waits;
    struct map_wait *ended = nullptr;
    int64_t now_ms = clock_mono_ms();

    *ret_next_ms = INT64_MAX;
    while (*place != nullptr) {
        struct map_wait *wait = *place;

        if (wait->known < version || wait->deadline_ms <= now_ms ||
            tracker->is_stopped) {
            *place = wait->next;
            tracker->n_waits--;
            wait->next = ended;
            ended = wait;
        } else {
            if (wait->deadline_ms < *ret_next_ms) {
                *ret_next_ms = wait->deadline_ms;
            }
            place = &wait->next;
        }
    }
    return ended;
}

/* Complete the waits that `map` satisfies or that have timed out. Returns the
 * next deadline. */
static int64_t end_waits(struct map_tracker *tracker, struct cluster_map *map)
{
    struct map_wait *ended;
    int64_t next_ms;

    (void)pthread_mutex_lock(&tracker->lock);
    ended = take_ended_locked(tracker, map->version, &next_ms);
    (void)pthread_mutex_unlock(&tracker->lock);
    while (ended != nullptr) {
        struct map_wait *next = ended->next; /* done() may free it */

        ended->done(ended, map);
        ended = next;
    }
    return next_ms;
}

static void notify_listener(struct map_tracker *tracker,
                            struct cluster_map *map)
{
    log_info("new cluster map version=%" PRIu64, map->version);
    if (tracker->listener != nullptr) {
        tracker->listener(tracker->listener_context, map);
    }
    cluster_map_unref(tracker->notified);
    tracker->notified = cluster_map_ref(map);
}

/* worker_step */
static int64_t publish(void *context)
{
    struct map_tracker *tracker = context;
    struct cluster_map *map = map_tracker_get(tracker);
    bool is_unsaved;
    int64_t next_ms;
    int64_t wait_ms;

    is_unsaved = map != tracker->saved && save(tracker, map) != 0;
    if (map != tracker->notified) {
        notify_listener(tracker, map);
    }
    next_ms = end_waits(tracker, map);
    cluster_map_unref(map);
    if (next_ms == INT64_MAX) {
        return is_unsaved ? SAVE_RETRY_MS : WORKER_NO_TIMER;
    }
    wait_ms = next_ms - clock_mono_ms();
    wait_ms = wait_ms > 0 ? wait_ms : 0;
    return is_unsaved && wait_ms > SAVE_RETRY_MS ? SAVE_RETRY_MS : wait_ms;
}

/* ------------------------------------------------------------------ follow */

/* map_follow.should_abort */
static bool is_stopping_follower(void *context)
{
    const struct map_tracker *tracker = context;

    return worker_is_stopping(&tracker->follower);
}

/* worker_step */
static int64_t follow(void *context)
{
    struct map_tracker *tracker = context;
    struct cluster_map *known = map_tracker_get(tracker);
    struct cluster_map *newer = nullptr;
    int64_t rest_ms;

    if (map_follow_step(&tracker->follow, known, &newer, &rest_ms) == 0) {
        map_tracker_offer(tracker, newer);
        cluster_map_unref(newer);
    }
    cluster_map_unref(known);
    return rest_ms;
}

/* ------------------------------------------------------------------- calls */

struct cluster_map *map_tracker_get(struct map_tracker *tracker)
{
    LOCK_GUARD(&tracker->lock);
    return cluster_map_ref(tracker->map);
}

void map_tracker_offer(struct map_tracker *tracker, struct cluster_map *map)
{
    struct cluster_map *old = nullptr;

    (void)pthread_mutex_lock(&tracker->lock);
    assert(map->id == tracker->map->id);
    if (map->version > tracker->map->version) {
        old = tracker->map;
        tracker->map = cluster_map_ref(map);
    }
    (void)pthread_mutex_unlock(&tracker->lock);
    if (old != nullptr) {
        cluster_map_unref(old);
        worker_wake(&tracker->publisher);
    }
}

void map_tracker_wait(struct map_tracker *tracker, struct map_wait *wait)
{
    int64_t left_ms = wait->deadline_ms - clock_mono_ms();
    struct cluster_map *map = nullptr;

    (void)pthread_mutex_lock(&tracker->lock);
    if (tracker->is_stopped || tracker->n_waits == MAP_WAITS_MAX ||
        wait->known < tracker->map->version) {
        map = cluster_map_ref(tracker->map);
    } else {
        wait->next = tracker->waits;
        tracker->waits = wait;
        tracker->n_waits++;
    }
    (void)pthread_mutex_unlock(&tracker->lock);
    if (map != nullptr) {
        wait->done(wait, map);
        cluster_map_unref(map);
    } else {
        worker_wake_in(&tracker->publisher, left_ms > 0 ? left_ms : 0);
    }
}

/* --------------------------------------------------------------- life cycle */

static int make_parts(struct map_tracker *tracker,
                      const struct map_tracker_config *config,
                      struct errmsg *msg)
{
    struct cluster_map *saved = nullptr;
    int rc;

    tracker->dir = open(config->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (tracker->dir < 0) {
        rc = -errno;
        errmsg_set(msg, "%s: %s", config->dir, err_text(rc));
        return rc;
    }
    rc = load(tracker->dir, config, &saved, msg);
    if (rc == 0 && saved != nullptr && saved->version >= config->map->version) {
        cluster_map_unref(tracker->map);
        tracker->map = cluster_map_ref(saved);
    }
    cluster_map_unref(saved);
    tracker->saved = cluster_map_ref(tracker->map);
    tracker->notified = cluster_map_ref(tracker->map);
    return rc;
}

int map_tracker_new(const struct map_tracker_config *config,
                    struct map_tracker **ret_tracker,
                    struct errmsg *msg)
{
    struct map_tracker *tracker = calloc(1, sizeof *tracker);
    int rc;

    if (tracker == nullptr) {
        return -ENOMEM;
    }
    tracker->dir = -1;
    tracker->map = cluster_map_ref(config->map);
    tracker->follow = (struct map_follow){ .rpc = config->rpc,
                                           .self = config->node,
                                           .should_abort = is_stopping_follower,
                                           .context = tracker };
    (void)pthread_mutex_init(&tracker->lock, nullptr);
    rc = make_parts(tracker, config, msg);
    if (rc != 0) {
        map_tracker_free(tracker);
        return rc;
    }
    *ret_tracker = tracker;
    return 0;
}

void map_tracker_free(struct map_tracker *tracker)
{
    if (tracker == nullptr) {
        return;
    }
    assert(tracker->n_waits == 0);
    cluster_map_unref(tracker->saved);
    cluster_map_unref(tracker->notified);
    cluster_map_unref(tracker->map);
    (void)pthread_mutex_destroy(&tracker->lock);
    if (tracker->dir >= 0) {
        (void)close(tracker->dir);
    }
    free(tracker);
}

void map_tracker_listen(struct map_tracker *tracker,
                        map_listener *listener,
                        void *context)
{
    assert(tracker->listener == nullptr);
    tracker->listener = listener;
    tracker->listener_context = context;
}

int map_tracker_start(struct map_tracker *tracker)
{
    int rc = worker_start_shared(&tracker->publisher, "map-publish", publish,
                                 tracker, PUBLISH_REST_MS);

    if (rc == 0) {
        rc = worker_start(&tracker->follower, "map-follow", follow, tracker, 0);
    }
    return rc;
}

void map_tracker_stop(struct map_tracker *tracker)
{
    struct cluster_map *map = map_tracker_get(tracker);

    worker_stop(&tracker->follower);
    worker_stop(&tracker->publisher);
    (void)pthread_mutex_lock(&tracker->lock);
    tracker->is_stopped = true;
    (void)pthread_mutex_unlock(&tracker->lock);
    (void)end_waits(tracker, map);
    cluster_map_unref(map);
}

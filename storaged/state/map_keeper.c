/* Two threads. The *publisher* is woken by a new map: it saves it, tells the
 * listeners, and ends the waits, also those whose time has come. The *follower*
 * asks other nodes for newer maps (map_follow.h). */
#include "storaged/state/map_keeper.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/keeper.h"
#include "proto/map_follow.h"
#include "storaged/state/state_file.h"

#define NAME "map"

/* Between two maps, or between a wait that comes and one that ends. */
#define PUBLISH_REST_MS 5

#define SAVE_RETRY_MS 10000

struct listener {
    map_listener *function;
    void *context; /* borrowed */
};

struct map_keeper {
    int dir;                  /* owned: the data directory */
    struct keeper *publisher; /* owned */
    struct keeper *follower;  /* owned */
    struct map_follow follow; /* the follower's */
    struct listener listeners[MAP_LISTENERS_MAX]; /* fixed once started */
    size_t n_listeners;
    struct cluster_map *told;  /* counted; the publisher's: the last one that
                                  the listeners have heard of */
    struct cluster_map *saved; /* counted; likewise: the one that the next life
                                  begins with */

    pthread_mutex_t lock;    /* guards what follows */
    struct cluster_map *map; /* counted: the newest */
    struct map_wait *waits;  /* a list */
    size_t n_waits;
    bool is_stopped; /* no more waits */
};

/* -------------------------------------------------------------------- file */

/* The saved map, if there is a good one; NULL when not. Errors: as
 * map_keeper_new() */
static int load(int dir,
                const struct map_keeper_config *config,
                struct cluster_map **ret_map,
                struct errmsg *msg)
{
    ProtobufCMessage *message = NULL;
    struct errmsg why = { "" };
    int rc = state_file_load(dir, NAME, &gabion__cluster_map__descriptor,
                             &message, &why);

    if (rc == 0) {
        rc = cluster_map_decode((Gabion__ClusterMap *)message, ret_map, &why);
        rc = rc == -EINVAL ? -EBADMSG : rc;
        protobuf_c_message_free_unpacked(message, NULL);
    }
    if (rc == 0 && (*ret_map)->id != config->map->id) {
        cluster_map_unref(*ret_map);
        *ret_map = NULL;
        errmsg_set(msg, "%s/%s: of another cluster", config->dir, NAME);
        return -EBADMSG;
    }
    if (rc == -EBADMSG) {
        log_warn("the saved cluster map is left out file=%s/%s error=\"%s\"",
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

static int save(struct map_keeper *keeper, struct cluster_map *map)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);
    int rc = message != NULL
                 ? state_file_save(keeper->dir, NAME, &message->base)
                 : -ENOMEM;

    if (message != NULL) {
        gabion__cluster_map__free_unpacked(message, NULL);
    }
    if (rc != 0) {
        log_error("cluster map not saved, trying again version=%" PRIu64
                  " error=\"%s\"",
                  map->version, err_text(rc));
        return rc;
    }
    cluster_map_unref(keeper->saved);
    keeper->saved = cluster_map_ref(map);
    return 0;
}

/* ----------------------------------------------------------------- publish */

/* Take out the waits that end now; `*ret_next_ms`: when the next one does. */
static struct map_wait *take_ended_locked(struct map_keeper *keeper,
                                          uint64_t version,
                                          int64_t *ret_next_ms)
{
    struct map_wait **place = &keeper->waits;
    struct map_wait *ended = NULL;
    int64_t now_ms = clock_mono_ms();

    *ret_next_ms = INT64_MAX;
    while (*place != NULL) {
        struct map_wait *wait = *place;

        if (wait->known < version || wait->deadline_ms <= now_ms ||
            keeper->is_stopped) {
            *place = wait->next;
            keeper->n_waits--;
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

/* End the waits that `map` ends, or their time; answers when the next does. */
static int64_t end_waits(struct map_keeper *keeper, struct cluster_map *map)
{
    struct map_wait *ended;
    int64_t next_ms;

    (void)pthread_mutex_lock(&keeper->lock);
    ended = take_ended_locked(keeper, map->version, &next_ms);
    (void)pthread_mutex_unlock(&keeper->lock);
    while (ended != NULL) {
        struct map_wait *next = ended->next; /* done() may free it */

        ended->done(ended, map);
        ended = next;
    }
    return next_ms;
}

static void tell(struct map_keeper *keeper, struct cluster_map *map)
{
    log_info("new cluster map version=%" PRIu64, map->version);
    for (size_t i = 0; i < keeper->n_listeners; i++) {
        const struct listener *listener = &keeper->listeners[i];

        listener->function(listener->context, map);
    }
    cluster_map_unref(keeper->told);
    keeper->told = cluster_map_ref(map);
}

/* As keeper_step. */
static int64_t publish(void *context)
{
    struct map_keeper *keeper = context;
    struct cluster_map *map = map_keeper_get(keeper);
    bool is_unsaved;
    int64_t next_ms;
    int64_t wait_ms;

    is_unsaved = map != keeper->saved && save(keeper, map) != 0;
    if (map != keeper->told) {
        tell(keeper, map);
    }
    next_ms = end_waits(keeper, map);
    cluster_map_unref(map);
    if (next_ms == INT64_MAX) {
        return is_unsaved ? SAVE_RETRY_MS : -1;
    }
    wait_ms = next_ms - clock_mono_ms();
    wait_ms = wait_ms > 0 ? wait_ms : 0;
    return is_unsaved && wait_ms > SAVE_RETRY_MS ? SAVE_RETRY_MS : wait_ms;
}

/* ------------------------------------------------------------------ follow */

/* map_follow.is_over */
static bool is_over(void *context)
{
    const struct map_keeper *keeper = context;

    return keeper_is_stopping(keeper->follower);
}

/* As keeper_step. */
static int64_t follow(void *context)
{
    struct map_keeper *keeper = context;
    struct cluster_map *known = map_keeper_get(keeper);
    struct cluster_map *newer = NULL;
    int64_t rest_ms;

    if (map_follow_step(&keeper->follow, known, &newer, &rest_ms) == 0) {
        map_keeper_offer(keeper, newer);
        cluster_map_unref(newer);
    }
    cluster_map_unref(known);
    return rest_ms;
}

/* ------------------------------------------------------------------- calls */

struct cluster_map *map_keeper_get(struct map_keeper *keeper)
{
    struct cluster_map *map;

    (void)pthread_mutex_lock(&keeper->lock);
    map = cluster_map_ref(keeper->map);
    (void)pthread_mutex_unlock(&keeper->lock);
    return map;
}

void map_keeper_offer(struct map_keeper *keeper, struct cluster_map *map)
{
    struct cluster_map *old = NULL;

    assert(map->id == keeper->map->id);
    (void)pthread_mutex_lock(&keeper->lock);
    if (map->version > keeper->map->version) {
        old = keeper->map;
        keeper->map = cluster_map_ref(map);
    }
    (void)pthread_mutex_unlock(&keeper->lock);
    if (old != NULL) {
        cluster_map_unref(old);
        keeper_wake(keeper->publisher);
    }
}

void map_keeper_wait(struct map_keeper *keeper, struct map_wait *wait)
{
    struct cluster_map *map = NULL;

    (void)pthread_mutex_lock(&keeper->lock);
    if (keeper->is_stopped || keeper->n_waits == MAP_WAITS_MAX ||
        wait->known < keeper->map->version) {
        map = cluster_map_ref(keeper->map);
    } else {
        wait->next = keeper->waits;
        keeper->waits = wait;
        keeper->n_waits++;
    }
    (void)pthread_mutex_unlock(&keeper->lock);
    if (map != NULL) {
        wait->done(wait, map);
        cluster_map_unref(map);
    } else {
        keeper_wake(keeper->publisher); /* its time may be the next */
    }
}

/* -------------------------------------------------------------------- life */

static int make_parts(struct map_keeper *keeper,
                      const struct map_keeper_config *config,
                      struct errmsg *msg)
{
    struct cluster_map *saved = NULL;
    int rc;

    keeper->dir = open(config->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (keeper->dir < 0) {
        rc = -errno;
        errmsg_set(msg, "%s: %s", config->dir, err_text(rc));
        return rc;
    }
    rc = keeper_new(publish, keeper, PUBLISH_REST_MS, &keeper->publisher);
    if (rc == 0) {
        rc = keeper_new(follow, keeper, 0, &keeper->follower);
    }
    if (rc == 0) {
        rc = load(keeper->dir, config, &saved, msg);
    }
    if (rc == 0 && saved != NULL && saved->version >= config->map->version) {
        cluster_map_unref(keeper->map);
        keeper->map = cluster_map_ref(saved);
    }
    cluster_map_unref(saved);
    keeper->saved = cluster_map_ref(keeper->map);
    keeper->told = cluster_map_ref(keeper->map);
    return rc;
}

int map_keeper_new(const struct map_keeper_config *config,
                   struct map_keeper **ret_keeper,
                   struct errmsg *msg)
{
    struct map_keeper *keeper = calloc(1, sizeof *keeper);
    int rc;

    if (keeper == NULL) {
        return -ENOMEM;
    }
    keeper->dir = -1;
    keeper->map = cluster_map_ref(config->map);
    keeper->follow = (struct map_follow){ .rpc = config->rpc,
                                          .self = config->node,
                                          .is_over = is_over,
                                          .context = keeper };
    (void)pthread_mutex_init(&keeper->lock, NULL);
    rc = make_parts(keeper, config, msg);
    if (rc != 0) {
        map_keeper_free(keeper);
        return rc;
    }
    *ret_keeper = keeper;
    return 0;
}

void map_keeper_free(struct map_keeper *keeper)
{
    if (keeper == NULL) {
        return;
    }
    assert(keeper->n_waits == 0);
    keeper_free(keeper->follower);
    keeper_free(keeper->publisher);
    cluster_map_unref(keeper->saved);
    cluster_map_unref(keeper->told);
    cluster_map_unref(keeper->map);
    (void)pthread_mutex_destroy(&keeper->lock);
    if (keeper->dir >= 0) {
        (void)close(keeper->dir);
    }
    free(keeper);
}

void map_keeper_listen(struct map_keeper *keeper,
                       map_listener *listener,
                       void *context)
{
    assert(keeper->n_listeners < MAP_LISTENERS_MAX);
    keeper->listeners[keeper->n_listeners++] =
        (struct listener){ listener, context };
}

int map_keeper_start(struct map_keeper *keeper)
{
    int rc = keeper_start(keeper->publisher);

    if (rc == 0) {
        rc = keeper_start(keeper->follower);
    }
    return rc;
}

void map_keeper_stop(struct map_keeper *keeper)
{
    struct cluster_map *map = map_keeper_get(keeper);

    keeper_stop(keeper->follower);
    keeper_stop(keeper->publisher);
    (void)pthread_mutex_lock(&keeper->lock);
    keeper->is_stopped = true;
    (void)pthread_mutex_unlock(&keeper->lock);
    (void)end_waits(keeper, map);
    cluster_map_unref(map);
}

#include "client/cluster/map_watch.h"

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "common/log.h"
#include "proto/map_follow.h"

#include "client/cluster/own_identity.h"

/* Until a map that could not be followed is tried again. */
#define REFUSED_MS 3000

/* How long map_watch_confirm() waits, and how often. */
#define CONFIRM_MS        5000
#define CONFIRM_PERIOD_MS 10000

struct map_watch {
    map_watch_follow hand_on;
    void *context;           /* borrowed, for hand_on */
    struct own_identity own; /* the thread's */
    pthread_t thread;
    struct map_follow follow; /* the thread's */
    struct cluster_map *map;  /* counted; the thread's: the newest */
    uint64_t refused; /* the thread's: version that could not be followed */
    pthread_mutex_t lock;
    pthread_cond_t over;
    bool is_over;        /* guarded by lock, as all below */
    uint64_t n_asked;    /* questions begun */
    uint64_t answered;   /* the last of them that got an answer */
    int64_t confirm_ms;  /* when map_watch_confirm() may wait again */
    pthread_cond_t told; /* `answered` has grown */
};

static bool is_over(void *context)
{
    struct map_watch *watch = context;
    bool is_over;

    (void)pthread_mutex_lock(&watch->lock);
    is_over = watch->is_over;
    (void)pthread_mutex_unlock(&watch->lock);
    return is_over;
}

static void rest(struct map_watch *watch, int64_t rest_ms)
{
    int64_t until_ms = clock_mono_ms() + rest_ms;

    (void)pthread_mutex_lock(&watch->lock);
    while (!watch->is_over &&
           clock_cond_wait(&watch->over, &watch->lock, until_ms)) {
    }
    (void)pthread_mutex_unlock(&watch->lock);
}

static void note_question(struct map_watch *watch)
{
    (void)pthread_mutex_lock(&watch->lock);
    watch->n_asked++;
    (void)pthread_mutex_unlock(&watch->lock);
}

static void note_answer(struct map_watch *watch)
{
    (void)pthread_mutex_lock(&watch->lock);
    watch->answered = watch->n_asked;
    (void)pthread_cond_broadcast(&watch->told);
    (void)pthread_mutex_unlock(&watch->lock);
}

/* Takes over the newer map. One that cannot be followed comes again after a
 * rest; it is told of once. Returns how long to rest. */
static int64_t take(struct map_watch *watch,
                    struct cluster_map *newer,
                    int64_t rest_ms)
{
    int rc = watch->hand_on(watch->context, newer);

    if (rc == 0) {
        log_info("follows the cluster map version=%llu",
                 (unsigned long long)newer->version);
        cluster_map_unref(watch->map);
        watch->map = newer;
        return rest_ms;
    }
    if (newer->version != watch->refused) {
        log_warn("cannot follow the cluster map version=%llu error=%s",
                 (unsigned long long)newer->version, err_text(rc));
        watch->refused = newer->version;
    }
    cluster_map_unref(newer);
    return REFUSED_MS;
}

static void *run(void *context)
{
    struct map_watch *watch = context;

    while (!is_over(watch)) {
        struct cluster_map *newer;
        int64_t rest_ms;
        int rc;

        own_identity_look(&watch->own, watch->map);
        note_question(watch);
        rc = map_follow_step(&watch->follow, watch->map, &newer, &rest_ms);
        if (rc == 0) {
            rest_ms = take(watch, newer, rest_ms);
        }
        if (rc == 0 || rc == -EAGAIN) {
            note_answer(watch);
        }
        rest(watch, rest_ms);
    }
    return NULL;
}

void map_watch_confirm(struct map_watch *watch)
{
    int64_t now_ms = clock_mono_ms();
    uint64_t n_asked;

    (void)pthread_mutex_lock(&watch->lock);
    n_asked = watch->n_asked;
    if (now_ms >= watch->confirm_ms) {
        while (
            watch->answered <= n_asked && !watch->is_over &&
            clock_cond_wait(&watch->told, &watch->lock, now_ms + CONFIRM_MS)) {
        }
        watch->confirm_ms = clock_mono_ms() + CONFIRM_PERIOD_MS;
    }
    (void)pthread_mutex_unlock(&watch->lock);
}

static void free_watch(struct map_watch *watch)
{
    own_identity_close(&watch->own);
    cluster_map_unref(watch->map);
    (void)pthread_cond_destroy(&watch->told);
    (void)pthread_cond_destroy(&watch->over);
    (void)pthread_mutex_destroy(&watch->lock);
    free(watch);
}

int map_watch_new(struct rpc_client *rpc,
                  struct cluster_map *map,
                  const char *identity,
                  map_watch_follow follow,
                  void *context,
                  struct map_watch **ret_watch)
{
    struct map_watch *watch = calloc(1, sizeof *watch);
    int rc;

    if (watch == NULL) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&watch->lock, NULL);
    clock_cond_init(&watch->over);
    clock_cond_init(&watch->told);
    watch->hand_on = follow;
    watch->context = context;
    own_identity_init(&watch->own, identity, rpc, is_over, watch);
    watch->map = cluster_map_ref(map);
    watch->follow.rpc = rpc;
    watch->follow.is_over = is_over;
    watch->follow.context = watch;
    rc = -pthread_create(&watch->thread, NULL, run, watch);
    if (rc != 0) {
        free_watch(watch);
        return rc;
    }
    *ret_watch = watch;
    return 0;
}

void map_watch_free(struct map_watch *watch)
{
    if (watch == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&watch->lock);
    watch->is_over = true;
    (void)pthread_cond_signal(&watch->over);
    (void)pthread_cond_broadcast(&watch->told);
    (void)pthread_mutex_unlock(&watch->lock);
    (void)pthread_join(watch->thread, NULL);
    free_watch(watch);
}

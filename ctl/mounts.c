#include "ctl/mounts.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/clock.h"
#include "common/config.h"
#include "common/thread/backoff.h"
#include "ctl/status/mount_list.h"
#include "ctl/util/map_change.h"

#define FETCH_MS 10000 /* longer than an election */

/* A session expires after 15 s, counted again after a change of leader. */
#define RELEASE_MS 45000
#define POLL_MS    200

/* The mounts to evict. */
struct victims {
    const Gabion__MountInfo *mounts[CLUSTER_EVICTED_MAX]; /* borrowed */
    uint64_t sessions[CLUSTER_EVICTED_MAX];
    size_t n;
};

static int fetch(const struct invocation *invocation,
                 Gabion__ListMountsReply **ret_list,
                 struct errmsg *msg)
{
    return mount_list_fetch(invocation->rpc, invocation->map,
                            clock_mono_ms() + FETCH_MS, ret_list, msg);
}

int mounts_list(const struct invocation *invocation, struct errmsg *msg)
{
    Gabion__ListMountsReply *list;
    int rc = fetch(invocation, &list, msg);

    if (rc != 0) {
        return rc;
    }
    if (invocation->arguments->json) {
        json_print(json_pack("{s:o}", "mounts", mount_list_json(list)),
                   invocation->file);
    } else {
        mount_list_print(list, invocation->file);
    }
    gabion__list_mounts_reply__free_unpacked(list, NULL);
    return 0;
}

/* ------------------------------------------------------------------- evict */

static bool names_mount(const char *word, const Gabion__MountInfo *mount)
{
    uint64_t id;

    return config_parse_uint(word, 0, UINT64_MAX, &id) == 0
               ? id == mount->report->id
               : *word != '\0' && strcasecmp(word, mount->host) == 0;
}

static bool is_victim(const struct victims *victims, uint64_t session)
{
    for (size_t i = 0; i < victims->n; i++) {
        if (victims->sessions[i] == session) {
            return true;
        }
    }
    return false;
}

static int add_victims(const Gabion__ListMountsReply *list,
                       const char *word,
                       struct victims *victims,
                       struct errmsg *msg)
{
    bool is_found = false;

    for (size_t i = 0; i < list->n_mount; i++) {
        const Gabion__MountInfo *mount = list->mount[i];

        if (!names_mount(word, mount)) {
            continue;
        }
        is_found = true;
        if (is_victim(victims, mount->session)) {
            continue;
        }
        if (victims->n == CLUSTER_EVICTED_MAX) {
            errmsg_set(msg,
                       "cannot evict more than %u mounts at once: revoke their "
                       "client with gabion client remove",
                       CLUSTER_EVICTED_MAX);
            return -E2BIG;
        }
        victims->mounts[victims->n] = mount;
        victims->sessions[victims->n++] = mount->session;
    }
    if (!is_found) {
        errmsg_set(msg, "no mount has the id or host '%s': see gabion mounts",
                   word);
    }
    return is_found ? 0 : -ENOENT;
}

/* Whether the sessions are known to have ended. A mount closes its session at
 * shard 0 last, and the other shards expire it at about the same time. */
static bool have_ended(const struct invocation *invocation,
                       const struct victims *victims)
{
    Gabion__ListMountsReply *list;
    bool is_listed = false;

    if (fetch(invocation, &list, NULL) != 0) {
        return false;
    }
    for (size_t i = 0; i < list->n_mount; i++) {
        is_listed = is_listed || is_victim(victims, list->mount[i]->session);
    }
    gabion__list_mounts_reply__free_unpacked(list, NULL);
    return !is_listed;
}

static int await_end(const struct invocation *invocation,
                     const struct victims *victims,
                     struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + RELEASE_MS, POLL_MS);

    while (!have_ended(invocation, victims)) {
        if (backoff_wait(&backoff) != 0) {
            errmsg_set(msg, "the eviction is recorded, but locks may not be "
                            "released yet: see gabion status");
            return -ETIMEDOUT;
        }
    }
    return 0;
}

static void print_evicted(const struct invocation *invocation,
                          const struct victims *victims)
{
    bool json = invocation->arguments->json;
    json_t *ids = json ? json_array() : NULL;

    for (size_t i = 0; i < victims->n; i++) {
        const Gabion__MountInfo *mount = victims->mounts[i];

        if (json) {
            json_append(&ids, json_uint(mount->report->id));
        } else {
            (void)fprintf(invocation->file,
                          "mount %" PRIu64 " on %s is evicted, and its locks "
                          "and leases are released.\n",
                          mount->report->id, mount->host);
        }
    }
    if (json) {
        json_print(json_pack("{s:o}", "evicted", ids), invocation->file);
    }
}

int mounts_evict(const struct invocation *invocation, struct errmsg *msg)
{
    const struct arguments *arguments = invocation->arguments;
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__EvictSessions evict = GABION__EVICT_SESSIONS__INIT;
    Gabion__ListMountsReply *list;
    struct victims victims = { .n = 0 };
    int rc = fetch(invocation, &list, msg);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < arguments->n_words && rc == 0; i++) {
        rc = add_victims(list, arguments->words[i], &victims, msg);
    }
    evict.session = victims.sessions;
    evict.n_session = victims.n;
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_EVICT;
    request.evict = &evict;
    if (rc == 0) {
        rc = map_change_administer(invocation->rpc, invocation->map, &request,
                                   msg);
    }
    if (rc == 0) {
        rc = await_end(invocation, &victims, msg);
    }
    if (rc == 0) {
        print_evicted(invocation, &victims);
    }
    gabion__list_mounts_reply__free_unpacked(list, NULL);
    return rc;
}

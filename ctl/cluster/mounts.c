/* `gabion mounts`: listing and evicting mounts and S3 gateways. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cli/admin/map_change.h"
#include "cli/admin/mount_list.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cluster/map/id_list.h"
#include "common/clock.h"
#include "common/config.h"
#include "common/thread/backoff.h"

constexpr int FETCH_MS = 10000; /* longer than an election */

/* A session expires after 15 s, counted again after a change of leader. */
constexpr int RELEASE_MS = 45000;
constexpr int POLL_MS = 200;

/* The mounts to evict. */
struct victims {
    const Gabion__MountInfo *mounts[CLUSTER_EVICTED_MAX]; /* borrowed */
    uint64_t sessions[CLUSTER_EVICTED_MAX];
    size_t n;
};

static int fetch(const struct tree_call *call,
                 Gabion__ListMountsReply **ret_list,
                 struct errmsg *msg)
{
    return mount_list_fetch_all(call->rpc, call->map,
                                clock_mono_ms() + FETCH_MS, ret_list, msg);
}

/* Errors: those of mount_list_fetch() */
static int mounts_list(const struct tree_call *call, struct errmsg *msg)
{
    Gabion__ListMountsReply *list;
    int rc = fetch(call, &list, msg);

    if (rc != 0) {
        return rc;
    }
    if (call->json) {
        json_print(json_pack("{s:o}", "mounts", mount_list_json(list)),
                   call->file);
    } else {
        mount_list_print(list, call->file);
    }
    gabion__list_mounts_reply__free_unpacked(list, nullptr);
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
        if (id_list_has64(victims->sessions, victims->n, mount->session)) {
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
static bool have_ended(const struct tree_call *call,
                       const struct victims *victims)
{
    Gabion__ListMountsReply *list;
    bool is_listed = false;

    if (fetch(call, &list, nullptr) != 0) {
        return false;
    }
    for (size_t i = 0; i < list->n_mount; i++) {
        is_listed = is_listed || id_list_has64(victims->sessions, victims->n,
                                               list->mount[i]->session);
    }
    gabion__list_mounts_reply__free_unpacked(list, nullptr);
    return !is_listed;
}

static int await_end(const struct tree_call *call,
                     const struct victims *victims,
                     struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + RELEASE_MS, POLL_MS);

    while (!have_ended(call, victims)) {
        if (backoff_wait(&backoff) != 0) {
            errmsg_set(msg, "the eviction is recorded, but locks may not be "
                            "released yet: see gabion status");
            return -ETIMEDOUT;
        }
    }
    return 0;
}

static void print_evicted(const struct tree_call *call,
                          const struct victims *victims)
{
    bool json = call->json;
    json_t *ids = json ? json_array() : nullptr;

    for (size_t i = 0; i < victims->n; i++) {
        const Gabion__MountInfo *mount = victims->mounts[i];

        if (json) {
            json_append(&ids, json_uint(mount->report->id));
        } else {
            (void)fprintf(call->file,
                          "mount %" PRIu64 " on %s is evicted, and its locks "
                          "and leases are released.\n",
                          mount->report->id, mount->host);
        }
    }
    if (json) {
        json_print(json_pack("{s:o}", "evicted", ids), call->file);
    }
}

/* Evict the mounts that the operands name by id or by host, and wait until
 * their sessions have ended. Errors, described in `msg`: -ENOENT an operand
 * names no mount; -E2BIG they name too many; -ETIMEDOUT the mounts are evicted,
 * but may still hold locks; those of mount_list_fetch() and
 * map_change_administer() */
static int mounts_evict(const struct tree_call *call, struct errmsg *msg)
{
    Gabion__EvictSessions evict = GABION__EVICT_SESSIONS__INIT;
    Gabion__ListMountsReply *list;
    struct victims victims = { .n = 0 };
    int rc = fetch(call, &list, msg);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < call->n_operands && rc == 0; i++) {
        rc = add_victims(list, call->operands[i], &victims, msg);
    }
    evict.session = victims.sessions;
    evict.n_session = victims.n;
    if (rc == 0) {
        rc = ADMINISTER(call->rpc, call->map, msg, EVICT, .evict = &evict);
    }
    if (rc == 0) {
        rc = await_end(call, &victims, msg);
    }
    if (rc == 0) {
        print_evicted(call, &victims);
    }
    gabion__list_mounts_reply__free_unpacked(list, nullptr);
    return rc;
}

/* clang-format off */
static const char help[] =
    "gabion mounts [--json]\n"
    "gabion mounts evict ID|HOST... [--json]\n"
    "\n"
    "List the mounts and S3 gateways with their host, version, identity and load. The\n"
    "load is that of the last 3 s: requests of programs or S3 clients, and file data.\n"
    "Below the table are the files that several mounts change through shared mappings\n"
    "at the same time.\n"
    "\n"
    "Commands:\n"
    "  list   list them, which is the default\n"
    "  evict  disconnect a mount, or all mounts of a host, and wait until their locks\n"
    "         and leases are released: at most 15 s if they do not respond. Changes\n"
    "         that they have not committed are discarded, and their programs get\n"
    "         errors. The host can mount again: gabion client remove prevents that\n"
    "\n"
    "States:\n"
    "  active        it sends heartbeats\n"
    "  unresponsive  it has missed heartbeats, and other clients may wait for it\n"
    "  dormant       a mount without a heartbeat for 15 s. It keeps its locks and\n"
    "                leases until another client needs them\n"
    "  evicted       it can change nothing, and its locks are about to be released\n"
    "\n"
    "Options:\n" CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Examples:\n"
    "  gabion mounts --cluster host1\n"
    "  gabion mounts evict 42 --cluster host1\n";
/* clang-format on */

static const struct tree_command subcommands[] = {
    { "list", .run = mounts_list },
    { "evict",
      .required = { "the id or host of a mount, as gabion mounts lists it" },
      .n_optional = TREE_ANY_NUMBER, .run = mounts_evict },
    { 0 },
};

const struct tree_group mounts_group = {
    .name = "mounts",
    .summary = "list the mounts and S3 gateways with their load, or evict one",
    .help = help,
    .command = { .run = mounts_list },
    .subcommands = subcommands,
};

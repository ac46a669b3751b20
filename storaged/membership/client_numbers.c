#include "storaged/membership/client_numbers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"

static uint32_t number_of(const Gabion__Client *client)
{
    return client->confines != nullptr ? client->confines->number : 0;
}

static uint32_t realm_of(const Gabion__Client *client)
{
    return client->confines != nullptr ? ino_realm(client->confines->root) : 0;
}

static uint32_t get_reuses(const Gabion__ClusterMap *map, uint32_t number)
{
    return number < map->n_reuses ? map->reuses[number] : 0;
}

static uint32_t count_uses(const Gabion__ClusterMap *map, uint32_t number)
{
    return get_reuses(map, number) & REUSE_COUNT_MAX;
}

static int set_reuses(Gabion__ClusterMap *map, uint32_t number, uint32_t n)
{
    uint32_t *all = reallocarray(map->reuses, MAP_CLIENTS_MAX + 1, sizeof *all);

    if (all == nullptr) {
        return -ENOMEM;
    }
    map->reuses = all;
    while (map->n_reuses <= number) {
        all[map->n_reuses++] = 0;
    }
    all[number] = n;
    return 0;
}

static uint32_t mark_of(const Gabion__ClusterMap *map, uint32_t number)
{
    return (cluster_reuse_generation_of(get_reuses(map, number)) + 1)
           << REUSE_COUNT_BITS;
}

/* Add the numbers that an entry has or refers to. */
static void add_references(const Gabion__Client *client, struct realm_set *set)
{
    if (client->confines != nullptr) {
        realm_set_add(set, number_of(client));
        realm_set_add(set, realm_of(client));
        realm_set_add(set, cluster_reuse_above(client->confines));
    }
}

bool client_numbers_has(const Gabion__ClusterMap *map, uint32_t number)
{
    for (size_t i = 0; i < map->n_client && number != 0; i++) {
        if (number_of(map->client[i]) == number) {
            return true;
        }
    }
    return false;
}

uint32_t client_numbers_choose(const Gabion__ClusterMap *map,
                               const struct realm_set *resting)
{
    struct realm_set taken = { { 0 } };
    uint32_t best_rank = UINT32_MAX;
    uint32_t best = 0;

    for (size_t i = 0; i < map->n_client; i++) {
        add_references(map->client[i], &taken);
    }
    for (uint32_t number = 1; number <= MAP_CLIENTS_MAX; number++) {
        bool rests = resting != nullptr && realm_set_has(resting, number);
        uint32_t rank =
            count_uses(map, number) + (rests ? REUSE_COUNT_MAX + 1 : 0);

        if (!realm_set_has(&taken, number) && rank < best_rank) {
            best_rank = rank;
            best = number;
        }
    }
    return best;
}

void client_numbers_begin(Gabion__ClusterMap *map, uint64_t next_session)
{
    Gabion__Confines *confines = map->client[map->n_client - 1]->confines;

    if (confines != nullptr) {
        confines->first_session = next_session;
    }
}

/* ------------------------------------------------------------------ freeing */

/* A volume has no certificate, and an unknown confined client is refused
 * anyway. */
static int record_id(Gabion__ClusterMap *map, const Gabion__Client *client)
{
    char name[ROLE_NAME_SIZE];
    uint64_t *ids;

    cluster_reuse_name_volume(client->id, name);
    if (client->confines != nullptr && strcmp(client->name, name) == 0) {
        return 0;
    }
    ids = reallocarray(map->forgotten, MAP_CLIENTS_MAX, sizeof *ids);
    if (ids == nullptr) {
        return -ENOMEM;
    }
    map->forgotten = ids;
    if (map->n_forgotten == MAP_CLIENTS_MAX) {
        /* The first place keeps the highest unconfined id that has had it. */
        if (!cluster_reuse_is_confined(ids[0]) &&
            (cluster_reuse_is_confined(ids[1]) || ids[1] < ids[0])) {
            ids[1] = ids[0];
        }
        memmove(ids, ids + 1, --map->n_forgotten * sizeof *ids);
    }
    ids[map->n_forgotten++] = client->id;
    return 0;
}

static void unlist(uint32_t *realms, size_t *n, uint32_t realm)
{
    for (size_t i = *n; i-- > 0;) {
        if (realms[i] == realm) {
            realms[i] = realms[--*n];
        }
    }
}

/* The last entry takes its place. */
static int drop(Gabion__ClusterMap *map, size_t index)
{
    Gabion__Client *client = map->client[index];
    uint32_t number = number_of(client);
    int rc = record_id(map, client);

    if (rc == 0 && number != 0) {
        unlist(map->mirrored, &map->n_mirrored, number);
        unlist(map->draining, &map->n_draining, number);
        rc = set_reuses(map, number,
                        count_uses(map, number) % REUSE_COUNT_MAX + 1);
    }
    map->client[index] = map->client[--map->n_client];
    gabion__client__free_unpacked(client, nullptr);
    return rc;
}

static bool stays(const Gabion__Client *client,
                  const struct realm_set *unused,
                  const struct realm_set *needed)
{
    uint32_t number = number_of(client);

    return !client->removed ||
           (number != 0 &&
            (!realm_set_has(unused, number) || realm_set_has(needed, number)));
}

int client_numbers_free(Gabion__ClusterMap *map, const struct realm_set *unused)
{
    struct realm_set needed = { { 0 } };
    struct realm_set before;
    int rc = -EALREADY;

    do {
        before = needed;
        for (size_t i = 0; i < map->n_client; i++) {
            if (stays(map->client[i], unused, &needed)) {
                add_references(map->client[i], &needed);
            }
        }
    } while (memcmp(&before, &needed, sizeof needed) != 0);
    for (size_t i = map->n_client; i-- > 0 && rc != -ENOMEM;) {
        if (!stays(map->client[i], unused, &needed)) {
            rc = drop(map, i);
        }
    }
    map->version += rc == 0;
    return rc;
}

/* ---------------------------------------------------------------- restoring */

static bool has_id(const Gabion__ClusterMap *map, uint64_t id)
{
    for (size_t i = 0; i < map->n_client; i++) {
        if (map->client[i]->id == id) {
            return true;
        }
    }
    return false;
}

/* Drop the entries that conflict with the `n` returning volumes, and then later
 * ones until those fit. */
static int make_room(Gabion__ClusterMap *map,
                     const Gabion__ClusterMap *old,
                     const struct realm_set *returning,
                     size_t n)
{
    int rc = 0;

    for (size_t i = map->n_client; i-- > 0 && rc == 0;) {
        const Gabion__Client *client = map->client[i];

        if (realm_set_has(returning, number_of(client)) ||
            realm_set_has(returning, realm_of(client))) {
            rc = drop(map, i);
        } else if (client->confines != nullptr &&
                   realm_set_has(returning,
                                 cluster_reuse_above(client->confines))) {
            cluster_reuse_set_above(client->confines,
                                    0); /* it was in a later volume */
        }
    }
    for (size_t i = map->n_client; i-- > 0 && rc == 0;) {
        if (map->n_client + n > MAP_CLIENTS_MAX &&
            !has_id(old, map->client[i]->id)) {
            rc = drop(map, i);
        }
    }
    return rc;
}

/* The volume also gets back the generation that its files are encrypted with.
 * The count stays, so that the next volume gets an unused generation. */
static int move_back(Gabion__ClusterMap *map,
                     Gabion__ClusterMap *old,
                     size_t index)
{
    Gabion__Client *client = old->client[index];
    uint32_t number = number_of(client);
    uint32_t n_uses = MAX(count_uses(map, number), count_uses(old, number));
    Gabion__Client **all =
        reallocarray(map->client, map->n_client + 1, sizeof(void *));

    if (all == nullptr) {
        return -ENOMEM;
    }
    map->client = all;
    all[map->n_client++] = client;
    old->client[index] = old->client[--old->n_client];
    client->removed = true;
    gabion__s3_user__free_unpacked(client->s3, nullptr);
    client->s3 = nullptr;
    return set_reuses(map, number, mark_of(old, number) | n_uses);
}

int client_numbers_restore(Gabion__ClusterMap *map, Gabion__ClusterMap *old)
{
    struct realm_set returning = { { 0 } };
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < old->n_client; i++) {
        const Gabion__Client *client = old->client[i];

        if (client->confines != nullptr && client->confines->path[0] != '\0' &&
            !has_id(map, client->id)) {
            realm_set_add(&returning, number_of(client));
            n++;
        }
    }
    rc = make_room(map, old, &returning, n);
    for (size_t i = old->n_client; i-- > 0 && rc == 0;) {
        if (realm_set_has(&returning, number_of(old->client[i]))) {
            rc = move_back(map, old, i);
        }
    }
    return rc;
}

uint64_t client_numbers_latest_session(const Gabion__ClusterMap *map)
{
    uint64_t latest = 0;

    for (size_t i = 0; i < map->n_client; i++) {
        if (map->client[i]->confines != nullptr) {
            latest = MAX(latest, map->client[i]->confines->first_session);
        }
    }
    return latest;
}

void client_numbers_restart(Gabion__ClusterMap *map, uint64_t next_session)
{
    for (size_t i = 0; i < map->n_client; i++) {
        Gabion__Confines *confines = map->client[i]->confines;

        if (confines != nullptr) {
            confines->first_session =
                MIN(confines->first_session, next_session);
        }
    }
}

#include "storaged/join/formation_file.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/map/failure_domain.h"
#include "common/feature.h"
#include "proto/wire.h"
#include "storaged/join/replica_id.h"
#include "storaged/state/state_file.h"

#define NAME "formation"

/* ------------------------------------------------------------------- lists */

static int add_founders(Gabion__Formation *choice,
                        const struct initial_member *founders,
                        size_t n)
{
    for (size_t i = 0; i < n; i++) {
        Gabion__Founder *founder = WIRE_ADD(choice, founder, founder);

        if (founder == nullptr) {
            return -ENOMEM;
        }
        founder->node = founders[i].node;
        founder->incarnation = founders[i].incarnation;
        founder->started_ns = founders[i].started_ns;
    }
    return 0;
}

/* The ids that the founders' replicas begin with. */
static int number_replicas(Gabion__Formation *choice)
{
    for (size_t i = 0; i < choice->map->n_shard; i++) {
        Gabion__Shard *shard = choice->map->shard[i];

        free(shard->replica_id);
        shard->n_replica_id = 0;
        shard->replica_id = calloc(shard->n_replica, sizeof *shard->replica_id);
        if (shard->replica_id == nullptr) {
            return -ENOMEM;
        }
        shard->n_replica_id = shard->n_replica;
        for (size_t j = 0; j < shard->n_replica; j++) {
            const Gabion__Founder *founder = formation_find(
                choice->founder, choice->n_founder, shard->replica[j]);

            shard->replica_id[j] = replica_id(founder->incarnation, shard->id);
        }
    }
    return 0;
}

Gabion__Formation *formation_choice_new(const struct cluster_map *map,
                                        const struct initial_member *founders,
                                        bool by_host)
{
    Gabion__Formation *choice = malloc(sizeof *choice);

    if (choice == nullptr) {
        return nullptr;
    }
    gabion__formation__init(choice);
    choice->cluster = map->id;
    choice->by_host = by_host;
    choice->map = cluster_map_encode(map);
    if (choice->map == nullptr ||
        (by_host && failure_domain_place_new(choice->map) != 0) ||
        add_founders(choice, founders, map->n_nodes) != 0 ||
        number_replicas(choice) != 0) {
        gabion__formation__free_unpacked(choice, nullptr);
        return nullptr;
    }
    /* Newer than the map of cluster.conf, which nodes have served until now. */
    choice->map->version = map->version + 1;
    for (size_t i = 0; i < map->n_nodes; i++) {
        choice->map->node[i]->incarnation = founders[i].incarnation;
        if (by_host && map->nodes[i].wants_disk_weight) {
            choice->map->node[i]->weight_source =
                GABION__WEIGHT_SOURCE__WEIGHT_PENDING;
        }
    }
    return choice;
}

bool formation_is_valid_list(Gabion__Founder *const *list, size_t n)
{
    bool is_list = n > 0 && n <= PLACEMENT_NODES_MAX;

    for (size_t i = 0; i < n && is_list; i++) {
        is_list = list[i]->node > (i > 0 ? list[i - 1]->node : 0) &&
                  list[i]->incarnation != 0 && list[i]->started_ns >= 0;
    }
    return is_list;
}

bool formation_is_same(const Gabion__Formation *choice,
                       Gabion__Founder *const *list,
                       size_t n)
{
    bool is_same = choice->n_founder == n;

    for (size_t i = 0; i < n && is_same; i++) {
        const Gabion__Founder *founder = choice->founder[i];

        is_same = founder->node == list[i]->node &&
                  founder->incarnation == list[i]->incarnation &&
                  founder->started_ns == list[i]->started_ns;
    }
    return is_same;
}

const Gabion__Founder *formation_find(Gabion__Founder *const *list,
                                      size_t n,
                                      uint32_t node)
{
    for (size_t i = 0; i < n; i++) {
        if (list[i]->node == node) {
            return list[i];
        }
    }
    return nullptr;
}

/* -------------------------------------------------------------------- file */

int formation_file_save(const char *dir, const Gabion__Formation *choice)
{
    return state_file_save_in(dir, NAME, &choice->base);
}

int formation_file_leave(int dir, struct errmsg *msg)
{
    ProtobufCMessage *message = nullptr;
    int rc = state_file_load(dir, NAME, &gabion__formation__descriptor,
                             &message, msg);

    if (rc == 0) {
        ((Gabion__Formation *)message)->joins = true;
        ((Gabion__Formation *)message)->agreed = true;
        rc = state_file_save(dir, NAME, message);
        protobuf_c_message_free_unpacked(message, nullptr);
    }
    return rc == -ENOENT ? 0 : rc;
}

int formation_file_restore(const char *dir,
                           const Gabion__ClusterMap *message,
                           int64_t created_ns)
{
    struct initial_member founders[PLACEMENT_NODES_MAX];
    struct cluster_map *map = nullptr;
    Gabion__Formation *choice;
    int rc = cluster_map_decode(message, &map, nullptr);

    if (rc != 0) {
        return rc;
    }
    assert(map->n_nodes > 0);
    /* Real incarnations are random, so these belong to no data directory. */
    for (size_t i = 0; i < map->n_nodes; i++) {
        founders[i] = (struct initial_member){ .node = map->nodes[i].id,
                                               .incarnation = i + 1,
                                               .started_ns = created_ns };
    }
    choice = formation_choice_new(map, founders, false);
    cluster_map_unref(map);
    if (choice == nullptr) {
        return -ENOMEM;
    }
    choice->agreed = true;
    choice->joins = true;
    choice->map->version = 2; /* as that of every first map */
    choice->map->feature_level = FEATURE_LEVEL_FLOOR;
    rc = formation_file_save(dir, choice);
    gabion__formation__free_unpacked(choice, nullptr);
    return rc;
}

/* Whether the map is the one that the founders start with. */
static bool is_map_of(const Gabion__Formation *choice)
{
    struct cluster_map *map = nullptr;
    bool is_right = choice->map != nullptr &&
                    cluster_map_decode(choice->map, &map, nullptr) == 0 &&
                    map->id == choice->cluster &&
                    map->n_nodes == choice->n_founder;

    for (size_t i = 0; is_right && i < map->n_nodes; i++) {
        is_right = map->nodes[i].id == choice->founder[i]->node &&
                   map->nodes[i].incarnation == choice->founder[i]->incarnation;
    }
    cluster_map_unref(map);
    return is_right;
}

static bool is_valid(const Gabion__Formation *choice)
{
    return formation_is_valid_list(choice->founder, choice->n_founder) &&
           is_map_of(choice);
}

bool formation_may_join(const Gabion__Formation *formation, uint64_t cluster)
{
    return formation->cluster == cluster && formation->agreed &&
           is_valid(formation);
}

static int check_choice(const Gabion__Formation *choice,
                        uint64_t cluster,
                        const struct initial_member *self,
                        struct errmsg *msg)
{
    const Gabion__Founder *found =
        formation_find(choice->founder, choice->n_founder, self->node);
    bool is_founder = found != nullptr &&
                      found->incarnation == self->incarnation &&
                      found->started_ns == self->started_ns;

    if (choice->cluster != cluster || is_founder == choice->joins) {
        errmsg_set(msg, "belongs to another data directory");
        return -EBADMSG;
    }
    if (!is_valid(choice) || (choice->joins && !choice->agreed)) {
        errmsg_set(msg, "invalid content");
        return -EBADMSG;
    }
    return 0;
}

bool formation_may_choose(const Gabion__Formation *formation,
                          uint64_t cluster,
                          const struct initial_member *self)
{
    return !formation->joins &&
           check_choice(formation, cluster, self, nullptr) == 0;
}

int formation_file_load(const char *dir,
                        uint64_t cluster,
                        const struct initial_member *self,
                        Gabion__Formation **ret_choice,
                        struct errmsg *msg)
{
    ProtobufCMessage *message = nullptr;
    struct errmsg why = { "" };
    int rc = state_file_load_in(dir, NAME, &gabion__formation__descriptor,
                                &message, &why);

    *ret_choice = nullptr;
    if (rc == -ENOENT) {
        return 0;
    }
    if (rc == 0) {
        rc = check_choice((Gabion__Formation *)message, cluster, self, &why);
    }
    if (rc != 0) {
        errmsg_set(msg, "%s/%s: %s", dir, NAME,
                   why.text[0] != '\0' ? why.text : err_text(rc));
        protobuf_c_message_free_unpacked(message, nullptr);
        return rc;
    }
    *ret_choice = (Gabion__Formation *)message;
    return 0;
}

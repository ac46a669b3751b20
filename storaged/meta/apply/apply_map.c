/* Changes to the cluster map, which shard 0 stores. Each one is a log entry
 * that advances the map by one version. */
#include <errno.h>
#include <string.h>

#include "cluster/validate/validate.h"
#include "storaged/meta/apply/apply_internal.h"
#include "storaged/meta/apply/apply_slots.h"

/* Read the stored map. Errors: -ENOENT none; -EBADMSG; -ENOMEM */
static int get_map(struct meta_db *db, Gabion__ClusterMap **ret_map)
{
    sqlite3_stmt *row = meta_db_statement(db, META_MAP_GET);
    int rc = meta_sql_row(row);

    if (rc != 0) {
        return rc;
    }
    *ret_map = gabion__cluster_map__unpack(nullptr,
                                           (size_t)sqlite3_column_bytes(row, 1),
                                           sqlite3_column_blob(row, 1));
    (void)sqlite3_reset(row);
    return *ret_map != nullptr ? 0 : -EBADMSG;
}

/* Whether `next` may follow: shards keep their identity, and are only added
 * along with a slot table. */
static int check_successor(const Gabion__ClusterMap *map,
                           const Gabion__ClusterMap *next)
{
    if (next->version != map->version + 1) {
        return -ESTALE;
    }
    if (next->id != map->id || next->n_shard < map->n_shard ||
        next->feature_level < map->feature_level) {
        return -EINVAL;
    }
    if (next->slots == nullptr
            ? map->slots != nullptr || next->n_shard != map->n_shard
            : map->slots != nullptr &&
                  next->slots->version < map->slots->version) {
        return -EINVAL;
    }
    for (size_t i = 0; i < map->n_shard; i++) {
        if (next->shard[i]->first_slot != map->shard[i]->first_slot ||
            next->shard[i]->last_slot != map->shard[i]->last_slot) {
            return -EINVAL;
        }
        if (map->shard[i]->n_replica_id > 0 &&
            next->shard[i]->n_replica_id == 0) {
            return -EINVAL; /* the replica ids would be lost */
        }
    }
    return 0;
}

static int put_map(struct meta_db *db, const Gabion__SetMap *op)
{
    sqlite3_stmt *put = meta_db_statement(db, META_MAP_PUT);

    meta_sql_bind(put, SQL_VALUES((int64_t)op->version + 1));
    meta_sql_bind_bytes(put, 2, op->map.data, op->map.len);
    return meta_sql_run(put);
}

int apply_set_map(struct apply *apply, const Gabion__SetMap *op)
{
    struct meta_db *db = apply->db;
    Gabion__ClusterMap *map = nullptr;
    Gabion__ClusterMap *next;
    int rc;

    if (db->id.shard != 0) {
        return -EINVAL;
    }
    next = gabion__cluster_map__unpack(nullptr, op->map.len, op->map.data);
    rc = next != nullptr ? get_map(db, &map) : -ENOMEM; /* it was valid */
    if (rc == 0) {
        rc = check_successor(map, next);
    } else if (rc == -ENOENT) {
        rc = -ESTALE;
    }
    if (rc == 0) {
        rc = put_map(db, op);
    }
    gabion__cluster_map__free_unpacked(map, nullptr);
    gabion__cluster_map__free_unpacked(next, nullptr);
    return rc;
}

/* Release 0.1 could route by at most 64 shards that had one range of slots
 * each, none of which was to move. Its ops may still be in a log. */
static bool suits_release_01(const Gabion__SlotTable *table, size_t n_shards)
{
    const uint8_t *shards = table->shard.data;
    bool has_range[UINT8_MAX + 1] = { false };
    size_t n_ranges = 0;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        if (slot == 0 || shards[slot] != shards[slot - 1]) {
            if (has_range[shards[slot]]) {
                return false;
            }
            has_range[shards[slot]] = true;
            n_ranges++;
        }
    }
    return n_ranges == n_shards && n_shards <= 64 && table->move == nullptr &&
           memcmp(shards, table->target.data, METADATA_SLOTS) == 0;
}

int apply_check_replayed_mount(struct apply *apply)
{
    Gabion__ClusterMap *map;
    int rc = get_map(apply->db, &map);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = map->slots == nullptr || suits_release_01(map->slots, map->n_shard)
             ? 0
             : -EPROTONOSUPPORT;
    gabion__cluster_map__free_unpacked(map, nullptr);
    return rc;
}

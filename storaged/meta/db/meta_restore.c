#include "storaged/meta/db/meta_restore.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/session_number.h"
#include "common/mix64.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_hold.h"
#include "storaged/meta/snapshot/rows/history_list.h"

constexpr uint64_t OBJECT_NUMBER_MAX = (UINT64_C(1) << OBJECT_SHARD_SHIFT) - 1;

/* The range of one counter. */
struct range {
    uint64_t max;
    uint64_t gap;
    uint64_t n_parts; /* the random distance is at most one part of the rest */
};

struct ranges {
    struct range sequences, sessions, objects;
};

/* The gaps exceed what a cluster uses between a backup and a restore. */
static const struct ranges long_skip = {
    .sequences = { META_SEQUENCE_MAX, UINT64_C(1) << 32, 8 },
    .sessions = { OBJECT_SESSION_MAX, UINT64_C(1) << 36, 8 },
    .objects = { OBJECT_NUMBER_MAX, UINT64_C(1) << 36, 8 },
};

static const struct ranges short_skip = {
    .sequences = { META_SEQUENCE_MAX, META_LEAP_SHORT, 2048 },
    .sessions = { OBJECT_SESSION_MAX, SESSION_SKIP_MIN, 2048 },
    .objects = { OBJECT_NUMBER_MAX, UINT64_C(1) << 36, 2048 },
};

/* The value at which a counter continues, or 0 if it has no room. It skips from
 * `previous` unless that is near the end of the range, so that one backup can
 * be restored any number of times. */
static uint64_t skip(const struct range *range,
                     uint64_t next,
                     uint64_t previous,
                     uint64_t random)
{
    if (previous > next && previous < range->max - range->max / 8) {
        next = previous;
    }
    if (next >= range->max - range->gap) {
        return 0;
    }
    next += range->gap;
    return next + random % ((range->max - next) / range->n_parts + 1);
}

uint64_t meta_skip_sessions(uint64_t highest, uint64_t random)
{
    return skip(&long_skip.sessions, highest, 0, random);
}

/* Errors: -EOVERFLOW */
static int draw_ids(const struct ranges *ranges,
                    const struct meta_counters *counters,
                    const struct meta_ids *previous,
                    uint64_t seed,
                    struct meta_ids *ret_ids)
{
    *ret_ids = (struct meta_ids){
        .sequence = skip(&ranges->sequences, counters->next_sequence,
                         previous->sequence, mix64(seed + 1)),
        .session = skip(&ranges->sessions, counters->next_session,
                        previous->session, mix64(seed + 2)),
        .object = skip(&ranges->objects, counters->next_object,
                       previous->object, mix64(seed + 3)),
    };
    return ret_ids->sequence != 0 && ret_ids->session != 0 &&
                   ret_ids->object != 0
               ? 0
               : -EOVERFLOW;
}

uint64_t meta_restore_first_session(const struct meta_restore *restore,
                                    uint64_t next_session)
{
    const struct meta_counters counters = { .next_session = next_session };
    struct meta_ids ids;
    int rc = draw_ids(&long_skip, &counters, &restore->previous, restore->seed,
                      &ids);

    return rc == 0 ? ids.session : 0;
}

/* Advance all counters but that of sessions. */
static void advance(struct meta_counters *counters, const struct meta_ids *ids)
{
    uint64_t by = ids->sequence - counters->next_sequence;

    counters->next_sequence = ids->sequence;
    counters->next_object = ids->object;
    counters->next_orphan += by;
    counters->next_txn += by;
    /* The healer has to check where the blocks are. */
    counters->layout = 0;
    counters->pass = 0;
}

/* Keep new snapshots from taking the numbers of lost ones, under which mounts
 * may have cached data. Call this after advance(), whose result is random. */
static int skip_epochs(struct meta_db *db)
{
    const uint64_t gap = UINT64_C(1) << 21;
    int rc;

    if (db->id.shard != 0 || !meta_db_has_history(db)) {
        return 0;
    }
    rc = history_list_advance(&db->history,
                              meta_db_epoch(db) + gap +
                                  db->counters.next_sequence % (64 * gap));
    return rc != 0 ? rc : meta_schema_date(db);
}

int meta_leap(struct meta_db *db, uint64_t by, uint64_t seed)
{
    static const struct meta_ids none = { 0 };
    struct meta_counters *counters = &db->counters;
    struct meta_ids ids = { .sequence = counters->next_sequence + by,
                            .session = counters->next_session + by,
                            .object = counters->next_object + by };
    int rc = by > META_SEQUENCE_MAX - counters->next_sequence ? -EOVERFLOW : 0;

    if (seed != 0 && meta_db_feature_level(db) >= FEATURE_LEVEL_INTEGRITY) {
        bool is_short = by == META_LEAP_SHORT &&
                        meta_db_feature_level(db) >= FEATURE_LEVEL_COHERENCE;
        struct meta_counters from = *counters;

        /* Outside shard 0 this counter holds whatever mounts have claimed. */
        from.next_session = db->id.shard == 0 ? from.next_session : 0;
        rc = draw_ids(is_short ? &short_skip : &long_skip, &from, &none, seed,
                      &ids);
    }
    if (rc != 0) {
        return rc;
    }
    advance(counters, &ids);
    if (db->id.shard == 0) {
        counters->next_session = ids.session;
    }
    rc = meta_feed_end(db);
    return rc != 0 ? rc : skip_epochs(db);
}

static int restart_counters(struct meta_counters *counters,
                            const struct meta_restore *restore,
                            struct meta_ids *highest)
{
    struct meta_ids ids;
    int rc =
        draw_ids(&long_skip, counters, &restore->previous, restore->seed, &ids);

    if (rc != 0) {
        return rc;
    }
    advance(counters, &ids);
    counters->next_session = ids.session;
    /* Mounts that have survived must open new sessions. */
    counters->gone_below = ids.session;
    highest->sequence = MAX(highest->sequence, ids.sequence);
    highest->session = MAX(highest->session, ids.session);
    highest->object = MAX(highest->object, ids.object);
    return 0;
}

static int put_map(struct meta_db *db, const Gabion__ClusterMap *map)
{
    sqlite3_stmt *put = meta_db_statement(db, META_MAP_PUT);
    size_t size = gabion__cluster_map__get_packed_size(map);
    uint8_t *bytes = malloc(size + 1);
    int rc;

    if (bytes == nullptr) {
        return -ENOMEM;
    }
    (void)gabion__cluster_map__pack(map, bytes);
    meta_sql_bind(put, SQL_VALUES(map->version));
    meta_sql_bind_bytes(put, 2, bytes, size);
    rc = meta_sql_run(put);
    free(bytes);
    return rc;
}

/* The table `meta` has no statement of the writer's: nothing else writes it. */
static int put_kept_until(struct meta_db *db, int64_t kept_until_ns)
{
    char *sql = sqlite3_mprintf("INSERT OR REPLACE INTO meta VALUES"
                                " ('kept_until', %lld)",
                                (long long)kept_until_ns);
    int code = sql != nullptr ? sqlite3_exec(db->writer.handle, sql, nullptr,
                                             nullptr, nullptr)
                              : SQLITE_NOMEM;

    sqlite3_free(sql);
    return meta_sql_errno(code);
}

int meta_restore_sessions(struct meta_db *db, uint64_t *next_session)
{
    int rc;

    if (db->id.shard == 0) {
        *next_session = db->counters.next_session;
        return 0;
    }
    rc = meta_db_begin(db);
    if (rc != 0) {
        return rc;
    }
    db->counters.next_session = *next_session;
    rc = meta_db_commit(db);
    if (rc != 0) {
        meta_db_rollback(db);
    }
    return rc;
}

int meta_restore(struct meta_db *db,
                 const struct meta_restore *restore,
                 struct meta_ids *highest)
{
    int rc = meta_db_begin(db);

    if (rc != 0) {
        return rc;
    }
    rc = restart_counters(&db->counters, restore, highest);
    if (rc == 0) {
        rc = skip_epochs(db);
    }
    if (rc == 0) {
        rc = meta_feed_end(db);
    }
    if (rc == 0) {
        rc = put_kept_until(db, restore->kept_until_ns);
    }
    if (rc == 0) {
        rc = meta_hold_restart(db, restore->hold_ms);
    }
    if (rc == 0 && db->id.shard == 0) {
        rc = put_map(db, restore->map);
    }
    if (rc == 0) {
        rc = meta_db_commit(db);
    }
    if (rc != 0) {
        meta_db_rollback(db);
    }
    return rc;
}

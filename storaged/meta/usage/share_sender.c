#include "storaged/meta/usage/share_sender.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/stubs.pb-c.h"

/* Rounds of one run, if each leaves a backlog. */
constexpr unsigned ROUNDS_MAX = 32;

struct round {
    const struct usage_host *host; /* borrowed */
    bool has_failed[SHARDS_MAX];   /* in this run */
    int rc;                        /* of the last such failure */

    /* From read_dirty(). */
    struct usage_position position;
    int64_t is_recovering;
    size_t n_local;                /* dirty shares that need no other shard */
    Gabion__UsageShare *shares;    /* owned: the others, up to rows_max */
    Gabion__UsageShare **pointers; /* owned: room for as many */
    size_t n;
    uint32_t slots[METADATA_SLOTS]; /* served */
    size_t n_slots;
};

static uint32_t shard_of(const struct round *round, uint64_t ino)
{
    return round->host->slot_shard[ino_slot(ino)];
}

static void add_dirty(struct round *round,
                      const struct meta_reader *reader,
                      sqlite3_stmt *row)
{
    uint64_t base = meta_sql_u64(row, 0);
    uint64_t directory = meta_sql_u64(row, 1);
    Gabion__UsageShare *share = &round->shares[round->n];

    if (!meta_reader_owns(reader, base)) {
        return;
    }
    if (meta_reader_owns(reader, directory)) {
        round->n_local++;
    } else if (!round->has_failed[shard_of(round, directory)]) {
        gabion__usage_share__init(share);
        share->slot = ino_slot(base);
        share->directory = directory;
        share->owner = sqlite3_column_int64(row, 2);
        share->bytes = sqlite3_column_int64(row, 3);
        share->files = sqlite3_column_int64(row, 4);
        share->changed = meta_sql_u64(row, 5);
        round->n++;
    }
}

static int read_dirty(struct usage_view *view, void *argument)
{
    struct round *round = argument;
    sqlite3_stmt *rows = nullptr;
    int rc = usage_sql_bind(&view->sql, USAGE_SHARE_DIRTY,
                            USAGE_VALUES(INT64_MAX), &rows);

    round->n = round->n_local = round->n_slots = 0;
    SQL_FOR_ROWS_WHILE (rows, &rc, round->n < round->host->rows_max) {
        add_dirty(round, view->reader, rows);
    }
    if (rc == 0) {
        rc = usage_sql_get(&view->sql, USAGE_RECOVERY_GET, USAGE_VALUES(0), 1,
                           &round->is_recovering);
    }
    for (unsigned i = 0; round->is_recovering != 0 && i < METADATA_SLOTS; i++) {
        if (meta_reader_owns(view->reader, ino_make(i, 0))) {
            round->slots[round->n_slots++] = i;
        }
    }
    return rc != 0 ? rc : usage_read_position(view, &round->position);
}

/* Roll up, after the first `n_delivered` of `pointers`. */
static int roll_up(struct round *round, size_t n_delivered)
{
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;

    op.action = GABION__USAGE_ACTION__USAGE_ROLL_UP;
    op.share = round->pointers;
    op.n_share = n_delivered;
    return round->host->change(round->host->context, round->host->shard, &op);
}

/* Deliver the shares for one shard. Returns their number, and leaves them in
 * `pointers` from `first` on; returns 0 after a failure. */
static size_t deliver(struct round *round, uint32_t shard, size_t first)
{
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    int rc = 0;

    op.action = GABION__USAGE_ACTION__USAGE_DELIVER;
    op.era = round->position.era;
    op.index = round->position.applied;
    op.share = round->pointers + first;
    for (size_t i = 0; i < round->n; i++) {
        if (shard_of(round, round->shares[i].directory) == shard) {
            op.share[op.n_share++] = &round->shares[i];
        }
    }
    if (op.n_share > 0) {
        rc = round->host->change(round->host->context, shard, &op);
    }
    if (rc != 0) {
        round->has_failed[shard] = true;
        round->rc = rc;
    }
    return rc == 0 ? op.n_share : 0;
}

static int run_round(struct round *round, uint64_t *n_deliveries)
{
    const struct usage_host *host = round->host;
    size_t n_delivered = 0;
    int rc = host->read(host->context, read_dirty, round);

    if (rc == 0 && round->n_local > 0) {
        rc = roll_up(round, 0);
        if (rc == 0) {
            rc = host->read(host->context, read_dirty, round);
        }
    }
    for (uint32_t shard = 0; rc == 0 && shard < host->n_shards; shard++) {
        n_delivered += deliver(round, shard, n_delivered);
    }
    *n_deliveries += n_delivered;
    return n_delivered > 0 ? roll_up(round, n_delivered) : rc;
}

/* A recovery raises the era by a random amount. An earlier one, from another
 * replica, may have gone further, and its shares would never be replaced. */
static int overtake_lost_eras(struct round *round)
{
    const struct usage_host *host = round->host;
    Gabion__UsageRequest request =
        USAGE_REQUEST(.slot = round->slots, .n_slot = round->n_slots);
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < host->n_shards; i++) {
        Gabion__UsageReply *reply;

        rc = host->query(host->context, i, &request, &reply);
        if (rc == 0) {
            op.era = MAX(op.era, reply->era);
            gabion__usage_reply__free_unpacked(reply, nullptr);
        }
    }
    if (rc != 0 || op.era <= round->position.era) {
        return rc;
    }
    op.action = GABION__USAGE_ACTION__USAGE_OVERTAKE_ERA;
    rc = host->change(host->context, host->shard, &op);
    return rc != 0 ? rc : host->read(host->context, read_dirty, round);
}

/* A resend is costly, so it begins only when all shards reply. This shard comes
 * last, so that no other one forgets what it sends again. */
static int resend(struct round *round)
{
    const struct usage_host *host = round->host;
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    int rc = overtake_lost_eras(round);

    op.action = GABION__USAGE_ACTION__USAGE_RESEND;
    op.era = round->position.era;
    op.slot = round->slots;
    op.n_slot = round->n_slots;
    for (uint32_t i = 1; rc == 0 && i <= host->n_shards; i++) {
        rc = host->change(host->context, (host->shard + i) % host->n_shards,
                          &op);
    }
    op.action = GABION__USAGE_ACTION__USAGE_END_RECOVERY;
    return rc != 0 ? rc : host->change(host->context, host->shard, &op);
}

int share_sender_run(const struct usage_host *host, uint64_t *n_deliveries)
{
    struct round round = {
        .host = host,
        .shares = malloc(host->rows_max * sizeof(Gabion__UsageShare)),
        .pointers = malloc(host->rows_max * sizeof(Gabion__UsageShare *)),
    };
    int rc = round.shares != nullptr && round.pointers != nullptr ? 0 : -ENOMEM;

    for (unsigned i = 0; rc == 0 && i < ROUNDS_MAX; i++) {
        rc = run_round(&round, n_deliveries);
        /* Under load, some shares are always dirty again. */
        if (round.n < host->rows_max && round.n_local <= host->rows_max / 32) {
            break;
        }
    }
    if (rc == 0 && round.is_recovering != 0) {
        rc = resend(&round);
    }
    free(round.pointers);
    free(round.shares);
    return rc != 0 ? rc : round.rc;
}

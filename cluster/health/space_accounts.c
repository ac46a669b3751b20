#include "cluster/health/space_accounts.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/validate/validate.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/sorted.h"

constexpr int CALL_MS = 3000;

/* What the shards have reported. */
struct survey {
    uint64_t plain[ACCOUNTS];
    uint64_t compressed[ACCOUNTS]; /* as if they were not */
    uint64_t inlined[ACCOUNTS];    /* parts of the nodes' metadata */
    struct shared {
        Gabion__ObjectUse *use; /* owned */
    } * shared;                 /* owned */
    size_t n_shared;
    size_t capacity;
    bool has_reply;
    bool is_partial;
};

/* The owner comes first, because it knows which blocks are missing. */
DEFINE_ORDER(by_object,
             struct shared,
             entry,
             entry->use->session,
             entry->use->serial,
             entry->use->is_borrowed);
DEFINE_ORDER(by_start, struct object_span, span, span->from);

/* ------------------------------------------------------------------- shards */

static uint64_t plain_of(const Gabion__ReadAccountsReply *reply, size_t index)
{
    return index < reply->n_plain ? reply->plain[index] : 0;
}

/* Errors: -ENOMEM */
static int take_page(struct survey *survey,
                     size_t n_replicas,
                     Gabion__ReadAccountsReply *reply)
{
    if (reply->n_shared > 0 &&
        ARRAY_RESERVE(&survey->shared, &survey->capacity,
                      survey->n_shared + reply->n_shared) != 0) {
        return -ENOMEM;
    }
    while (reply->n_shared > 0) {
        survey->shared[survey->n_shared++].use =
            reply->shared[--reply->n_shared];
    }
    for (size_t i = 0; i <= ACCOUNT_DELETABLE; i++) {
        survey->plain[i] += plain_of(reply, i);
        survey->compressed[i] +=
            i < reply->n_compressed ? reply->compressed[i] : 0;
    }
    survey->inlined[ACCOUNT_SNAPSHOTS] +=
        n_replicas * plain_of(reply, ACCOUNT_INLINE_SNAPSHOTS);
    survey->inlined[ACCOUNT_TRASH] +=
        n_replicas * plain_of(reply, ACCOUNT_INLINE_TRASH);
    survey->inlined[ACCOUNT_SEVERAL] +=
        n_replicas * plain_of(reply, ACCOUNT_INLINE_SEVERAL);
    survey->has_reply = true;
    return 0;
}

/* Read the shard's page after `*cursor`, and advance that. It is zero before
 * the first page, and after the last one or an error. */
static int survey_page(struct rpc_client *rpc,
                       const struct cluster_status *status,
                       uint32_t shard,
                       struct object_id *cursor,
                       struct survey *survey,
                       struct space_accounts *accounts)
{
    const struct replica_status *leader = status->shards[shard].leader;
    const struct objio_policy *usual = &status->map->policy;
    const struct object_id after = *cursor;
    Gabion__ReadAccountsReply *reply;
    int rc;

    *cursor = (struct object_id){ 0, 0 };
    if (leader == nullptr) {
        return -EHOSTUNREACH;
    }
    accounts->backup_ms = MAX(accounts->backup_ms, leader->kept_ms);
    rc = CALL_READ_ACCOUNTS(
        TO_LEADER(rpc, status->map, .shard = shard, .timeout_ms = CALL_MS,
                  .attempt_ms = CALL_MS, .first_node = leader->node),
        &reply, .after_session = after.session, .after_serial = after.serial,
        .k = usual->k, .m = usual->m);
    if (rc != 0) {
        return rc;
    }
    rc = take_page(survey, status->shards[shard].n_replicas, reply);
    if (rc == 0) {
        *cursor =
            (struct object_id){ reply->after_session, reply->after_serial };
    }
    accounts->preallocated += reply->reserved;
    accounts->has_trash |= reply->has_trash;
    gabion__read_accounts_reply__free_unpacked(reply, nullptr);
    return rc;
}

/* The shards take turns, so that one with most of the objects gets most of the
 * time. First pages may exceed the deadline. Returns the last error. */
static int survey_shards(struct rpc_client *rpc,
                         const struct cluster_status *status,
                         int64_t deadline_ms,
                         struct survey *survey,
                         struct space_accounts *accounts)
{
    struct object_id cursors[SHARDS_MAX] = {};
    size_t n_unfinished = status->n_shards;
    int last_rc = 0;

    assert(status->n_shards <= SHARDS_MAX);
    for (size_t turn = 0; n_unfinished > 0 && last_rc != -EACCES; turn++) {
        uint32_t shard = (uint32_t)(turn % status->n_shards);
        bool is_first = turn < status->n_shards;
        int rc;

        if (!is_first && cursors[shard].session == 0) {
            continue;
        }
        if (clock_mono_ms() >= deadline_ms + (is_first ? CALL_MS : 0)) {
            break;
        }
        rc = survey_page(rpc, status, shard, &cursors[shard], survey, accounts);
        last_rc = rc != 0 ? rc : last_rc;
        n_unfinished -= cursors[shard].session == 0;
    }
    survey->is_partial = n_unfinished > 0 || last_rc != 0;
    return last_rc;
}

/* Add the objects that several shards use, with the spans of all of those.
 * Errors: -ENOMEM */
static int add_shared(struct survey *survey, const struct objio_policy *usual)
{
    struct object_span *spans = nullptr;
    size_t capacity = 0;
    size_t i = 0;
    int rc = 0;

    SORT(survey->shared, survey->n_shared, by_object);
    while (rc == 0 && i < survey->n_shared) {
        const Gabion__ObjectUse *first = survey->shared[i].use;
        size_t n = 0;

        for (; rc == 0 && i < survey->n_shared &&
               survey->shared[i].use->session == first->session &&
               survey->shared[i].use->serial == first->serial;
             i++) {
            const Gabion__ObjectUse *use = survey->shared[i].use;

            rc = ARRAY_RESERVE(&spans, &capacity, n + use->n_span / 3 + 1);
            for (size_t j = 0; rc == 0 && j + 2 < use->n_span; j += 3) {
                spans[n++] =
                    (struct object_span){ use->span[j], use->span[j + 1],
                                          use->span[j + 2] };
            }
        }
        SORT(spans, n, by_start);
        object_accounts_add(first, spans, n, usual,
                            first->is_compressed ? survey->compressed
                                                 : survey->plain);
    }
    free(spans);
    return rc;
}

/* ---------------------------------------------------------------- balancing */

static uint64_t sum_on_disk(const uint64_t sizes[ACCOUNTS])
{
    uint64_t sum = 0;

    for (size_t i = 0; i < ACCOUNTS_ON_DISK; i++) {
        sum += sizes[i];
    }
    return sum;
}

/* Add `sizes`, scaled to the sum `wanted`. */
static void add_scaled(struct space_accounts *accounts,
                       const uint64_t sizes[ACCOUNTS],
                       uint64_t wanted)
{
    uint64_t sum = sum_on_disk(sizes);

    for (size_t i = 0; sum > 0 && i < ACCOUNTS; i++) {
        accounts->sizes[i] +=
            (uint64_t)((double)wanted / (double)sum * (double)sizes[i]);
    }
}

/* Add what the nodes have besides their blocks, and return the bytes of those.
 * A node that is down counts with the average metadata and dead bytes, and with
 * as many blocks as the `expected` ones need, up to the average. */
static uint64_t add_nodes(const struct cluster_status *status,
                          uint64_t expected,
                          struct space_accounts *accounts)
{
    uint64_t metadata = 0;
    uint64_t dead = 0;
    uint64_t blocks = 0;
    size_t n_up = 0;
    size_t n_down = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const Gabion__NodeStatsReply *reply = status->nodes[i].reply;

        if (reply != nullptr) {
            metadata += reply->metadata_bytes;
            blocks += reply->block_bytes;
            dead += reply->dead_bytes;
            n_up++;
        } else {
            n_down += !status->map->nodes[i].is_dead;
        }
    }
    n_up = MAX(n_up, 1);
    accounts->is_estimate |= n_down > 0 || status->repair.n_absent > 0;
    accounts->sizes[ACCOUNT_METADATA] += metadata + metadata / n_up * n_down;
    accounts->sizes[ACCOUNT_DEAD] += dead + dead / n_up * n_down;
    return MAX(blocks, MIN(expected, blocks + blocks / n_up * n_down));
}

static void move_inlined(const struct survey *survey,
                         struct space_accounts *accounts)
{
    for (size_t i = 0; i < ACCOUNTS_ON_DISK; i++) {
        uint64_t size =
            MIN(survey->inlined[i], accounts->sizes[ACCOUNT_METADATA]);

        accounts->sizes[ACCOUNT_METADATA] -= size;
        accounts->sizes[i] += size;
    }
}

/* Only the nodes know how much compression has saved, and which blocks they
 * have lost. Blocks that no object explains are dead, or not committed yet.
 * The nodes have reported first, so they lack the dead bytes of later
 * overwrites. */
static void balance(const struct cluster_status *status,
                    struct survey *survey,
                    struct space_accounts *accounts)
{
    uint64_t plain = sum_on_disk(survey->plain);
    uint64_t compressed = sum_on_disk(survey->compressed);
    uint64_t blocks = add_nodes(
        status, survey->is_partial ? UINT64_MAX : plain + compressed, accounts);

    if (survey->is_partial && plain + compressed > 0) {
        plain = (uint64_t)((double)plain / (double)(plain + compressed) *
                           (double)blocks);
        compressed = compressed > 0 ? blocks : 0;
    }
    if (!survey->is_partial && plain > blocks) {
        survey->plain[ACCOUNT_DEAD] -=
            MIN(survey->plain[ACCOUNT_DEAD], plain - blocks);
    }
    plain = MIN(plain, blocks);
    compressed = MIN(compressed, blocks - plain);
    add_scaled(accounts, survey->plain, plain);
    add_scaled(accounts, survey->compressed, compressed);
    accounts->sizes[ACCOUNT_DEAD] += blocks - plain - compressed;
    move_inlined(survey, accounts);
    accounts->total = sum_on_disk(accounts->sizes);
    accounts->is_estimate |= survey->is_partial;
}

int space_accounts_query(struct rpc_client *rpc,
                         const struct cluster_status *status,
                         int64_t timeout_ms,
                         struct space_accounts *ret_accounts)
{
    struct survey survey = { .n_shared = 0 };
    int shard_rc;
    int rc;

    *ret_accounts = (struct space_accounts){ .total = 0 };
    if (status->map->feature_level < FEATURE_LEVEL_DORMANCY) {
        return -EOPNOTSUPP;
    }
    shard_rc = survey_shards(rpc, status, clock_mono_ms() + timeout_ms, &survey,
                             ret_accounts);
    rc = add_shared(&survey, &status->map->policy);
    for (size_t i = 0; i < survey.n_shared; i++) {
        protobuf_c_message_free_unpacked(&survey.shared[i].use->base, nullptr);
    }
    free(survey.shared);
    if (rc == 0 && !survey.has_reply && shard_rc != -EHOSTUNREACH) {
        rc = shard_rc;
    }
    /* No object can stand in for the rest, so live data does. */
    if (survey.is_partial &&
        sum_on_disk(survey.plain) + sum_on_disk(survey.compressed) == 0) {
        survey.plain[ACCOUNT_DATA] = status->map->policy.k;
        survey.plain[ACCOUNT_PARITY] = status->map->policy.m;
        survey.plain[ACCOUNT_DELETABLE] = sum_on_disk(survey.plain);
    }
    if (rc == 0) {
        balance(status, &survey, ret_accounts);
    }
    return rc;
}

#include "ctl/fsck/fsck.h"

#include <errno.h>
#include <inttypes.h>
#include <time.h>

#include "cli/admin/newest_map.h"
#include "cli/output/json.h"
#include "cluster/calls/routes.h"
#include "common/err.h"
#include "ctl/fsck/compare_shards.h"
#include "ctl/fsck/fsck_data.h"
#include "ctl/fsck/usage_audit.h"

constexpr int POLL_NS = 100000000;

/* The most cross-shard errors that are described, as for each shard. */
constexpr unsigned DESCRIBED_MAX = 100;

struct run {
    struct rpc_client *rpc;  /* borrowed */
    struct cluster_map *map; /* counted; is replaced when slots move */
    int64_t moves_deadline_ms;
};

/* Whether to repeat a check that has ended with `rc`. */
static bool outlasts_move(struct run *run, int rc)
{
    return rc == -EBUSY &&
           newest_map_await_moves(run->rpc, &run->map, &run->moves_deadline_ms);
}

/* Begin a check and wait for its end. If the node restarts meanwhile, the check
 * is started again. */
static int check_shard(struct node_call *call,
                       uint32_t shard,
                       Gabion__CheckShardReply **ret_reply)
{
    const struct timespec pause = { .tv_nsec = POLL_NS };
    uint64_t check = 0;

    for (;;) {
        int rc = CALL_CHECK_SHARD(to_node(call), ret_reply, .shard = shard,
                                  .check = check);

        if (rc == -ESTALE && check != 0) {
            check = 0;
        } else if (rc != 0 || (*ret_reply)->done) {
            return rc;
        } else {
            check = (*ret_reply)->check;
        }
        gabion__check_shard_reply__free_unpacked(*ret_reply, nullptr);
        (void)nanosleep(&pause, nullptr);
    }
}

/* ----------------------------------------------------------------- printing */

/* The result of one check. */
struct outcome {
    const char *failure; /* why it was not checked, or NULL */
    uint64_t n_findings; /* of which `n_texts` are described */
    char *const *texts;
    size_t n_texts;
};

static void print_sanitized(const char *text, FILE *file)
{
    for (const char *c = text; *c != '\0'; c++) {
        (void)fputc((unsigned char)*c < ' ' || (unsigned char)*c > '~' ? '?'
                                                                       : *c,
                    file);
    }
}

/* Finish the line that names the check, then print one line per error. */
static void print_outcome(const struct outcome *outcome, FILE *file)
{
    if (outcome->failure != nullptr) {
        (void)fputs("not checked, ", file);
        print_sanitized(outcome->failure, file);
        (void)fputc('\n', file);
        return;
    }
    if (outcome->n_findings == 0) {
        (void)fputs("clean\n", file);
        return;
    }
    (void)fprintf(file, "%" PRIu64 " error%s\n", outcome->n_findings,
                  outcome->n_findings > 1 ? "s" : "");
    for (size_t i = 0; i < outcome->n_texts; i++) {
        (void)fputs("  ", file);
        print_sanitized(outcome->texts[i], file);
        (void)fputc('\n', file);
    }
    if (outcome->n_findings > outcome->n_texts) {
        (void)fputs("  ...\n", file);
    }
}

static void put_outcome(const struct outcome *outcome, json_t **object)
{
    json_t *findings;

    json_put(object, "checked", json_boolean(outcome->failure == nullptr));
    if (outcome->failure != nullptr) {
        json_put(object, "error", json_text(outcome->failure));
        return;
    }
    findings = json_array();
    for (size_t i = 0; i < outcome->n_texts; i++) {
        json_append(&findings, json_text(outcome->texts[i]));
    }
    json_put(object, "n_findings", json_uint(outcome->n_findings));
    json_put(object, "findings", findings);
}

static enum fsck_result result_of(const struct outcome *outcome)
{
    if (outcome->failure != nullptr) {
        return FSCK_INCOMPLETE;
    }
    return outcome->n_findings > 0 ? FSCK_ERRORS : FSCK_CLEAN;
}

/* -------------------------------------------------------------- each shard */

/* Have a replica check its database: the preferred leader's, or the next one
 * that is reachable and has its database open. `*ret_call` is the last call. */
static int check_any(struct rpc_client *rpc,
                     const struct cluster_map *map,
                     const struct cluster_shard *shard,
                     struct node_call *ret_call,
                     Gabion__CheckShardReply **ret_reply)
{
    int rc = -EHOSTUNREACH;

    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct cluster_node *node =
            cluster_map_node(map, shard->replicas[i]);

        *ret_call =
            NODE_CALL(rpc, map->id, node->id, node->address, ROUTE_COMMAND_MS);
        rc = check_shard(ret_call, shard->id, ret_reply);
        if (ret_call->has_replied && rc != -EREMCHG && rc != -EAGAIN) {
            break;
        }
    }
    return rc;
}

/* Print the result to `text` or, if that is NULL, append it to `*shards`. */
static enum fsck_result fsck_shard(struct run *run,
                                   uint32_t shard,
                                   FILE *text,
                                   json_t **shards)
{
    struct outcome outcome = { .failure = nullptr };
    Gabion__CheckShardReply *reply = nullptr;
    struct node_call call = { 0 };
    int rc;

    do {
        rc = check_any(run->rpc, run->map, &run->map->shards[shard], &call,
                       &reply);
    } while (outlasts_move(run, rc));
    if (rc == -EBUSY) {
        outcome.failure = "slots are moving to or from it; check again later";
    } else if (rc != 0) {
        outcome.failure = call.why.text;
    } else {
        outcome.n_findings = reply->n_findings;
        outcome.texts = reply->finding;
        outcome.n_texts = reply->n_finding;
    }
    if (text != nullptr) {
        (void)fprintf(text, "shard %" PRIu32 " on node %" PRIu32 ": ", shard,
                      call.node);
        print_outcome(&outcome, text);
    } else {
        json_t *object = json_pack("{s:o, s:o}", "shard", json_uint(shard),
                                   "node", json_uint(call.node));

        put_outcome(&outcome, &object);
        json_append(shards, object);
    }
    gabion__check_shard_reply__free_unpacked(reply, nullptr);
    return result_of(&outcome);
}

/* ----------------------------------------------------------- between shards */

/* Descriptions of the first errors. */
struct words {
    struct errmsg texts[DESCRIBED_MAX];
    char *pointers[DESCRIBED_MAX]; /* to them */
};

static void describe_findings(const struct crossings *crossings,
                              struct words *words,
                              struct outcome *outcome)
{
    outcome->n_findings = crossings_n_findings(crossings);
    outcome->texts = words->pointers;
    while (outcome->n_texts < outcome->n_findings &&
           outcome->n_texts < DESCRIBED_MAX) {
        size_t place = outcome->n_texts++;

        crossings_describe(crossings, place, &words->texts[place]);
        words->pointers[place] = words->texts[place].text;
    }
}

/* Lists that were taken while slots moved do not fit together.
 * Errors: -EBUSY; -ENOMEM */
static int check_slots(struct rpc_client *rpc,
                       struct cluster_map *map,
                       struct errmsg *msg)
{
    struct cluster_map *newest = cluster_map_ref(map);
    int rc = newest_map(rpc, &newest);

    if (rc == 0 &&
        (newest->slots_version != map->slots_version || newest->n_moves > 0)) {
        errmsg_set(msg,
                   "slots are moving: run fsck again after gabion shards wait");
        rc = -EBUSY;
    }
    cluster_map_unref(newest);
    return rc;
}

/* Print the result to `text` or, if that is NULL, add it to `*json`. */
static enum fsck_result fsck_between(struct run *run, FILE *text, json_t **json)
{
    struct crossings *crossings = nullptr;
    struct outcome outcome = { .failure = nullptr };
    struct errmsg msg = { "" };
    struct words words;
    bool has_wrong_sums;
    int rc;

    do {
        int slots_rc;

        crossings_free(crossings);
        crossings = nullptr;
        rc = compare_shards(run->rpc, run->map, &crossings, &msg);
        has_wrong_sums =
            rc == 0 && usage_audit_finds_mismatch(run->rpc, run->map);
        slots_rc = check_slots(run->rpc, run->map, &msg);
        rc = slots_rc != 0 ? slots_rc : rc;
    } while (outlasts_move(run, rc));
    if (rc != 0) {
        outcome.failure = msg.text;
    } else {
        describe_findings(crossings, &words, &outcome);
        outcome.n_findings += has_wrong_sums;
        if (has_wrong_sums && outcome.n_texts < DESCRIBED_MAX) {
            errmsg_set(&msg, "the shards disagree about usage sums");
            words.pointers[outcome.n_texts++] = msg.text;
        }
    }
    if (text != nullptr) {
        (void)fputs("between shards: ", text);
        print_outcome(&outcome, text);
    } else {
        json_t *object = json_object();

        put_outcome(&outcome, &object);
        json_put(json, "between_shards", object);
    }
    crossings_free(crossings);
    return result_of(&outcome);
}

/* --------------------------------------------------------------------- all */

static enum fsck_result worse(enum fsck_result a, enum fsck_result b)
{
    return a > b ? a : b;
}

enum fsck_result fsck_run(struct rpc_client *rpc,
                          struct cluster_map *map,
                          const struct fsck_options *options,
                          FILE *progress,
                          FILE *file)
{
    struct run run = { .rpc = rpc, .map = cluster_map_ref(map) };
    FILE *text = options->json ? nullptr : file;
    enum fsck_result worst = FSCK_CLEAN;
    json_t *json = json_object();
    json_t *shards = json_array();

    for (uint32_t i = 0; i < run.map->n_shards; i++) {
        worst = worse(worst, fsck_shard(&run, i, text, &shards));
    }
    json_put(&json, "shards", shards);
    worst = worse(worst, fsck_between(&run, text, &json));
    if (!options->metadata) {
        (void)fflush(file);
        worst = worse(worst,
                      fsck_data(rpc, run.map, options, progress, file, &json));
    }
    if (options->json) {
        json_print(json, file);
    } else {
        json_decref(json);
    }
    cluster_map_unref(run.map);
    return worst;
}

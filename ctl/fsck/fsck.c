#include "ctl/fsck/fsck.h"

#include <errno.h>
#include <inttypes.h>
#include <time.h>

#include "common/err.h"
#include "ctl/fsck/compare_shards.h"
#include "ctl/fsck/fsck_data.h"
#include "ctl/util/json.h"
#include "ctl/util/shard_ask.h"
#include "proto/metadata.pb-c.h"

#define POLL_NS 100000000

/* Findings between shards that are told in words; a shard does the same. */
#define FINDINGS_TOLD 100u

/* Ask about a check (CheckShardRequest.check). On success the reply, which may
 * tell of an error, is the caller's. */
static int ask(struct rpc_client *rpc,
               const struct cluster_map *map,
               const struct cluster_shard *shard,
               const struct cluster_node *node,
               uint64_t check,
               Gabion__CheckShardReply **ret_reply)
{
    Gabion__CheckShardRequest request = GABION__CHECK_SHARD_REQUEST__INIT;
    ProtobufCMessage *reply = NULL;
    int rc;

    request.cluster = map->id;
    request.shard = shard->id;
    request.check = check;
    rc = node_ask(rpc, node,
                  &(struct shard_question){
                      .method = "/gabion.Meta/CheckShard",
                      .request = &request.base,
                      .reply_type = &gabion__check_shard_reply__descriptor },
                  &reply);
    *ret_reply = (Gabion__CheckShardReply *)reply;
    return rc;
}

/* Begin a check and wait for its end. A node that is restarted meanwhile knows
 * nothing of it: then it is begun anew. */
static int check_shard(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       const struct cluster_shard *shard,
                       const struct cluster_node *node,
                       Gabion__CheckShardReply **ret_reply)
{
    const struct timespec pause = { .tv_nsec = POLL_NS };
    uint64_t check = 0;

    for (;;) {
        Gabion__CheckShardReply *reply;
        int rc = ask(rpc, map, shard, node, check, &reply);

        if (rc != 0) {
            return rc;
        }
        if (reply->error == ESTALE && check != 0) {
            check = 0;
        } else if (reply->error != 0 || reply->done) {
            *ret_reply = reply;
            return 0;
        } else {
            check = reply->check;
        }
        gabion__check_shard_reply__free_unpacked(reply, NULL);
        (void)nanosleep(&pause, NULL);
    }
}

/* ----------------------------------------------------------------- printing */

/* What came of looking at something. */
struct outcome {
    const char *trouble; /* why it was not checked, or NULL */
    uint64_t n_findings; /* of which `n_texts` are told */
    char *const *texts;
    size_t n_texts;
};

static void print_foreign(const char *text, FILE *file)
{
    for (const char *c = text; *c != '\0'; c++) {
        (void)fputc((unsigned char)*c < ' ' || (unsigned char)*c > '~' ? '?'
                                                                       : *c,
                    file);
    }
}

/* The rest of a line that says what was looked at, and one per finding. */
static void print_outcome(const struct outcome *outcome, FILE *file)
{
    if (outcome->trouble != NULL) {
        (void)fputs("not checked, ", file);
        print_foreign(outcome->trouble, file);
        (void)fputc('\n', file);
        return;
    }
    if (outcome->n_findings == 0) {
        (void)fputs("sound\n", file);
        return;
    }
    (void)fprintf(file, "%" PRIu64 " findings\n", outcome->n_findings);
    for (size_t i = 0; i < outcome->n_texts; i++) {
        (void)fputs("  ", file);
        print_foreign(outcome->texts[i], file);
        (void)fputc('\n', file);
    }
    if (outcome->n_findings > outcome->n_texts) {
        (void)fputs("  ...\n", file);
    }
}

/* The members of a JSON object. */
static void print_outcome_json(const struct outcome *outcome, FILE *file)
{
    if (outcome->trouble != NULL) {
        (void)fputs("\"checked\":false,\"error\":", file);
        json_print_string(outcome->trouble, file);
        return;
    }
    (void)fprintf(file,
                  "\"checked\":true,\"n_findings\":%" PRIu64 ",\"findings\":[",
                  outcome->n_findings);
    for (size_t i = 0; i < outcome->n_texts; i++) {
        (void)fputs(i > 0 ? "," : "", file);
        json_print_string(outcome->texts[i], file);
    }
    (void)fputc(']', file);
}

static enum fsck_result result_of(const struct outcome *outcome)
{
    if (outcome->trouble != NULL) {
        return FSCK_INCOMPLETE;
    }
    return outcome->n_findings > 0 ? FSCK_FINDINGS : FSCK_SOUND;
}

/* -------------------------------------------------------------- each shard */

/* Have a replica check its database: the preferred leader's, or the next one
 * that can be asked. `*ret_node`: which one that was. */
static int check_any(struct rpc_client *rpc,
                     const struct cluster_map *map,
                     const struct cluster_shard *shard,
                     uint32_t *ret_node,
                     Gabion__CheckShardReply **ret_reply)
{
    int rc = -EHOSTUNREACH;

    for (size_t i = 0; i < shard->n_replicas; i++) {
        Gabion__CheckShardReply *reply;

        *ret_node = shard->replicas[i];
        rc = check_shard(rpc, map, shard, cluster_map_node(map, *ret_node),
                         &reply);
        if (rc == 0 &&
            (reply->error != EREMCHG || i + 1 == shard->n_replicas)) {
            *ret_reply = reply;
            return 0;
        }
        if (rc == 0) {
            gabion__check_shard_reply__free_unpacked(reply, NULL);
        }
    }
    return rc;
}

static void print_shard(const struct outcome *outcome,
                        uint32_t shard,
                        uint32_t node,
                        bool json,
                        FILE *file)
{
    if (json) {
        (void)fprintf(file, "{\"shard\":%" PRIu32 ",\"node\":%" PRIu32 ",",
                      shard, node);
        print_outcome_json(outcome, file);
        (void)fputc('}', file);
    } else {
        (void)fprintf(file, "shard %" PRIu32 " on node %" PRIu32 ": ", shard,
                      node);
        print_outcome(outcome, file);
    }
}

static enum fsck_result fsck_shard(struct rpc_client *rpc,
                                   const struct cluster_map *map,
                                   const struct cluster_shard *shard,
                                   bool json,
                                   FILE *file)
{
    struct outcome outcome = { .trouble = NULL };
    Gabion__CheckShardReply *reply = NULL;
    uint32_t node = 0;
    int rc = check_any(rpc, map, shard, &node, &reply);

    if (rc != 0) {
        outcome.trouble = err_text(rc);
    } else if (reply->error != 0) {
        outcome.trouble =
            *reply->detail != '\0' ? reply->detail : err_text(reply->error);
    } else {
        outcome.n_findings = reply->n_findings;
        outcome.texts = reply->finding;
        outcome.n_texts = reply->n_finding;
    }
    print_shard(&outcome, shard->id, node, json, file);
    if (reply != NULL) {
        gabion__check_shard_reply__free_unpacked(reply, NULL);
    }
    return result_of(&outcome);
}

/* ----------------------------------------------------------- between shards */

/* The first findings in words. */
struct words {
    struct errmsg texts[FINDINGS_TOLD];
    char *pointers[FINDINGS_TOLD]; /* to them */
};

static void put_in_words(const struct crossings *crossings,
                         struct words *words,
                         struct outcome *outcome)
{
    outcome->n_findings = crossings_n_findings(crossings);
    outcome->texts = words->pointers;
    while (outcome->n_texts < outcome->n_findings &&
           outcome->n_texts < FINDINGS_TOLD) {
        size_t place = outcome->n_texts++;

        crossings_tell(crossings, place, &words->texts[place]);
        words->pointers[place] = words->texts[place].text;
    }
}

static enum fsck_result fsck_between(struct rpc_client *rpc,
                                     const struct cluster_map *map,
                                     bool json,
                                     FILE *file)
{
    struct crossings *crossings = NULL;
    struct outcome outcome = { .trouble = NULL };
    struct errmsg msg = { "" };
    struct words words;

    if (compare_shards(rpc, map, &crossings, &msg) != 0) {
        outcome.trouble = msg.text;
    } else {
        put_in_words(crossings, &words, &outcome);
    }
    (void)fputs(json ? "\"between_shards\":{" : "between shards: ", file);
    (json ? print_outcome_json : print_outcome)(&outcome, file);
    (void)fputs(json ? "}" : "", file);
    crossings_free(crossings);
    return result_of(&outcome);
}

/* --------------------------------------------------------------------- all */

static enum fsck_result worse(enum fsck_result a, enum fsck_result b)
{
    return a > b ? a : b;
}

/* With JSON, the members of an object. */
static enum fsck_result check_metadata(struct rpc_client *rpc,
                                       const struct cluster_map *map,
                                       bool json,
                                       FILE *file)
{
    enum fsck_result worst = FSCK_SOUND;

    (void)fputs(json ? "\"shards\":[" : "", file);
    for (size_t i = 0; i < map->n_shards; i++) {
        (void)fputs(json && i > 0 ? "," : "", file);
        worst = worse(worst, fsck_shard(rpc, map, &map->shards[i], json, file));
    }
    (void)fputs(json ? "]," : "", file);
    return worse(worst, fsck_between(rpc, map, json, file));
}

enum fsck_result fsck_metadata(struct rpc_client *rpc,
                               const struct cluster_map *map,
                               bool json,
                               FILE *file)
{
    enum fsck_result result;

    (void)fputs(json ? "{" : "", file);
    result = check_metadata(rpc, map, json, file);
    (void)fputs(json ? "}\n" : "", file);
    return result;
}

enum fsck_result fsck_run(struct rpc_client *rpc,
                          struct cluster_map *map,
                          const struct fsck_options *options,
                          FILE *progress,
                          FILE *file)
{
    enum fsck_result result;

    if (options->metadata) {
        return fsck_metadata(rpc, map, options->json, file);
    }
    (void)fputs(options->json ? "{" : "", file);
    result = check_metadata(rpc, map, options->json, file);
    (void)fputs(options->json ? ",\"data\":" : "", file);
    (void)fflush(file);
    result = worse(result, fsck_data(rpc, map, options, progress, file));
    (void)fputs(options->json ? "}\n" : "", file);
    return result;
}

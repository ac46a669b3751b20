#include "storaged/meta/jobs/loans.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "storaged/membership/verdict_quorum.h"
#include "storaged/meta/query/meta_read_repair.h"
#include "storaged/meta/shard/shard_job.h"

constexpr unsigned BATCH = CLASSIFY_OBJECTS_MAX;

/* The pause between passes doubles within these bounds while they end nothing.
 * It is also at least this multiple of the last pass's duration. */
constexpr int PAUSE_MIN_MS = 2000;
constexpr int PAUSE_MAX_MS = 30000;
constexpr int PAUSE_FACTOR = 10;

struct pass {
    struct shard *shard;              /* borrowed */
    const struct object_query *query; /* borrowed */
    size_t n_listed;                  /* in all batches */
    size_t n_ended;
    size_t n_young; /* listed, but left to the next pass */
    uint64_t mark;  /* as in the schedule */

    /* The current batch. */
    struct meta_loan loans[BATCH];
    struct queried_object objects[BATCH];
    struct verdict_claim claims[BATCH];
    uint8_t ids[BATCH][OBJECT_ID_SIZE];
    Gabion__Loan ended[BATCH];
    Gabion__Loan *pointers[BATCH];
};

/* End the loans of the confirmed claims, of which there are up to `n`. */
static int end_confirmed(struct pass *pass, uint32_t borrower, size_t n)
{
    Gabion__EndLoans body = GABION__END_LOANS__INIT;

    body.loan = pass->pointers;
    for (size_t i = 0; i < n; i++) {
        Gabion__Loan *loan = &pass->ended[i];

        if (pass->claims[i].is_confirmed) {
            gabion__loan__init(loan);
            object_id_encode(&pass->claims[i].id, pass->ids[i]);
            loan->id = (ProtobufCBinaryData){ OBJECT_ID_SIZE, pass->ids[i] };
            loan->borrower = borrower;
            loan->number = pass->claims[i].loan;
            body.loan[body.n_loan++] = loan;
        }
    }
    pass->n_ended += body.n_loan;
    return body.n_loan == 0
               ? 0
               : shard_run_op(pass->shard, GABION__OP__BODY_END_LOANS, &body);
}

/* End those of the `n` queried loans that `borrower` has refused. */
static int end_refused(struct pass *pass, uint32_t borrower, size_t n)
{
    const struct object_query *query = pass->query;
    const struct replica_set set = { query->rpc, query->map, borrower,
                                     query->should_abort, query->context };
    size_t n_claims = 0;
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        const struct queried_object *object = &pass->objects[i];

        if (object->borrower == borrower && object->verdict == OBJECT_REFUSED) {
            pass->claims[n_claims++] =
                (struct verdict_claim){ .id = object->id,
                                        .loan = object->loan,
                                        .verdict = OBJECT_REFUSED };
        }
    }
    if (n_claims > 0) {
        rc = verdict_quorum_confirm(&set, pass->claims, n_claims);
    }
    return rc != 0 ? rc : end_confirmed(pass, borrower, n_claims);
}

static int query_batch(struct pass *pass, uint64_t last_mark, size_t n_loans)
{
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < n_loans; i++) {
        if (pass->loans[i].number > last_mark &&
            object_id_session(&pass->loans[i].object) == OBJECT_SESSION_SHARD) {
            pass->n_young++;
            continue;
        }
        pass->objects[n++] =
            (struct queried_object){ .id = pass->loans[i].object,
                                     .is_old = true,
                                     .borrower = pass->loans[i].borrower,
                                     .loan = pass->loans[i].number };
    }
    rc = n > 0 ? object_query_run(pass->query, pass->objects, n) : 0;
    /* A borrower that the map lacks may have been added since: its loans stay.
     */
    for (uint32_t borrower = 0;
         rc == 0 && borrower < pass->query->map->n_shards; borrower++) {
        rc = end_refused(pass, borrower, n);
    }
    return rc;
}

static int run_pass(struct pass *pass)
{
    struct meta_loan after = { .number = 0 };
    struct shard_job_round round;
    uint64_t last_mark = pass->mark;
    size_t n = 0;
    int rc = shard_job_round_begin(&round, pass->shard);

    pass->mark = rc == 0 ? round.next_mark : last_mark;
    while (rc == 0 && !round.is_over) {
        after.object = round.after;
        rc = SHARD_QUERY(pass->shard, meta_read_costly_loans, &after, BATCH,
                         pass->loans, &n);
        if (rc == 0 && n > 0) {
            after = pass->loans[n - 1];
            pass->n_listed += n;
            rc = query_batch(pass, last_mark, n);
        }
        if (rc == 0) {
            rc = shard_job_round_advance(&round,
                                         n == BATCH ? &after.object : nullptr);
        }
    }
    return rc;
}

static void run_and_schedule(struct loans_schedule *schedule,
                             struct shard *shard,
                             const struct object_query *query)
{
    static struct log_limit limit;
    struct pass *pass = malloc(sizeof *pass);
    int64_t begin_ms = clock_mono_ms();
    bool is_futile = false;
    int64_t end_ms;
    int rc = -ENOMEM;

    if (pass != nullptr) {
        pass->shard = shard;
        pass->query = query;
        pass->n_listed = pass->n_ended = pass->n_young = 0;
        pass->mark = schedule->mark;
        rc = run_pass(pass);
        schedule->mark = pass->mark;
        is_futile = pass->n_listed > 0 && pass->n_ended + pass->n_young == 0;
        schedule->is_wanted = rc != 0 || pass->n_listed > pass->n_ended;
        free(pass);
    }
    shard_job_report(shard, &limit,
                     "cannot check the objects lent to other shards", rc);
    schedule->pause_ms = backoff_next(is_futile ? schedule->pause_ms : 0,
                                      PAUSE_MIN_MS, PAUSE_MAX_MS);
    end_ms = clock_mono_ms();
    schedule->due_ms =
        end_ms + MAX(schedule->pause_ms, PAUSE_FACTOR * (end_ms - begin_ms));
}

int64_t loans_collect(struct loans_schedule *schedule,
                      struct shard *shard,
                      const struct object_query *query)
{
    schedule->is_wanted = true;
    if (clock_mono_ms() >= schedule->due_ms) {
        run_and_schedule(schedule, shard, query);
    }
    return schedule->is_wanted ? MAX(schedule->due_ms - clock_mono_ms(), 0)
                               : -1;
}

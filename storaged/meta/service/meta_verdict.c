#include "storaged/meta/service/meta_verdict.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "proto/validate.h"
#include "storaged/meta/query/meta_read_hold.h"
#include "storaged/meta/query/meta_read_verdict.h"
#include "storaged/meta/shard/meta_reply.h"

/* A request in progress. A first read determines which ops must be submitted,
 * if any. Then a linearizable read produces the verdicts. */
struct judging {
    struct shard *shard;     /* borrowed */
    struct rpc_request *rpc; /* owned */
    struct shard_request submission;
    struct shard_read read;
    size_t n;
    struct object_id ids[CLASSIFY_OBJECTS_MAX];
    uint32_t verdicts[CLASSIFY_OBJECTS_MAX];
    uint64_t layout;
    int64_t kept_until_ns;    /* meta_read_kept_until() */
    struct meta_holds holds;  /* read only after a restore */
    struct agreed_time *time; /* borrowed */

    /* The ops to submit. */
    Gabion__Op refuse;
    Gabion__RefuseObjects refuse_body;
    ProtobufCBinaryData
        refused[CLASSIFY_OBJECTS_MAX]; /* point into the request */
    Gabion__Loan loans[CLASSIFY_OBJECTS_MAX];
    Gabion__Loan *refused_loans[CLASSIFY_OBJECTS_MAX];
    Gabion__Op mark;
    Gabion__MarkObjects mark_body;
    Gabion__MarkedObject marked[CLASSIFY_OBJECTS_MAX];
    Gabion__MarkedObject *marks[CLASSIFY_OBJECTS_MAX];
    Gabion__Op *ops[2];
};

static const Gabion__JudgeObjectsRequest *request_of(
    const struct judging *judging)
{
    return (const Gabion__JudgeObjectsRequest *)rpc_request_message(
        judging->rpc);
}

static void end(struct judging *judging, int rc, const char *detail)
{
    static struct log_limit limit;
    const ProtobufCMessageDescriptor *type =
        &gabion__judge_objects_reply__descriptor;
    uint64_t dropped;

    if (rc == -EREMCHG || rc == -ECANCELED) {
        meta_reply_not_leader(judging->rpc, type,
                              shard_leader_node(judging->shard));
    } else {
        if (rc != -EINVAL && log_limit_allow(&limit, 60000, &dropped)) {
            log_error("cannot look up the status of objects error=\"%s\"",
                      err_text(rc));
        }
        meta_reply_error(judging->rpc, type, -rc, detail);
    }
    free(judging);
}

/* Replace the verdicts on objects that other shards have lent to this one. */
static int look_at_loans(struct judging *judging, struct meta_reader *reader)
{
    const Gabion__JudgeObjectsRequest *request = request_of(judging);
    int rc = 0;

    for (size_t i = 0; i < judging->n && rc == 0; i++) {
        if (request->object[i]->loan != 0) {
            rc = meta_read_loan_verdict(reader, &judging->ids[i],
                                        request->object[i]->loan,
                                        &judging->verdicts[i]);
        }
    }
    return rc;
}

static int look(struct judging *judging)
{
    struct meta_reader *reader;
    int rc = shard_reader_take(judging->shard, &reader);

    if (rc == 0) {
        rc = meta_read_verdicts(reader, judging->ids, judging->n,
                                judging->verdicts, &judging->layout);
        if (rc == 0) {
            rc = look_at_loans(judging, reader);
        }
        if (rc == 0) {
            rc = meta_read_kept_until(reader, &judging->kept_until_ns);
        }
        if (rc == 0 && judging->kept_until_ns != 0) {
            rc = meta_read_holds(reader, &judging->holds);
        }
        shard_reader_release(judging->shard, reader);
    }
    return rc;
}

static void send_verdicts(struct judging *judging)
{
    Gabion__JudgeObjectsReply reply;

    gabion__judge_objects_reply__init(&reply);
    reply.n_verdict = judging->n;
    reply.verdict = judging->verdicts;
    reply.layout = judging->layout;
    rpc_reply(judging->rpc, &reply.base, NULL, 0, 0);
    free(judging);
}

/* shard_read.ready */
static void answer(struct shard_read *read, int rc)
{
    struct judging *judging = CONTAINER_OF(read, struct judging, read);

    if (rc == 0) {
        rc = look(judging);
    }
    if (rc != 0) {
        end(judging, rc, NULL);
        return;
    }
    send_verdicts(judging);
}

/* shard_request.done */
static void submitted(struct shard_request *submission)
{
    struct judging *judging =
        CONTAINER_OF(submission, struct judging, submission);

    if (submission->rc != 0) {
        end(judging, submission->rc, NULL);
        return;
    }
    shard_read(judging->shard, &judging->read);
}

static void add_refusal(struct judging *judging,
                        const Gabion__HeldObject *object)
{
    Gabion__RefuseObjects *body = &judging->refuse_body;
    Gabion__Loan *loan = &judging->loans[body->n_loan];

    if (object->loan == 0) {
        judging->refused[body->n_id++] = object->id;
        return;
    }
    gabion__loan__init(loan);
    loan->id = object->id;
    loan->borrower = shard_number(judging->shard);
    loan->number = object->loan;
    judging->refused_loans[body->n_loan++] = loan;
}

/* Whether a restore still keeps unknown blocks. It took the date from one
 * machine's clock, so its hold, which counts down, must have ended too. */
static bool keeps_unknown(const struct judging *judging)
{
    int64_t now_ns;

    return judging->kept_until_ns != 0 &&
           (judging->holds.has_restore ||
            agreed_time_get(judging->time, &now_ns) != 0 ||
            now_ns < judging->kept_until_ns);
}

/* Collect the objects to refuse or mark. An object that was unknown at the
 * first read may exist by now; the op skips it. A restore keeps unknown blocks,
 * but not the loans of deleted clones. */
static void gather(struct judging *judging)
{
    const Gabion__JudgeObjectsRequest *request = request_of(judging);
    bool may_refuse = !keeps_unknown(judging);

    for (size_t i = 0; i < judging->n; i++) {
        const Gabion__HeldObject *object = request->object[i];

        if (judging->verdicts[i] == OBJECT_UNKNOWN && object->is_old &&
            (may_refuse || object->loan != 0)) {
            add_refusal(judging, object);
        }
        if (object->damaged > 0 && judging->verdicts[i] <= OBJECT_MISPLACED) {
            Gabion__MarkedObject *marked =
                &judging->marked[judging->mark_body.n_object];

            gabion__marked_object__init(marked);
            marked->id = object->id;
            marked->lacking = object->damaged;
            judging->marks[judging->mark_body.n_object++] = marked;
        }
    }
}

static void add_op(struct judging *judging, Gabion__Op *op)
{
    op->now_ns = clock_real_ns();
    judging->ops[judging->submission.n_ops++] = op;
}

static void submit(struct judging *judging)
{
    gabion__refuse_objects__init(&judging->refuse_body);
    gabion__mark_objects__init(&judging->mark_body);
    gabion__op__init(&judging->refuse);
    gabion__op__init(&judging->mark);
    gather(judging);
    if (judging->refuse_body.n_id > 0 || judging->refuse_body.n_loan > 0) {
        judging->refuse_body.loan = judging->refused_loans;
        judging->refuse_body.id = judging->refused;
        judging->refuse.body_case = GABION__OP__BODY_REFUSE_OBJECTS;
        judging->refuse.refuse_objects = &judging->refuse_body;
        add_op(judging, &judging->refuse);
    }
    if (judging->mark_body.n_object > 0) {
        judging->mark_body.object = judging->marks;
        judging->mark_body.more = true;
        judging->mark.body_case = GABION__OP__BODY_MARK_OBJECTS;
        judging->mark.mark_objects = &judging->mark_body;
        add_op(judging, &judging->mark);
    }
    if (judging->submission.n_ops == 0) {
        shard_read(judging->shard, &judging->read);
        return;
    }
    judging->submission.ops = judging->ops;
    judging->submission.done = submitted;
    shard_submit(judging->shard, &judging->submission);
}

/* Check the request and read the verdicts from this replica's database. Returns
 * NULL when the request has failed and has been answered. */
static struct judging *begin(struct shard *shard, struct rpc_request *rpc)
{
    struct judging *judging = calloc(1, sizeof *judging);
    const Gabion__JudgeObjectsRequest *request;
    struct errmsg msg = { "" };
    int rc;

    if (judging == NULL) {
        meta_reply_error(rpc, &gabion__judge_objects_reply__descriptor, ENOMEM,
                         NULL);
        return NULL;
    }
    judging->shard = shard;
    judging->rpc = rpc;
    judging->read.ready = answer;
    request = request_of(judging);
    rc = validate_classify_request(request, &msg);
    if (rc == 0) {
        judging->n = request->n_object;
        for (size_t i = 0; i < judging->n; i++) {
            object_id_decode(request->object[i]->id.data, &judging->ids[i]);
        }
        rc = look(judging);
    }
    if (rc != 0) {
        end(judging, rc, msg.text[0] != '\0' ? msg.text : NULL);
        return NULL;
    }
    return judging;
}

void meta_verdict_serve(struct shard *shard,
                        struct agreed_time *time,
                        struct rpc_request *rpc)
{
    struct judging *judging = begin(shard, rpc);

    if (judging != NULL) {
        judging->time = time;
        submit(judging);
    }
}

void meta_verdict_serve_local(struct shard *shard, struct rpc_request *rpc)
{
    struct judging *judging = begin(shard, rpc);

    if (judging != NULL) {
        send_verdicts(judging);
    }
}

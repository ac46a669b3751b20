#include "storaged/meta/service/meta_verdict.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/log.h"
#include "storaged/meta/query/meta_read_hold.h"
#include "storaged/meta/query/meta_read_verdict.h"
#include "storaged/meta/shard/meta_reply.h"

/* A request in progress. A first read determines which ops must be submitted,
 * if any. Then a linearizable read produces the verdicts. */
struct inquiry {
    struct shard *shard;     /* borrowed */
    struct rpc_request *rpc; /* owned */
    struct shard_request submission;
    struct shard_read read;
    size_t n;
    struct object_id ids[CLASSIFY_OBJECTS_MAX];
    uint32_t verdicts[CLASSIFY_OBJECTS_MAX];
    protobuf_c_boolean is_lent[CLASSIFY_OBJECTS_MAX];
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
    const struct inquiry *inquiry)
{
    return (const Gabion__JudgeObjectsRequest *)rpc_request_message(
        inquiry->rpc);
}

static void end(struct inquiry *inquiry, int rc, const char *detail)
{
    static struct log_limit limit;
    uint64_t dropped;

    if (shard_has_stepped_down(rc)) {
        meta_reply_not_leader(inquiry->rpc, shard_leader_node(inquiry->shard));
    } else {
        if (rc != -EINVAL && log_limit_allow(&limit, 60000, &dropped)) {
            log_error("cannot look up the status of objects error=\"%s\"",
                      err_text(rc));
        }
        meta_reply_error(inquiry->rpc, -rc, detail);
    }
    free(inquiry);
}

/* Replace the verdicts on objects that other shards have lent to this one, and
 * look up the loans of its own objects if that is requested. */
static int read_loan_verdicts(struct inquiry *inquiry,
                              struct meta_reader *reader)
{
    const Gabion__JudgeObjectsRequest *request = request_of(inquiry);
    int rc = 0;

    for (size_t i = 0; i < inquiry->n && rc == 0; i++) {
        if (request->object[i]->loan != 0) {
            rc = meta_read_loan_verdict(reader, &inquiry->ids[i],
                                        request->object[i]->loan,
                                        &inquiry->verdicts[i]);
        } else if (request->checks_loans) {
            rc = meta_read_loan(reader, &inquiry->ids[i], request->borrower);
            inquiry->is_lent[i] = rc == 0;
            rc = rc == -ENOENT ? 0 : rc;
        }
    }
    return rc;
}

static int read_verdicts(struct inquiry *inquiry)
{
    struct meta_reader *reader;
    int rc = shard_reader_take(inquiry->shard, &reader);

    if (rc == 0) {
        rc = meta_read_verdicts(reader, inquiry->ids, inquiry->n,
                                inquiry->verdicts, &inquiry->layout);
        if (rc == 0) {
            rc = read_loan_verdicts(inquiry, reader);
        }
        if (rc == 0) {
            rc = meta_read_kept_until(reader, &inquiry->kept_until_ns);
        }
        if (rc == 0 && inquiry->kept_until_ns != 0) {
            rc = meta_read_holds(reader, &inquiry->holds);
        }
        shard_reader_release(inquiry->shard, reader);
    }
    return rc;
}

static void send_verdicts(struct inquiry *inquiry)
{
    Gabion__JudgeObjectsReply reply;

    gabion__judge_objects_reply__init(&reply);
    reply.n_verdict = inquiry->n;
    reply.verdict = inquiry->verdicts;
    reply.n_is_lent = request_of(inquiry)->checks_loans ? inquiry->n : 0;
    reply.is_lent = inquiry->is_lent;
    reply.layout = inquiry->layout;
    rpc_reply(inquiry->rpc, &reply.base, nullptr, 0, 0);
    free(inquiry);
}

/* shard_read.ready */
static void answer(struct shard_read *read, int rc)
{
    struct inquiry *inquiry = CONTAINER_OF(read, struct inquiry, read);

    if (rc == 0) {
        rc = read_verdicts(inquiry);
    }
    if (rc != 0) {
        end(inquiry, rc, nullptr);
        return;
    }
    send_verdicts(inquiry);
}

/* shard_request.done */
static void submitted(struct shard_request *submission)
{
    struct inquiry *inquiry =
        CONTAINER_OF(submission, struct inquiry, submission);

    if (submission->rc != 0) {
        end(inquiry, submission->rc, nullptr);
        return;
    }
    shard_read(inquiry->shard, &inquiry->read);
}

static void add_refusal(struct inquiry *inquiry,
                        const Gabion__HeldObject *object)
{
    Gabion__RefuseObjects *body = &inquiry->refuse_body;
    Gabion__Loan *loan = &inquiry->loans[body->n_loan];

    if (object->loan == 0) {
        inquiry->refused[body->n_id++] = object->id;
        return;
    }
    gabion__loan__init(loan);
    loan->id = object->id;
    loan->borrower = shard_number(inquiry->shard);
    loan->number = object->loan;
    inquiry->refused_loans[body->n_loan++] = loan;
}

/* Whether a restore still keeps unknown blocks. It took the date from one
 * machine's clock, so its hold, which counts down, must have ended too. */
static bool keeps_unknown(const struct inquiry *inquiry)
{
    int64_t now_ns;

    return inquiry->kept_until_ns != 0 &&
           (inquiry->holds.has_restore ||
            agreed_time_get(inquiry->time, &now_ns) != 0 ||
            now_ns < inquiry->kept_until_ns);
}

/* Collect the objects to refuse or mark. An object that was unknown at the
 * first read may exist by now; the op skips it. A restore keeps unknown blocks,
 * but not the loans of deleted clones. */
static void gather(struct inquiry *inquiry)
{
    const Gabion__JudgeObjectsRequest *request = request_of(inquiry);
    bool may_refuse = !keeps_unknown(inquiry);

    for (size_t i = 0; i < inquiry->n; i++) {
        const Gabion__HeldObject *object = request->object[i];

        if (inquiry->verdicts[i] == OBJECT_UNKNOWN && object->is_old &&
            (may_refuse || object->loan != 0)) {
            add_refusal(inquiry, object);
        }
        if ((object->damaged > 0 || object->renews_mark) &&
            inquiry->verdicts[i] <= OBJECT_MISPLACED) {
            Gabion__MarkedObject *marked =
                &inquiry->marked[inquiry->mark_body.n_object];

            gabion__marked_object__init(marked);
            marked->id = object->id;
            marked->lacking = object->damaged;
            inquiry->marks[inquiry->mark_body.n_object++] = marked;
        }
    }
}

static void add_op(struct inquiry *inquiry, Gabion__Op *op)
{
    op->now_ns = clock_real_ns();
    inquiry->ops[inquiry->submission.n_ops++] = op;
}

static void submit(struct inquiry *inquiry)
{
    gabion__refuse_objects__init(&inquiry->refuse_body);
    gabion__mark_objects__init(&inquiry->mark_body);
    gabion__op__init(&inquiry->refuse);
    gabion__op__init(&inquiry->mark);
    gather(inquiry);
    if (inquiry->refuse_body.n_id > 0 || inquiry->refuse_body.n_loan > 0) {
        inquiry->refuse_body.loan = inquiry->refused_loans;
        inquiry->refuse_body.id = inquiry->refused;
        inquiry->refuse.body_case = GABION__OP__BODY_REFUSE_OBJECTS;
        inquiry->refuse.refuse_objects = &inquiry->refuse_body;
        add_op(inquiry, &inquiry->refuse);
    }
    if (inquiry->mark_body.n_object > 0) {
        inquiry->mark_body.object = inquiry->marks;
        inquiry->mark_body.more = true;
        inquiry->mark.body_case = GABION__OP__BODY_MARK_OBJECTS;
        inquiry->mark.mark_objects = &inquiry->mark_body;
        add_op(inquiry, &inquiry->mark);
    }
    if (inquiry->submission.n_ops == 0) {
        shard_read(inquiry->shard, &inquiry->read);
        return;
    }
    inquiry->submission.ops = inquiry->ops;
    inquiry->submission.done = submitted;
    shard_submit(inquiry->shard, &inquiry->submission);
}

/* Check the request and read the verdicts from this replica's database. Returns
 * NULL when the request has failed and has been answered. */
static struct inquiry *begin(struct shard *shard, struct rpc_request *rpc)
{
    struct inquiry *inquiry = calloc(1, sizeof *inquiry);
    const Gabion__JudgeObjectsRequest *request;
    struct errmsg msg = { "" };
    int rc;

    if (inquiry == nullptr) {
        meta_reply_error(rpc, ENOMEM, nullptr);
        return nullptr;
    }
    inquiry->shard = shard;
    inquiry->rpc = rpc;
    inquiry->read.ready = answer;
    request = request_of(inquiry);
    rc = validate_classify_request(request, &msg);
    if (rc == 0) {
        inquiry->n = request->n_object;
        for (size_t i = 0; i < inquiry->n; i++) {
            object_id_decode(request->object[i]->id.data, &inquiry->ids[i]);
        }
        rc = read_verdicts(inquiry);
    }
    if (rc != 0) {
        end(inquiry, rc, msg.text[0] != '\0' ? msg.text : nullptr);
        return nullptr;
    }
    return inquiry;
}

void meta_verdict_serve(struct shard *shard,
                        struct agreed_time *time,
                        struct rpc_request *rpc)
{
    struct inquiry *inquiry = begin(shard, rpc);

    if (inquiry != nullptr) {
        inquiry->time = time;
        submit(inquiry);
    }
}

void meta_verdict_serve_local(struct shard *shard, struct rpc_request *rpc)
{
    struct inquiry *inquiry = begin(shard, rpc);

    if (inquiry != nullptr) {
        send_verdicts(inquiry);
    }
}

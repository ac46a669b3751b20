/* What ops must answer: exactly once, as the model does it, and at a place
 * between the question and the answer. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/sim/shard/shard_sim_ops.h"
#include "tests/sim/shard/shard_sim_witness.h"

/* ------------------------------------------------------------------ comparing
 */

static bool same_attr(const Gabion__Attr *a, const Gabion__Attr *b)
{
    return a->ino == b->ino && a->mode == b->mode && a->nlink == b->nlink &&
           a->uid == b->uid && a->gid == b->gid && a->rdev == b->rdev &&
           a->size == b->size && a->allocated == b->allocated &&
           a->atime_ns == b->atime_ns && a->mtime_ns == b->mtime_ns &&
           a->ctime_ns == b->ctime_ns && a->data_version == b->data_version &&
           a->has_xattrs == b->has_xattrs && a->parent == b->parent &&
           a->policy == b->policy;
}

bool sim_same_result(const Gabion__OpResult *real,
                     const struct model_result *expected)
{
    bool same = real->error == expected->error &&
                (real->existed != 0) == expected->existed &&
                real->ino == expected->ino &&
                real->length == expected->length &&
                real->n_attr == expected->n_attr;

    for (size_t i = 0; same && i < real->n_attr; i++) {
        same = same_attr(real->attr[i], &expected->attr[i]);
    }
    return same;
}

bool sim_shows(const struct sim_checker *checker,
               const Gabion__Attr *real,
               const Gabion__Attr *expected)
{
    Gabion__Attr adapted = *expected;

    if (checker->model->n_shards > 1 && S_ISDIR(expected->mode)) {
        adapted.mtime_ns = real->mtime_ns;
        adapted.ctime_ns = real->ctime_ns;
    }
    return same_attr(real, &adapted);
}

static void take_real(const Gabion__OpResult *real,
                      struct model_result *ret_result)
{
    *ret_result = (struct model_result){ .error = real->error,
                                         .existed = real->existed != 0,
                                         .ino = real->ino,
                                         .length = real->length,
                                         .n_attr = real->n_attr };
    for (size_t i = 0; i < real->n_attr; i++) {
        ret_result->attr[i] = *real->attr[i];
    }
}

/* ------------------------------------------------------- sessions and answers
 */

static struct witness_session *find_session(struct sim_checker *checker,
                                            uint32_t shard,
                                            uint64_t id)
{
    for (size_t i = 0; i < checker->n_sessions; i++) {
        struct witness_session *session = &checker->sessions[i];

        if (session->shard == shard && session->id == id && session->is_open) {
            return session;
        }
    }
    return NULL;
}

/* What an op answers that has been applied and is remembered. */
static const struct answer *find_kept(const struct sim_checker *checker,
                                      uint32_t shard,
                                      const Gabion__Op *op)
{
    for (size_t i = 0; i < checker->n_answers; i++) {
        const struct answer *answer = &checker->answers[i];

        if (answer->shard == shard && answer->session == op->session &&
            answer->sequence == op->sequence &&
            answer->result.error != ESTALE) {
            return answer;
        }
    }
    return NULL;
}

static struct answer *add_answer(struct sim_checker *checker,
                                 uint32_t shard,
                                 const Gabion__Op *op,
                                 const struct model_result *result)
{
    struct answer *answer;

    checker->answers =
        sim_grow(checker->answers, checker->n_answers, sizeof *answer);
    answer = &checker->answers[checker->n_answers++];
    *answer = (struct answer){ .place = checker->place,
                               .shard = shard,
                               .session = op->session,
                               .sequence = op->sequence,
                               .result = *result };
    return answer;
}

/* The op has this answer from now on. */
static void keep(struct sim_checker *checker,
                 uint32_t shard,
                 const Gabion__Op *op,
                 const struct model_result *result)
{
    struct witness_session *session = find_session(checker, shard, op->session);

    (void)add_answer(checker, shard, op, result);
    if (session != NULL && op->sequence > session->acked &&
        op->acked < op->sequence && op->acked > session->acked) {
        session->acked = op->acked;
    }
}

static void run_model(struct sim_checker *checker,
                      const Gabion__Op *op,
                      struct model_result *ret_result)
{
    model_apply(checker->model, op, ret_result);
    sim_note_changes(checker, op, ret_result);
    sim_world->result->n_published +=
        op->body_case == GABION__OP__BODY_PUBLISH && ret_result->error == 0;
}

static void open_session(struct sim_checker *checker,
                         uint32_t shard,
                         const Gabion__Op *op,
                         struct model_result *ret_result)
{
    struct answer *answer;

    run_model(checker, op, ret_result);
    answer = add_answer(checker, shard, op, ret_result);
    if (ret_result->error != 0) {
        return;
    }
    if (op->session == 0) { /* the first op of the session is its opening */
        answer->session = ret_result->ino;
        answer->call = strtoull(op->open_session->host, NULL, 10);
    }
    checker->sessions = sim_grow(checker->sessions, checker->n_sessions,
                                 sizeof *checker->sessions);
    checker->sessions[checker->n_sessions++] = (struct witness_session){
        .shard = shard, .id = ret_result->ino, .is_open = true
    };
}

void sim_adopt_session(struct sim_checker *checker, uint32_t shard, uint64_t id)
{
    Gabion__OpenSession body;
    Gabion__Op op = GABION__OP__INIT;
    struct model_result result;

    gabion__open_session__init(&body);
    op.session = id;
    op.body_case = GABION__OP__BODY_OPEN_SESSION;
    op.open_session = &body;
    model_apply(checker->model, &op, &result);
    if (result.error == 0) {
        checker->sessions = sim_grow(checker->sessions, checker->n_sessions,
                                     sizeof *checker->sessions);
        checker->sessions[checker->n_sessions++] = (struct witness_session){
            .shard = shard, .id = id, .is_open = true, .is_adopted = true
        };
    }
}

/* ---------------------------------------------------- changes over all shards
 */

static bool is_change(const Gabion__Op *op)
{
    return (op->body_case >= GABION__OP__BODY_CREATE &&
            op->body_case <= GABION__OP__BODY_SET_ATTR) ||
           (op->body_case >= GABION__OP__BODY_CREATE_DRAFT &&
            op->body_case <= GABION__OP__BODY_ANNOTATE) ||
           op->body_case == GABION__OP__BODY_TXN_BEGIN ||
           op->body_case == GABION__OP__BODY_TXN_APPLY;
}

static uint64_t errors_of(struct model *model, const Gabion__Op *op)
{
    return op->cross_shard != NULL ? sim_stated_errors(model, op)
                                   : model_errors(model, op);
}

void sim_check_sent(struct sim_world *world,
                    const struct sim_call *call,
                    const Gabion__Op *op)
{
    struct sim_checker *checker = world->checker;
    struct sent_op *sent;
    struct buf *packed;

    if (world->options.n_shards == 1 || !is_change(op)) {
        return;
    }
    checker->sent = sim_grow(checker->sent, checker->n_sent, sizeof *sent);
    sent = &checker->sent[checker->n_sent++];
    packed = sim_pack(&op->base);
    *sent = (struct sent_op){ .shard = call->shard };
    sent->op =
        sim_checked(gabion__op__unpack(NULL, packed->size, packed->data));
    sent->errors = errors_of(checker->model, op);
    buf_unref(packed);
}

static size_t find_sent(const struct sim_checker *checker,
                        uint32_t shard,
                        const Gabion__Op *op)
{
    size_t i = checker->n_sent;

    while (i-- > 0) {
        const struct sent_op *sent = &checker->sent[i];

        if (sent->shard == shard && sent->op->session == op->session &&
            sent->op->sequence == op->sequence) {
            return i;
        }
    }
    abort();
}

/* Whether the real attributes are those that the model answers: those of
 * parents need not be told, of a foreign inode only the type is. */
static bool is_told(const struct sim_checker *checker,
                    const Gabion__OpResult *real,
                    size_t i,
                    const Gabion__Attr *expected)
{
    const Gabion__Attr *attr = real->attr[i];

    if (attr->ino == 0) {
        return i > 0 && S_ISDIR(expected->mode) && expected->nlink > 0;
    }
    if (real->existed && i == 0 && attr->nlink == 0) {
        return attr->ino == expected->ino &&
               attr->mode == (expected->mode & S_IFMT);
    }
    return sim_shows(checker, attr, expected);
}

/* The change happens at this place. */
static void happen(struct sim_world *world,
                   struct sent_op *sent,
                   const Gabion__OpResult *real)
{
    struct sim_checker *checker = world->checker;
    const Gabion__Op *op = sent->op;
    bool is_stated = op->cross_shard != NULL;
    bool same = !is_stated || sim_stated_errors(checker->model, op) == 0;
    struct model_result expected;

    run_model(checker, op, &expected);
    expected.n_attr = is_stated ? 0 : expected.n_attr;
    same = same && expected.error == 0 && real->n_attr == expected.n_attr &&
           (real->existed != 0) == expected.existed;
    for (size_t i = 0; same && i < expected.n_attr; i++) {
        same = is_told(checker, real, i, &expected.attr[i]);
    }
    if (!same) {
        sim_violate(world,
                    "op %" PRIu64 " of session %" PRIu64
                    " (%d) at shard %u succeeds, but not as the model (%d)",
                    op->sequence, op->session, (int)op->body_case, sent->shard,
                    expected.error);
    }
    for (size_t i = 0; i < checker->n_sent; i++) {
        struct sent_op *other = &checker->sent[i];

        if (!other->is_over) {
            other->errors |= errors_of(checker->model, other->op);
        }
    }
}

/* The change has its answer. */
static void settle(struct sim_world *world,
                   struct sent_op *sent,
                   const Gabion__OpResult *real)
{
    /* A stated op goes to any shard. */
    bool is_at_home = sent->op->cross_shard != NULL ||
                      sim_shard_for(world, sent->op) == sent->shard;
    struct model_result result;

    sim_tell(world,
             "op %" PRIu64 " of session %" PRIu64 " (%d) at shard %u: %d",
             sent->op->sequence, sent->op->session, (int)sent->op->body_case,
             sent->shard, real->error);
    if (sent->is_over) {
        sim_violate(world,
                    "op %" PRIu64 " of session %" PRIu64
                    " at shard %u is done twice",
                    sent->op->sequence, sent->op->session, sent->shard);
        return;
    }
    sent->is_over = true;
    if (real->error == 0 && is_at_home) {
        happen(world, sent, real);
    } else if (real->error == 0 ||
               (real->error == EBADSLT
                    ? is_at_home
                    : (sent->errors & MODEL_ERROR(real->error)) == 0)) {
        sim_violate(world,
                    "op %" PRIu64 " of session %" PRIu64
                    " (%d) at shard %u fails with %d, which was never right",
                    sent->op->sequence, sent->op->session,
                    (int)sent->op->body_case, sent->shard, real->error);
    }
    take_real(real, &result);
    keep(world->checker, sent->shard, sent->op, &result);
    world->result->n_ops++;
}

/* The transaction, or NULL. */
static struct witness_txn *find_txn(struct sim_checker *checker,
                                    uint32_t shard,
                                    uint64_t number)
{
    for (size_t i = checker->n_txns; i-- > 0;) {
        struct witness_txn *txn = &checker->txns[i];

        if (txn->shard == shard && txn->number == number) {
            return txn;
        }
    }
    return NULL;
}

static bool leads_to_directory(struct model *model,
                               uint64_t parent,
                               const ProtobufCBinaryData *name)
{
    struct model_inode *inode = model_inode(model, parent);
    const struct model_entry *entry =
        inode != NULL ? model_entry(inode, name) : NULL;

    inode = entry != NULL ? model_inode(model, entry->ino) : NULL;
    return inode != NULL && S_ISDIR(inode->attr.mode);
}

/* Whether a directory goes to another parent, as things are. */
static bool moves_directory(struct model *model, const Gabion__Op *op)
{
    const Gabion__Rename *rename = op->rename;

    return op->body_case == GABION__OP__BODY_RENAME &&
           rename->parent != rename->new_parent &&
           leads_to_directory(model, rename->parent, &rename->name);
}

static void add_txn(struct sim_checker *checker, const struct witness_txn *txn)
{
    checker->txns = sim_grow(checker->txns, checker->n_txns, sizeof *txn);
    checker->txns[checker->n_txns++] = *txn;
}

/* An op of a batch takes effect only after all that are numbered before it. */
static void judge_apply(struct sim_world *world,
                        uint32_t shard,
                        const Gabion__TxnApply *apply)
{
    struct witness_txn *txn = find_txn(world->checker, shard, apply->number);

    if (txn == NULL || txn->is_over || apply->op != ++txn->n_ops) {
        sim_violate(world,
                    "op %u of transaction %" PRIu64
                    " of shard %u is applied out of turn",
                    apply->op, apply->number, shard);
    }
}

/* Locks and other shards may send an op away, to come again. */
static void judge_change(struct sim_world *world,
                         uint32_t shard,
                         const Gabion__Op *op,
                         const Gabion__OpResult *real)
{
    struct sim_checker *checker = world->checker;
    size_t i = find_sent(checker, shard, op);

    if (op->body_case == GABION__OP__BODY_TXN_APPLY && real->error == 0) {
        judge_apply(world, shard, op->txn_apply);
    }
    if (real->txn != 0) {
        add_txn(checker, &(struct witness_txn){
                             .shard = shard, .number = real->txn, .op = i });
    } else if (real->error != EINPROGRESS && real->error != EREMOTE &&
               real->error != EAGAIN) {
        settle(world, &checker->sent[i], real);
    }
}

static void judge_commit(struct sim_world *world,
                         uint32_t shard,
                         const Gabion__TxnCommit *commit,
                         const Gabion__OpResult *real)
{
    struct sim_checker *checker = world->checker;
    struct witness_txn *txn = find_txn(checker, shard, commit->number);

    if (txn == NULL || txn->is_over) {
        sim_violate(world, "shard %u commits what is not being prepared",
                    shard);
        return;
    }
    if (txn->is_batch) {
        txn->is_over = true;
        world->result->n_batches += txn->n_ops > 0;
        world->result->n_long_batches += txn->n_ops > 1;
        return;
    }
    if (!txn->has_moves_lock &&
        moves_directory(checker->model, checker->sent[txn->op].op)) {
        sim_violate(world,
                    "transaction %" PRIu64
                    " of shard %u moves a directory while others may",
                    txn->number, shard);
    }
    txn->is_over = true;
    world->result->n_txns++;
    settle(world, &checker->sent[txn->op], real);
}

/* An abort without an errno lets the op come again. */
static void judge_abort(struct sim_world *world,
                        uint32_t shard,
                        const Gabion__TxnAbort *abort)
{
    struct sim_checker *checker = world->checker;
    struct witness_txn *txn = find_txn(checker, shard, abort->number);
    Gabion__OpResult refusal;

    if (txn == NULL || txn->is_over) {
        return; /* doubled */
    }
    txn->is_over = true;
    world->result->n_aborts++;
    gabion__op_result__init(&refusal);
    refusal.error = (int32_t)abort->error;
    if (refusal.error != 0) {
        settle(world, &checker->sent[txn->op], &refusal);
    }
}

/* A part that is over does not begin again. */
static void judge_prepare(struct sim_world *world,
                          const Gabion__TxnPrepare *prepare)
{
    struct witness_txn *txn =
        find_txn(world->checker, prepare->coordinator, prepare->number);

    if (txn == NULL || txn->is_finished[prepare->part]) {
        sim_violate(world,
                    "part %u of transaction %" PRIu64
                    " of shard %u is prepared out of time",
                    prepare->part, prepare->number, prepare->coordinator);
        return;
    }
    for (size_t i = 0; i < prepare->n_step; i++) {
        txn->has_moves_lock =
            txn->has_moves_lock || prepare->step[i]->kind == TXN_STEP_MOVES;
    }
}

static void judge_finish(struct sim_world *world,
                         const Gabion__TxnFinish *finish)
{
    struct witness_txn *txn =
        find_txn(world->checker, finish->coordinator, finish->number);

    if (txn == NULL || !txn->is_over) {
        sim_violate(world,
                    "transaction %" PRIu64
                    " of shard %u is finished before it is decided upon",
                    finish->number, finish->coordinator);
        return;
    }
    txn->is_finished[finish->part] = true;
}

/* ------------------------------------------------------------------- all ops
 */

/* Of the shard itself. */
static void judge_own(struct sim_world *world,
                      uint32_t shard,
                      const Gabion__Op *op,
                      const Gabion__OpResult *real,
                      struct model_result *ret_result)
{
    if (world->options.n_shards == 1 ||
        op->body_case == GABION__OP__BODY_MIGRATE) {
        run_model(world->checker, op, ret_result);
        return;
    }
    take_real(real, ret_result);
    if (real->error != 0) {
        return;
    }
    switch (op->body_case) {
    case GABION__OP__BODY_TXN_BEGIN:
        add_txn(world->checker, &(struct witness_txn){ .shard = shard,
                                                       .number = real->txn,
                                                       .is_batch = true });
        break;
    case GABION__OP__BODY_TXN_PREPARE:
        judge_prepare(world, op->txn_prepare);
        break;
    case GABION__OP__BODY_TXN_COMMIT:
        judge_commit(world, shard, op->txn_commit, real);
        break;
    case GABION__OP__BODY_TXN_ABORT:
        judge_abort(world, shard, op->txn_abort);
        break;
    case GABION__OP__BODY_TXN_FINISH:
        judge_finish(world, op->txn_finish);
        break;
    case GABION__OP__BODY_MOVE_SLOTS:
        sim_judge_move(world, op->move_slots);
        break;
    default:
        break;
    }
}

/* Of a session, not applied yet. */
static void judge_first(struct sim_world *world,
                        uint32_t shard,
                        const Gabion__Op *op,
                        const Gabion__OpResult *real,
                        struct model_result *ret_result)
{
    struct sim_checker *checker = world->checker;
    struct witness_session *session = find_session(checker, shard, op->session);

    if (world->options.n_shards > 1 && is_change(op)) {
        take_real(real, ret_result);
        judge_change(world, shard, op, real);
        return;
    }
    if (op->body_case == GABION__OP__BODY_RESERVE_INODES &&
        world->options.has_moves && real->error != 0) {
        take_real(real, ret_result);
    } else if (op->body_case == GABION__OP__BODY_OPEN_SESSION &&
               session->is_adopted) {
        session->is_adopted = false;
        *ret_result = (struct model_result){ .ino = op->session };
    } else {
        run_model(checker, op, ret_result);
    }
    if (ret_result->error != EINPROGRESS) {
        keep(checker, shard, op, ret_result);
    }
    world->result->n_ops++;
}

void sim_judge(struct sim_world *world,
               uint32_t shard,
               const Gabion__Op *op,
               const Gabion__OpResult *real,
               struct model_result *ret_result)
{
    struct sim_checker *checker = world->checker;
    struct witness_session *session = find_session(checker, shard, op->session);
    bool is_expiry = op->body_case == GABION__OP__BODY_CLOSE_SESSION &&
                     op->close_session->expired;
    const struct answer *kept;

    checker->model->shard = shard;
    if (op->body_case == GABION__OP__BODY_OPEN_SESSION && session == NULL) {
        open_session(checker, shard, op, ret_result);
        world->result->n_ops++;
        return;
    }
    if (op->session == 0) {
        judge_own(world, shard, op, real, ret_result);
        return;
    }
    if (session == NULL || (op->sequence <= session->acked && !is_expiry)) {
        *ret_result = (struct model_result){ .error = ESTALE };
    } else {
        kept = find_kept(checker, shard, op);
        if (kept == NULL) {
            session->is_open = op->body_case != GABION__OP__BODY_CLOSE_SESSION;
            judge_first(world, shard, op, real, ret_result);
            return;
        }
        *ret_result = kept->result;
    }
    (void)add_answer(checker, shard, op, ret_result);
    world->result->n_repeats++;
}

/* -------------------------------------------------------------------- clients
 */

uint64_t sim_check_floor(const struct sim_world *world)
{
    return world->checker->floor;
}

void sim_raise_floor(struct sim_checker *checker, uint64_t place)
{
    if (place > checker->floor) {
        checker->floor = place;
    }
}

static bool is_of(const struct answer *answer,
                  const struct sim_call *call,
                  size_t i)
{
    if (call->session == 0) {
        return answer->call == call->number;
    }
    return answer->shard == call->shard && answer->session == call->session &&
           answer->sequence == call->sequence + i;
}

void sim_check_answer(struct sim_world *world,
                      const struct sim_call *call,
                      size_t i,
                      const Gabion__OpResult *result)
{
    const struct sim_checker *checker = world->checker;

    for (size_t k = 0; k < checker->n_answers; k++) {
        const struct answer *answer = &checker->answers[k];

        if (is_of(answer, call, i) && answer->place > call->floor &&
            sim_same_result(result, &answer->result)) {
            sim_raise_floor(world->checker, answer->place);
            return;
        }
    }
    sim_violate(world,
                "op %" PRIu64 " of session %" PRIu64
                " is answered with %d, which the log does not say",
                call->sequence + i, call->session, result->error);
}

/*   WIRE ──▶ ECHO ──▶ SEARCH ──▶ ENDING ──▶ DONE
 *     └─────────────────▲
 *
 * Only the node's process can send large packets, and it may be busy. So a late
 * echo proves nothing. It counts as lost only if the same process has meanwhile
 * replied to many successive probes through a witness. */
#include "common/rpc/path/path_exam.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/container.h"

constexpr int POLL_MS = 25;

/* Witnesses are queried once connecting or the echo has taken this long. */
constexpr int DOUBT_MS = 250;

constexpr int QUERY_MS = 1500;       /* the deadline of a query */
constexpr int QUERY_PERIOD_MS = 150; /* during the echo */
constexpr int ECHO_MS = 4500;        /* then the node counts as hung */

/* A handshake and a call take four round trips. */
constexpr unsigned ECHO_OVERTAKEN = 12;

static void enter(struct path_exam *exam, enum exam_state state, int64_t now_ms)
{
    exam->state = state;
    exam->state_ms = now_ms;
    exam->n_reached = 0;
}

/* ---------------------------------------------------------------- witnesses */

/* For the statuses, see relay.c. */
static void on_answer(struct raw_call *call)
{
    struct path_exam *exam = CONTAINER_OF(call, struct path_exam, query);
    bool can_relay = call->batch.status == GRPC_STATUS_OK;
    bool is_reached =
        can_relay || call->batch.status == GRPC_STATUS_FAILED_PRECONDITION;

    if (is_reached) {
        exam->witness = exam->witnesses[exam->index];
        exam->can_relay = can_relay;
        exam->n_reached++;
    }
    if (exam->state == EXAM_ECHO ? !is_reached : !can_relay) {
        exam->index++;
    }
    raw_call_clear(call);
}

/* Does nothing while a query is running, or if no witness is left. */
static void query_witness(struct path_exam *exam, int64_t now_ms)
{
    if (exam->query.is_running || exam->index == exam->n_witnesses) {
        return;
    }
    exam->queried_ms = now_ms;
    exam->query = (struct raw_call){
        .exchange = { .method = RPC_FORWARD_METHOD,
                      .cq = exam->cq,
                      .deadline_ms = now_ms + QUERY_MS },
        .done = on_answer,
    };
    (void)snprintf(exam->query.header, sizeof exam->query.header,
                   "%" PRIu32 " " RPC_PROBE_METHOD, exam->peer->node);
    if (raw_call_start(&exam->query,
                       &exam->witnesses[exam->index]->links[RPC_CONTROL]) !=
        0) {
        exam->index++;
    }
}

/* ------------------------------------------------------------------- states */

/* A lost packet blocks its connection, so the echo has one of its own. */
static void start_echo(struct path_exam *exam, int64_t now_ms)
{
    exam->echo = (struct raw_call){
        .exchange = { .method = RPC_ECHO_METHOD,
                      .cq = exam->cq,
                      .deadline_ms = INT64_MAX },
        .done = raw_call_clear,
    };
    raw_call_start_alone(
        &exam->echo,
        rpc_link_connect(&exam->peer->links[RPC_CONTROL], exam->wire.target));
    enter(exam, EXAM_ECHO, now_ms);
}

static int64_t step_wire(struct path_exam *exam, int64_t now_ms)
{
    int64_t next_ms = wire_probe_step(&exam->wire);

    if (exam->wire.state == WIRE_CONNECTING && !exam->can_relay &&
        now_ms - exam->state_ms >= DOUBT_MS) {
        query_witness(exam, now_ms);
    }
    if (exam->wire.state != WIRE_DONE) {
        return next_ms;
    }
    exam->fault = exam->wire.fault;
    if (exam->fault == PATH_SOUND && exam->wants_echo) {
        start_echo(exam, now_ms);
    } else {
        enter(exam, EXAM_SEARCH, now_ms);
    }
    return now_ms + POLL_MS;
}

static void step_echo(struct path_exam *exam, int64_t now_ms)
{
    bool is_over = now_ms - exam->state_ms >= ECHO_MS;

    if (exam->echo.is_running &&
        (exam->n_reached >= ECHO_OVERTAKEN ||
         (is_over && exam->previous == PATH_LARGE_IN))) {
        exam->fault = PATH_LARGE_IN;
    }
    if (!exam->echo.is_running || is_over || exam->fault != PATH_SOUND) {
        enter(exam, EXAM_SEARCH, now_ms);
    } else if (now_ms - exam->state_ms >= DOUBT_MS &&
               now_ms - exam->queried_ms >= QUERY_PERIOD_MS) {
        query_witness(exam, now_ms);
    }
}

static void cancel_calls(struct path_exam *exam)
{
    raw_call_cancel(&exam->echo);
    raw_call_cancel(&exam->query);
}

static bool has_calls(const struct path_exam *exam)
{
    return exam->echo.is_running || exam->query.is_running;
}

static void step_search(struct path_exam *exam, int64_t now_ms)
{
    if (exam->fault == PATH_SOUND || exam->can_relay ||
        exam->index == exam->n_witnesses) {
        cancel_calls(exam);
        enter(exam, EXAM_ENDING, now_ms);
    } else {
        query_witness(exam, now_ms);
    }
}

/* ---------------------------------------------------------------- interface */

/* A name without addresses has either not been used, or cannot be resolved. */
void path_exam_start(struct path_exam *exam, int64_t now_ms)
{
    char *target = exam->wire.target;

    for (size_t i = 0; i < RPC_N_LANES && target[0] == '\0'; i++) {
        rpc_link_get_target(&exam->peer->links[i], target);
    }
    exam->begin_ms = now_ms;
    wire_probe_start(&exam->wire, now_ms);
    enter(exam, target[0] != '\0' ? EXAM_WIRE : EXAM_SEARCH, now_ms);
    if (target[0] == '\0' && exam->has_failed) {
        exam->fault = PATH_CUT;
    }
}

int64_t path_exam_step(struct path_exam *exam, int64_t now_ms)
{
    int64_t next_ms = now_ms + POLL_MS;

    if (exam->state == EXAM_WIRE) {
        next_ms = step_wire(exam, now_ms);
    }
    if (exam->state == EXAM_ECHO) {
        step_echo(exam, now_ms);
    }
    if (exam->state == EXAM_SEARCH) {
        step_search(exam, now_ms);
    }
    if (exam->state == EXAM_ENDING && !has_calls(exam)) {
        enter(exam, EXAM_DONE, now_ms);
    }
    return next_ms;
}

bool path_exam_seems_hung(const struct path_exam *exam, int64_t now_ms)
{
    return exam->state == EXAM_ECHO && exam->witness == nullptr &&
           now_ms - exam->state_ms >= INT64_C(2) * DOUBT_MS;
}

void path_exam_abort(struct path_exam *exam)
{
    wire_probe_close(&exam->wire);
    raw_call_abort(&exam->echo);
    raw_call_abort(&exam->query);
}

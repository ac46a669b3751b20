#include "storaged/state/clock_keeper.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/state/state_file.h"

#define NAME "clock"

/* A crash loses the running time since the last save. That matters most while
 * a jump is waiting. */
constexpr int STEADY_PERIOD_MS = 60000;
constexpr int WAITING_PERIOD_MS = 10000;

/* A clock that has been set by more than this is saved at once. */
constexpr int STEP_MS = 2000;

/* The time of a node that knows none. Every date is a jump from it. */
constexpr int UNKNOWN_MS = 1;

static_assert(STEADY_PERIOD_MS < EXPIRY_CLOCK_TOLERANCE_MS);

/* Errors: -EBADMSG */
static int decode(const Gabion__ExpiryClock *stored,
                  struct expiry_clock *ret_clock)
{
    if (stored->time_ms <= 0 || stored->n_size_ms != stored->n_left_ms ||
        stored->n_size_ms > EXPIRY_CLOCK_JUMPS_MAX) {
        return -EBADMSG;
    }
    ret_clock->time_ms = stored->time_ms;
    ret_clock->n_jumps = stored->n_size_ms;
    for (size_t i = 0; i < stored->n_size_ms; i++) {
        ret_clock->jumps[i] =
            (struct expiry_jump){ stored->size_ms[i], stored->left_ms[i] };
    }
    return 0;
}

void clock_keeper_create(const char *dir, int64_t known_ms)
{
    Gabion__ExpiryClock stored = GABION__EXPIRY_CLOCK__INIT;
    char path[PATH_MAX];
    int rc;

    (void)snprintf(path, sizeof path, "%s/" NAME, dir);
    if (access(path, F_OK) == 0 || errno != ENOENT) {
        return;
    }
    stored.time_ms = MAX(known_ms, UNKNOWN_MS);
    rc = state_file_save_in(dir, NAME, &stored.base);
    if (rc != 0) {
        log_warn("cannot create the expiry clock dir=%s error=\"%s\"", dir,
                 err_text(rc));
    }
}

void clock_keeper_init(struct clock_keeper *keeper,
                       const char *dir,
                       uint64_t cluster,
                       struct agreed_time *time)
{
    ProtobufCMessage *message = nullptr;
    struct expiry_clock clock = { .time_ms = UNKNOWN_MS };
    int rc = state_file_load_in(dir, NAME, &gabion__expiry_clock__descriptor,
                                &message, &(struct errmsg){ "" });

    if (rc == 0) {
        rc = decode((const Gabion__ExpiryClock *)message, &clock);
        protobuf_c_message_free_unpacked(message, nullptr);
    }
    if (rc != 0 && rc != -ENOENT) {
        log_warn("cannot read the expiry clock dir=%s error=\"%s\"", dir,
                 err_text(rc));
    }
    *keeper = (struct clock_keeper){ .cluster = cluster,
                                     .time = time,
                                     .saved_time_ms = clock.time_ms,
                                     .saved_at_ms = clock_mono_ms() };
    (void)pthread_mutex_init(&keeper->lock, nullptr);
    (void)snprintf(keeper->dir, sizeof keeper->dir, "%s", dir);
    agreed_time_set_clock(time, &clock);
}

static bool is_due(const struct clock_keeper *keeper,
                   const struct expiry_clock *clock)
{
    int64_t age_ms = clock_mono_ms() - keeper->saved_at_ms;

    return age_ms >=
               (clock->n_jumps > 0 ? WAITING_PERIOD_MS : STEADY_PERIOD_MS) ||
           llabs(clock->time_ms - keeper->saved_time_ms - age_ms) > STEP_MS;
}

void clock_keeper_save(struct clock_keeper *keeper, bool is_final)
{
    struct expiry_clock clock;
    Gabion__ExpiryClock stored = GABION__EXPIRY_CLOCK__INIT;
    int64_t sizes_ms[EXPIRY_CLOCK_JUMPS_MAX];
    int64_t lefts_ms[EXPIRY_CLOCK_JUMPS_MAX];
    int rc;

    LOCK_GUARD(&keeper->lock);
    clock = agreed_time_get_clock(keeper->time);
    if (!is_final && !is_due(keeper, &clock)) {
        return;
    }
    for (size_t i = 0; i < clock.n_jumps; i++) {
        sizes_ms[i] = clock.jumps[i].size_ms;
        lefts_ms[i] = clock.jumps[i].left_ms;
    }
    stored.time_ms = clock.time_ms;
    stored.size_ms = sizes_ms;
    stored.left_ms = lefts_ms;
    stored.n_size_ms = stored.n_left_ms = clock.n_jumps;
    keeper->saved_time_ms = clock.time_ms;
    keeper->saved_at_ms = clock_mono_ms();
    rc = state_file_save_in(keeper->dir, NAME, &stored.base);
    if (rc != 0) { /* the node reports a full or failing disk anyway */
        log_debug("cannot save the expiry clock error=\"%s\"", err_text(rc));
    }
}

/* The date may be only this machine's, so an earlier agreed time replaces it at
 * once. */
void clock_keeper_bootstrap(struct clock_keeper *keeper, int64_t created_ms)
{
    const struct expiry_clock clock = {
        .time_ms = expiry_clock_read(created_ms, clock_real_ns() / 1000000),
        .ahead_ms = EXPIRY_CLOCK_STALE_MS,
    };

    if (clock.time_ms > agreed_time_get_clock(keeper->time).time_ms) {
        agreed_time_set_clock(keeper->time, &clock);
    }
    clock_keeper_save(keeper, true);
}

static void handle_confirm_time(struct rpc_request *rpc, void *context)
{
    const Gabion__ConfirmTimeRequest *request =
        (const Gabion__ConfirmTimeRequest *)rpc_request_message(rpc);
    const struct clock_keeper *keeper = context;
    Gabion__ConfirmTimeReply reply;

    gabion__confirm_time_reply__init(&reply);
    reply.error = request->cluster != keeper->cluster
                      ? ESTALE
                      : -agreed_time_confirm(keeper->time, request->time_ms);
    if (reply.error == 0) {
        log_info("an administrator has confirmed the time time_ms=%" PRId64,
                 request->time_ms);
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

void clock_keeper_bind(struct clock_keeper *keeper,
                       struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_CLOCK_KEEPER, keeper);
}

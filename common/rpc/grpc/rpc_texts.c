#include "common/rpc/grpc/rpc_texts.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"

constexpr int HANDSHAKES_PERIOD_MS = 1000;
constexpr int DAMAGE_PERIOD_MS = 10000;

#define DAMAGE_TEXT "TSI_DATA_CORRUPTED"

/* Version 1.51 names damage only in its log, just before it fails the calls of
 * that connection with this text. */
#define REMOVED_TEXT "Stream removed"
constexpr int REMOVED_MS = 1000;

static atomic_bool watches_handshakes;
static atomic_bool expects_failure;
static _Atomic uint64_t n_failed_handshakes;
static _Atomic int64_t removals_end_ms;

void rpc_texts_watch_handshakes(void)
{
    watches_handshakes = true;
}

void rpc_texts_expect_failure(bool is_expected)
{
    expects_failure = is_expected;
}

uint64_t rpc_texts_count_failed_handshakes(void)
{
    return n_failed_handshakes;
}

/* The log has no address of the peer. Older versions write "fatal error" and
 * newer ones "error". */
static void log_handshake(const char *message)
{
    static const char failed[] = "Handshake failed with ";
    static const char error[] = "error ";
    static struct log_limit limit;
    const char *reason = strstr(message, error);
    uint64_t n_more;

    if (strncmp(message, failed, strlen(failed)) != 0 || reason == nullptr) {
        return;
    }
    if (watches_handshakes && !expects_failure &&
        log_limit_allow(&limit, HANDSHAKES_PERIOD_MS, &n_more) != 0) {
        log_warn("audit refused=connection reason=\"%s\" more=%" PRIu64,
                 reason + strlen(error), n_more);
    }
    n_failed_handshakes++;
}

static _Atomic uint64_t n_damaged;

uint64_t rpc_texts_count_damaged(void)
{
    return n_damaged;
}

/* A client learns the peer from the status of its calls, but a server cannot.
 */
static void log_damage(const char *message)
{
    static struct log_limit limit;
    uint64_t n_more;

    if (strstr(message, DAMAGE_TEXT) == nullptr) {
        return;
    }
    removals_end_ms = clock_mono_ms() + REMOVED_MS;
    n_damaged += watches_handshakes;
    if (watches_handshakes &&
        log_limit_allow(&limit, DAMAGE_PERIOD_MS, &n_more) != 0) {
        log_warn("the network has damaged a message, which was discarded "
                 "peer=unknown more=%" PRIu64,
                 n_more);
    }
}

void rpc_texts_take_log(const char *file, int line, const char *message)
{
    log_handshake(message);
    log_damage(message);
    log_debug("grpc %s file=%s:%d", message, file, line);
}

enum rpc_cause rpc_texts_find_cause(const char *reason)
{
    static const struct {
        const char *text;
        enum rpc_cause cause;
    } known[] = {
        { "certificate verify failed", RPC_CAUSE_CERTIFICATE },
        { "cannot resolve", RPC_CAUSE_NAME },
        { DAMAGE_TEXT, RPC_CAUSE_DAMAGE },
        { "Socket closed", RPC_CAUSE_CLOSED },
    };

    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (strstr(reason, known[i].text) != nullptr) {
            return known[i].cause;
        }
    }
    return strstr(reason, REMOVED_TEXT) != nullptr &&
                   clock_mono_ms() < removals_end_ms
               ? RPC_CAUSE_DAMAGE
               : RPC_CAUSE_UNKNOWN;
}

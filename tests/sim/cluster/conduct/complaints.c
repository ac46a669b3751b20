#include "tests/sim/cluster/conduct/complaints.h"

#include <errno.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/conduct/calm.h"
#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/run/report.h"
#include "tests/sim/cluster/server/server.h"

constexpr unsigned MOVES_PER_SHARD = 10;

/* No allocation fails, and all processes speak the same protocol. */
static const char *const impossible[] = {
    "Internal error",   "Cannot allocate memory", "out of memory",
    "Invalid argument", "Protocol error",         nullptr,
};

/* Without a fault, only the balancing of the cluster needs a few. */
static const char *const moves[] = {
    "repairing missing or misplaced blocks",
    "this node now leads",
    "changing the members",
    nullptr,
};

static bool has_any(const char *line, const char *const *phrases)
{
    while (*phrases != nullptr && strstr(line, *phrases) == nullptr) {
        phrases++;
    }
    return *phrases != nullptr;
}

void complaints_check_log(const char *line)
{
    static unsigned n_moves;
    bool is_complaint = strstr(line, "Z warn ") != nullptr ||
                        strstr(line, "Z error ") != nullptr;

    if (is_complaint && has_any(line, impossible)) {
        sim_fail("impossible error", "%s", line);
    }
    if (is_complaint && calm_is_steady()) {
        sim_fail("warning without a fault", "%s", line);
    }
    if (calm_is_steady() && has_any(line, moves)) {
        calm_check_count("elections, changes of members and repairs", ++n_moves,
                         (uint64_t)MOVES_PER_SHARD * sim_cluster.n_shards);
    }
}

/* `gabion server` gives the port of a removed node to a new one, which refuses
 * the Raft streams that are meant for its predecessor. */
static bool may_be_misdirected(const struct message *reply)
{
    return strcmp(reply->method, "/gabion.Raft/Messages") == 0 &&
           server_is_chosen();
}

void complaints_check_reply(const struct message *reply)
{
    int error = message_error(reply);

    if (reply->status == GRPC_STATUS_INVALID_ARGUMENT &&
        !may_be_misdirected(reply)) {
        sim_fail("invalid request", "%s: %.*s", reply->method,
                 (int)GRPC_SLICE_LENGTH(reply->details),
                 GRPC_SLICE_START_PTR(reply->details));
    }
    if (error == ENOMEM || error == ENOEXEC || error == EPROTO) {
        sim_fail("impossible error", "%s: %s", reply->method,
                 strerrorname_np(error));
    }
    if ((error == EIO || error == EBADMSG || error == ETIMEDOUT ||
         error == EHOSTUNREACH || error == ENOSPC || error == EINVAL) &&
        calm_is_steady()) {
        sim_fail("RPC fails without a fault", "%s: %s", reply->method,
                 strerrorname_np(error));
    }
}

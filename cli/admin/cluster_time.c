#include "cli/admin/cluster_time.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "cluster/time/clock_poll.h"
#include "cluster/time/expiry_clock.h"
#include "common/clock.h"
#include "common/thread/backoff.h"

constexpr int64_t NS_PER_MS = 1000000;

constexpr int PATIENCE_MS = 5000;
constexpr int TRY_MS = 2000;
constexpr int PAUSE_MS = 200;

/* `ret_expiry_ns` may be NULL. Errors: those of clock_poll_run() */
static int adopt_until(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       int64_t until_ms,
                       int64_t *ret_expiry_ns)
{
    struct backoff backoff = backoff_until(until_ms, PAUSE_MS);
    struct clock_poll poll = { .rpc = rpc };
    int64_t boot_ns;
    int rc;

    do {
        rc = clock_poll_run(&poll, map, &boot_ns);
    } while (rc == -EHOSTUNREACH && backoff_wait(&backoff) == 0);
    if (rc == 0) {
        clock_correct(boot_ns);
    }
    if (rc == 0 && ret_expiry_ns != nullptr) {
        int64_t now_ns = clock_boot_ns();
        /* Nodes of 0.6.0 expire by the agreed time. */
        int64_t expiry_boot_ns =
            poll.expiry_boot_ns != INT64_MIN ? poll.expiry_boot_ns : boot_ns;

        *ret_expiry_ns =
            NS_PER_MS * expiry_clock_read((expiry_boot_ns + now_ns) / NS_PER_MS,
                                          (boot_ns + now_ns) / NS_PER_MS);
    }
    return rc;
}

/* Describe an error of adopt_until(). Returns 0 or -EAGAIN. */
static int describe(int rc, const char *action, struct errmsg *msg)
{
    if (rc == 0) {
        return 0;
    }
    errmsg_set(msg,
               "cannot %s, because there is no agreed time: %s, see gabion "
               "status",
               action,
               rc == -ERANGE ? "the nodes' clocks differ"
                             : "too few nodes reply");
    return -EAGAIN;
}

int cluster_time_adopt(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       struct errmsg *msg)
{
    return describe(
        adopt_until(rpc, map, clock_mono_ms() + PATIENCE_MS, nullptr),
        "date the certificate", msg);
}

int cluster_time_expiry(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        int64_t *ret_ns,
                        struct errmsg *msg)
{
    return describe(
        adopt_until(rpc, map, clock_mono_ms() + PATIENCE_MS, ret_ns),
        "delete by age", msg);
}

void cluster_time_try(const char *identity, char *const *seeds, size_t n_seeds)
{
    const struct cluster_query query = { .seeds = (const char *const *)seeds,
                                         .n_seeds = n_seeds,
                                         .deadline_ms =
                                             clock_mono_ms() + TRY_MS };
    struct rpc_client *rpc = nullptr;
    struct cluster_map *map = nullptr;
    struct errmsg ignored = { "" };

    if (n_seeds > 0 &&
        (cluster_client_new(identity, &rpc, &ignored) != 0 ||
         cluster_client_get_map(rpc, &query, &map, &ignored) != 0 ||
         adopt_until(rpc, map, query.deadline_ms, nullptr) != 0)) {
        (void)fputs("warning: cannot get the agreed time from the nodes, using "
                    "this machine's clock\n",
                    stderr);
    }
    cluster_map_unref(map);
    rpc_client_free(rpc);
}

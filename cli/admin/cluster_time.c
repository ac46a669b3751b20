#include "cli/admin/cluster_time.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "cluster/time/clock_poll.h"
#include "common/clock.h"
#include "common/thread/backoff.h"

#define PATIENCE_MS 5000
#define TRY_MS      2000
#define PAUSE_MS    200

/* Errors: those of clock_poll_run() */
static int adopt_until(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       int64_t until_ms)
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
    return rc;
}

int cluster_time_adopt(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       struct errmsg *msg)
{
    int rc = adopt_until(rpc, map, clock_mono_ms() + PATIENCE_MS);

    if (rc != 0) {
        errmsg_set(msg,
                   "cannot date the certificate, because there is no agreed "
                   "time: %s, see gabion status",
                   rc == -ERANGE ? "the nodes' clocks differ"
                                 : "too few nodes reply");
        return -EAGAIN;
    }
    return 0;
}

void cluster_time_try(const char *identity, char *const *seeds, size_t n_seeds)
{
    const struct cluster_query query = { .seeds = (const char *const *)seeds,
                                         .n_seeds = n_seeds,
                                         .deadline_ms =
                                             clock_mono_ms() + TRY_MS };
    struct rpc_client *rpc = NULL;
    struct cluster_map *map = NULL;
    struct errmsg ignored = { "" };

    if (n_seeds > 0 &&
        (cluster_client_new(identity, &rpc, &ignored) != 0 ||
         cluster_client_get_map(rpc, &query, &map, &ignored) != 0 ||
         adopt_until(rpc, map, query.deadline_ms) != 0)) {
        (void)fputs("warning: cannot get the agreed time from the nodes, using "
                    "this machine's clock\n",
                    stderr);
    }
    cluster_map_unref(map);
    rpc_client_free(rpc);
}

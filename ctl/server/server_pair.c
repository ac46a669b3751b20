#include "ctl/server/server_pair.h"

#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "ctl/server/server_changes.h"

/* How long the other disk is given: if it has failed its probe or is gone; if
 * only its node is down; and at a start, when it may be mounted late. */
#define FAILED_MS  2000
#define SUSPECT_MS 8000
#define START_MS   20000

#define RETRY_MS 30000
#define LOOK_MS  2000

/* Each takeover uses up ids, and costs the other disk its metadata. So a disk
 * that keeps failing is kept out, for twice as long each time. */
#define FREE_TAKEOVERS 3u
#define HOLD_MS        INT64_C(60000)
#define DOUBLINGS_MAX  10u
#define QUIET_MS       (INT64_C(48) * 3600 * 1000)

/* The node that serves while no other does or is starting, or 0. */
static uint32_t find_lone_node(struct server_pair *pair,
                               const struct server_nodes *nodes,
                               int64_t *ret_grace_ms)
{
    uint32_t found = 0;
    size_t n_active = 0;

    *ret_grace_ms = FAILED_MS;
    for (size_t i = 0; i < nodes->disks.n; i++) {
        const struct server_disk *disk = &nodes->disks.list[i];

        if (disk->state == DISK_ACTIVE) {
            n_active++;
            found = nodes->list[i].daemon.is_ready ? disk->node : 0;
        } else if (disk->state == DISK_SUSPECT) {
            *ret_grace_ms = SUSPECT_MS;
        }
    }
    pair->has_had_two |= n_active > 1;
    if (!pair->has_had_two) {
        *ret_grace_ms = START_MS;
    }
    return n_active == 1 ? found : 0;
}

static void count_takeover(struct server_pair *pair, struct server_nodes *nodes)
{
    int64_t now_ms = clock_mono_ms();

    pair->n_takeovers =
        now_ms - pair->takeover_ms < QUIET_MS ? pair->n_takeovers + 1 : 1;
    pair->takeover_ms = now_ms;
    if (pair->n_takeovers > FREE_TAKEOVERS) {
        nodes->hold_until_ms =
            now_ms + (HOLD_MS << MIN(pair->n_takeovers - FREE_TAKEOVERS - 1,
                                     DOUBLINGS_MAX));
    }
}

void server_pair_note_detached(struct server_pair *pair,
                               const struct server_nodes *nodes)
{
    int64_t grace_ms;

    pair->lone_node = find_lone_node(pair, nodes, &grace_ms);
    pair->retry_ms = INT64_MAX;
}

/* Whether two nodes run, of which one has reported errors since the last look.
 */
static bool has_new_errors(struct server_pair *pair,
                           const struct server_nodes *nodes)
{
    unsigned n_errors = 0;
    size_t n_running = 0;

    for (size_t i = 0; i < nodes->disks.n; i++) {
        if (nodes->disks.list[i].state == DISK_ACTIVE) {
            n_running += nodes->list[i].daemon.is_ready;
            n_errors += nodes->list[i].daemon.n_errors;
        }
    }
    if (n_running != 2 || n_errors == 0 || n_errors == pair->n_errors ||
        clock_mono_ms() < pair->look_ms) {
        return false;
    }
    pair->n_errors = n_errors;
    return true;
}

/* Errors: those of server_changes_continue_alone() */
static int attempt(struct server_pair *pair, struct server_nodes *nodes)
{
    struct errmsg msg = { "" };
    int rc = server_changes_continue_alone(nodes, &msg);

    if (rc == 0) {
        (void)fprintf(stderr, "warning: %s\n", msg.text);
        count_takeover(pair, nodes);
    } else if (rc != -EALREADY && rc != -EINTR) {
        (void)fprintf(stderr,
                      "warning: the server cannot continue on one disk: %s\n",
                      msg.text);
    }
    pair->look_ms = clock_mono_ms() + (rc == -EALREADY ? LOOK_MS : RETRY_MS);
    return rc;
}

void server_pair_follow(struct server_pair *pair, struct server_nodes *nodes)
{
    int64_t grace_ms;
    uint32_t node = find_lone_node(pair, nodes, &grace_ms);

    if (node != pair->lone_node) {
        pair->lone_node = node;
        pair->since_ms = clock_mono_ms();
        pair->retry_ms = 0;
    }
    if (node == 0 && has_new_errors(pair, nodes)) {
        (void)attempt(pair, nodes);
    } else if (node != 0 && clock_mono_ms() >= MAX(pair->since_ms + grace_ms,
                                                   pair->retry_ms)) {
        int rc = attempt(pair, nodes);

        /* Each check of incomplete metadata would stop the node, and fail
         * again. */
        pair->retry_ms = rc == 0 || rc == -EALREADY || rc == -ECHILD
                             ? INT64_MAX
                             : pair->look_ms;
    }
}

#include "ctl/server/server_pair.h"

#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "ctl/server/server_changes.h"

/* How long the other disk is given: if it has failed its probe or is gone; if
 * only its node is down; and at a start, when it may be mounted late. */
constexpr int FAILED_MS = 2000;
constexpr int SUSPECT_MS = 8000;
constexpr int START_MS = 20000;

constexpr int RETRY_MS = 30000;
constexpr int LOOK_MS = 2000;

/* Each check of the metadata stops the node, and is likely to fail again. */
constexpr int RECHECK_MS = 600000;

/* Each takeover uses up ids, and costs the other disk its metadata. So a disk
 * that keeps failing is kept out, for twice as long each time. */
constexpr unsigned FREE_TAKEOVERS = 3;
constexpr int64_t HOLD_MS = 60000;
constexpr unsigned DOUBLINGS_MAX = 10;
constexpr int64_t QUIET_MS = INT64_C(48) * 3600 * 1000;

/* Find a node that may have lost its partner, or 0. It serves while no other
 * does or is starting, except a third one, which may be joining or leaving.
 * Returns how long the partner is given. */
static int64_t find_lone_node(struct server_pair *pair,
                              const struct server_nodes *nodes)
{
    int64_t grace_ms = FAILED_MS;
    uint32_t found = 0;
    size_t n_active = 0;
    bool are_ready = true;

    for (size_t i = 0; i < nodes->disks.n; i++) {
        const struct server_disk *disk = &nodes->disks.list[i];

        if (disk->state == DISK_ACTIVE) {
            n_active++;
            found = disk->node;
            are_ready &= nodes->list[i].daemon.is_ready;
        } else if (disk->state == DISK_SUSPECT) {
            grace_ms = SUSPECT_MS;
        }
    }
    if (!are_ready || n_active > (nodes->disks.record->n_disks > 2 ? 2 : 1)) {
        found = 0;
    }
    if (found != pair->lone_node || n_active != pair->n_active) {
        pair->lone_node = found;
        pair->n_active = n_active;
        pair->since_ms = clock_mono_ms();
        pair->retry_ms = 0;
    }
    pair->has_had_two |= n_active > 1;
    return pair->has_had_two ? grace_ms : START_MS;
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
    (void)find_lone_node(pair, nodes);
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

/* When to try again after attempt() has returned `rc`. */
static int64_t plan_retry(const struct server_pair *pair, int rc)
{
    int64_t now_ms = clock_mono_ms();

    if (rc == -ECHILD) {
        return now_ms + RECHECK_MS;
    }
    /* A leader may not have noticed yet that two nodes are no quorum. */
    if (rc == -EALREADY && pair->n_active > 1) {
        return now_ms + (now_ms - pair->since_ms);
    }
    return rc == 0 || rc == -EALREADY ? INT64_MAX : pair->look_ms;
}

void server_pair_follow(struct server_pair *pair, struct server_nodes *nodes)
{
    int64_t grace_ms = find_lone_node(pair, nodes);

    if (has_new_errors(pair, nodes)) {
        (void)attempt(pair, nodes);
    } else if (pair->lone_node != 0 &&
               clock_mono_ms() >=
                   MAX(pair->since_ms + grace_ms, pair->retry_ms)) {
        pair->retry_ms = plan_retry(pair, attempt(pair, nodes));
    }
}

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "ctl/status/host_tolerance.h"
#include "ctl/status/status.h"
#include "ctl/util/json.h"

/* Nodes renew their certificates when half of the time is over: what is so near
 * its end has not been. */
#define WARN_DAYS 30
#define DAY_S     ((int64_t)86400)

/* More than clocks that are kept by NTP differ. */
#define SKEW_MS_MAX 2000

typedef void tell_function(const struct errmsg *warning, void *context);

static int compare(const void *a, const void *b)
{
    const int64_t *x = a;
    const int64_t *y = b;

    return (*x > *y) - (*x < *y);
}

/* What most nodes' clocks are ahead of the one here; NULL `offsets`: 0. */
static int64_t median_ahead(const struct cluster_status *status,
                            int64_t *offsets)
{
    size_t n = 0;

    for (size_t i = 0; offsets != NULL && i < status->map->n_nodes; i++) {
        if (status->nodes[i].has_clock) {
            offsets[n++] = status->nodes[i].ahead_ms;
        }
    }
    if (n == 0) {
        return 0;
    }
    qsort(offsets, n, sizeof *offsets, compare);
    return offsets[n / 2];
}

static void check_clock(const struct node_status *node,
                        int64_t median_ms,
                        tell_function *tell,
                        void *context)
{
    int64_t ahead_ms = node->ahead_ms - median_ms;
    struct errmsg warning;

    if (!node->has_clock ||
        llabs(ahead_ms) <= SKEW_MS_MAX + node->ahead_error_ms) {
        return;
    }
    errmsg_set(&warning,
               "node %" PRIu32 ": its clock is %lld s %s those of the others: "
               "times of files will be wrong",
               node->id, (llabs(ahead_ms) + 500) / 1000,
               ahead_ms > 0 ? "ahead of" : "behind");
    tell(&warning, context);
}

static void check_certificate(const struct node_status *node,
                              int64_t now_s,
                              tell_function *tell,
                              void *context)
{
    time_t end = (time_t)node->certificate_ends_s;
    struct errmsg warning;
    char date[32];
    struct tm tm;

    if (end <= 0 || end - now_s > WARN_DAYS * DAY_S) {
        return;
    }
    (void)strftime(date, sizeof date, "%F", gmtime_r(&end, &tm));
    errmsg_set(&warning,
               "node %" PRIu32 ": its certificate %s on %s, and no node with "
               "the authority has renewed it: see gabion node --help",
               node->id, end > now_s ? "expires" : "has expired", date);
    tell(&warning, context);
}

static void check_alarm(const struct node_status *node,
                        tell_function *tell,
                        void *context)
{
    struct errmsg warning;

    if (node->n_held_orphans > 0) {
        errmsg_set(&warning,
                   "node %" PRIu32 ": mass-deletion alarm: the metadata has no "
                   "record of %" PRIu64 " of its blocks, and they are kept: "
                   "see gabion scrub --help",
                   node->id, node->n_held_orphans);
        tell(&warning, context);
    }
}

static void find_warnings(const struct cluster_status *status,
                          tell_function *tell,
                          void *context)
{
    int64_t *offsets = calloc(status->map->n_nodes, sizeof *offsets);
    int64_t median_ms = median_ahead(status, offsets);
    int64_t now_s = clock_real_ns() / 1000000000;

    free(offsets);
    if (host_tolerance_needs_spread(status->map)) {
        tell(&(struct errmsg){ HOST_TOLERANCE_WARNING }, context);
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        check_alarm(&status->nodes[i], tell, context);
        check_certificate(&status->nodes[i], now_s, tell, context);
        check_clock(&status->nodes[i], median_ms, tell, context);
    }
}

/* ------------------------------------------------------------------- print */

static void print_line(const struct errmsg *warning, void *context)
{
    (void)fprintf(context, "%s\n", warning->text);
}

void status_print_warnings(const struct cluster_status *status, FILE *file)
{
    find_warnings(status, print_line, file);
}

struct json_list {
    FILE *file;
    const char *separator;
};

static void print_json(const struct errmsg *warning, void *context)
{
    struct json_list *list = context;

    (void)fputs(list->separator, list->file);
    json_print_string(warning->text, list->file);
    list->separator = ",";
}

void status_print_warnings_json(const struct cluster_status *status, FILE *file)
{
    struct json_list list = { file, "" };

    (void)fputs("\"warnings\":[", file);
    find_warnings(status, print_json, &list);
    (void)fputc(']', file);
}

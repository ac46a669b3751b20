/* Faulty network links. There is one finding for each likely cause: a machine
 * that several faults have in common, or else a single link. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/conditions/finders.h"
#include "cluster/health/link_status.h"
#include "cluster/health/node_set.h"
#include "common/rpc/path/path_watch.h"

/* The rest is in the JSON output. */
constexpr unsigned WARNINGS_MAX = 16;

/* The faults of one kind that have one end in common. */
struct cause {
    size_t end;
    enum path_fault kind;
    struct node_set nodes; /* among the other ends */
    size_t n_clients;      /* among the other ends */
    size_t client;         /* one of those */
    bool is_source;        /* of lost packets or failed connections */
    bool is_destination;
    uint32_t loss_percent; /* the mean */
    uint32_t relay;        /* of one of the links */
};

/* Both kinds of lost large packets have the same cause. */
static enum path_fault kind_of(const struct link *link)
{
    return link->fault->kind == PATH_LARGE_IN
               ? PATH_LARGE_OUT
               : (enum path_fault)link->fault->kind;
}

/* ------------------------------------------------------------------- causes */

/* The end and the kind with the most faults. Of two ends with equally many,
 * the accused one wins. Errors: -ENOMEM */
static int find_cause(const struct links *links, struct cause *ret_cause)
{
    const struct cluster_status *status = links->status;
    size_t n_ends = status->map->n_nodes + 1 +
                    (status->mounts != nullptr ? status->mounts->n_mount : 0);
    size_t *scores = calloc(n_ends * PATH_N_FAULTS, sizeof *scores);
    size_t best = 0;

    if (scores == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < links->n; i++) {
        const struct link *link = &links->list[i];

        scores[link->from * PATH_N_FAULTS + kind_of(link)] += links->n;
        scores[link->to * PATH_N_FAULTS + kind_of(link)] += links->n + 1;
    }
    for (size_t i = 0; i < n_ends * PATH_N_FAULTS; i++) {
        best = scores[i] > scores[best] ? i : best;
    }
    free(scores);
    *ret_cause =
        (struct cause){ .end = best / PATH_N_FAULTS,
                        .kind = (enum path_fault)(best % PATH_N_FAULTS) };
    return 0;
}

static void add_end(const struct cluster_map *map,
                    struct cause *cause,
                    size_t end)
{
    if (end < map->n_nodes) {
        node_set_add(&cause->nodes, map->nodes[end].id);
    } else {
        cause->n_clients++;
        cause->client = end;
    }
}

/* Complete the cause, and remove the links that it explains. */
static void take_links(struct links *links, struct cause *cause)
{
    size_t previous = cause->end;
    uint64_t percents = 0;
    size_t n_left = 0;

    for (size_t i = 0; i < links->n; i++) {
        const struct link link = links->list[i];
        bool is_own = link.from == cause->end;
        bool is_source = is_own != (link.fault->kind == PATH_LARGE_IN);
        size_t other = is_own ? link.to : link.from;

        if (kind_of(&link) != cause->kind ||
            (!is_own && link.to != cause->end)) {
            links->list[n_left++] = link;
            continue;
        }
        if (other != previous) {
            add_end(links->status->map, cause, other);
        }
        previous = other;
        cause->is_source |= is_source;
        cause->is_destination |= !is_source;
        cause->relay = link.fault->relay;
        percents += MIN(link.fault->loss_percent, 100);
    }
    assert(n_left < links->n);
    cause->loss_percent = (uint32_t)(percents / (links->n - n_left));
    links->n = n_left;
}

/* -------------------------------------------------------------------- texts */

static struct errmsg name_others(const struct cluster_status *status,
                                 const struct cause *cause)
{
    struct errmsg clients = { "" };
    struct errmsg names;

    if (cause->n_clients == 1) {
        clients = status_link_end_name(status, cause->client);
    } else if (cause->n_clients > 1) {
        errmsg_set(&clients, "%zu clients", cause->n_clients);
    }
    if (cause->nodes.n == 0) {
        return clients;
    }
    errmsg_set(&names, "%s%s%s", node_set_text(&cause->nodes).text,
               cause->n_clients > 0 ? " and " : "", clients.text);
    return names;
}

static void report(struct findings *findings, const struct cause *cause)
{
    const struct errmsg end =
        status_link_end_name(findings->status, cause->end);
    const struct errmsg others = name_others(findings->status, cause);
    bool is_single = cause->nodes.n + cause->n_clients == 1;

    if (cause->kind == PATH_LOSS) {
        findings_add(findings, CONDITION_LINK_FAULTY,
                     "packets between %s and %s are lost, in about %" PRIu32
                     " %% of round trips",
                     end.text, others.text, cause->loss_percent);
        findings_advise(findings, "check %s%s",
                        is_single ? "the cables and switches between them"
                                  : "the cable and switch port of ",
                        is_single ? "" : end.text);
    } else if (cause->kind == PATH_DAMAGE) {
        findings_add(
            findings, CONDITION_LINK_FAULTY,
            "messages between %s and %s were damaged in the last hour, "
            "and were sent again",
            end.text, others.text);
        findings_advise(findings, "check %s%s",
                        is_single
                            ? "the network cards and switches between them"
                            : "the network card, switch port and memory of ",
                        is_single ? "" : end.text);
    } else if (cause->kind == PATH_LARGE_OUT) {
        findings_add(findings, CONDITION_LINK_FAULTY,
                     "large packets %s %s are lost",
                     cause->is_destination ? "to" : "from", end.text);
        findings_advise(findings, "check the MTU between it and %s",
                        others.text);
    } else {
        findings_add(findings, CONDITION_LINK_FAULTY, "%s cannot reach %s%s",
                     cause->is_destination ? others.text : end.text,
                     cause->is_destination ? end.text : others.text,
                     cause->relay != 0 ? ", so calls go through another node"
                                       : "");
        findings_advise(findings, "check firewalls and routes");
    }
}

void find_links(struct findings *findings)
{
    struct links links = status_links_list(findings->status);
    struct cause cause;

    for (unsigned i = 0;
         i < WARNINGS_MAX && links.n > 0 && find_cause(&links, &cause) == 0;
         i++) {
        take_links(&links, &cause);
        report(findings, &cause);
    }
    if (links.n > 0) {
        findings_add(findings, CONDITION_LINK_FAULTY,
                     "more network links are faulty");
        findings_advise(findings, "see gabion status --json");
    }
    free(links.list);
}

#include "cluster/time/clock_vote.h"

#include <assert.h>
#include <errno.h>

#include "common/rpc_address.h"
#include "common/sorted.h"

struct voter {
    uint64_t host;
    const struct clock_reading *reading; /* borrowed */
};

/* Unknown readings come last. */
DEFINE_ORDER(by_reading,
             struct voter,
             voter,
             !voter->reading->is_known,
             voter->reading->offset_ns);
DEFINE_ORDER(by_host,
             struct voter,
             voter,
             voter->host,
             !voter->reading->is_known,
             voter->reading->offset_ns);

/* List the nodes that count, and return their number. */
static size_t list_nodes(const struct cluster_node *nodes,
                         size_t n_nodes,
                         const struct clock_reading *readings,
                         struct voter *ret_voters)
{
    bool is_one_host = true;
    size_t n = 0;

    for (size_t i = 0; i < n_nodes; i++) {
        const struct cluster_node *node = &nodes[i];

        if (readings[i].is_known ||
            (!node->is_dead && node->incarnation != 0)) {
            ret_voters[n].host = rpc_address_host_key(node->address);
            ret_voters[n].reading = &readings[i];
            is_one_host &= ret_voters[n].host == ret_voters[0].host;
            n++;
        }
    }
    for (size_t i = 0; i < n && is_one_host; i++) {
        ret_voters[i].host = i;
    }
    return n;
}

/* Count the hosts, and leave one voter for each that has replied. */
static void merge_hosts(struct voter *voters, size_t n, struct clock_vote *vote)
{
    size_t end = 0;

    assert(vote->n_replied == 0);
    SORT(voters, n, by_host);
    while (end < n) {
        size_t first = end;
        size_t n_known = 0;

        for (; end < n && voters[end].host == voters[first].host; end++) {
            n_known += voters[end].reading->is_known;
        }
        vote->n_hosts++;
        if (n_known > 0) {
            voters[vote->n_replied++] = voters[first + (n_known - 1) / 2];
        }
    }
}

static bool is_near(const struct voter *earlier, const struct voter *later)
{
    return (uint64_t)later->reading->offset_ns -
               (uint64_t)earlier->reading->offset_ns <=
           (uint64_t)CLOCK_VOTE_SPREAD_NS;
}

static void find_largest_group(struct voter *hosts, struct clock_vote *vote)
{
    size_t first = 0;

    SORT(hosts, vote->n_replied, by_reading);
    for (size_t last = 0; last < vote->n_replied; last++) {
        while (first < last && !is_near(&hosts[first], &hosts[last])) {
            first++;
        }
        if (last - first + 1 > vote->n_agreeing) {
            vote->n_agreeing = last - first + 1;
            vote->median = *hosts[(first + last) / 2].reading;
        }
    }
}

int clock_vote_count_among(const struct cluster_node *nodes,
                           size_t n,
                           const struct clock_reading *readings,
                           struct clock_vote *ret_vote)
{
    struct voter voters[PLACEMENT_NODES_MAX];

    assert(n <= PLACEMENT_NODES_MAX);
    *ret_vote = (struct clock_vote){ 0 };
    merge_hosts(voters, list_nodes(nodes, n, readings, voters), ret_vote);
    find_largest_group(voters, ret_vote);
    if (2 * ret_vote->n_agreeing > ret_vote->n_hosts) {
        return 0;
    }
    return ret_vote->n_agreeing == ret_vote->n_replied ? -EHOSTUNREACH
                                                       : -ERANGE;
}

int clock_vote_count(const struct cluster_map *map,
                     const struct clock_reading *readings,
                     struct clock_vote *ret_vote)
{
    return clock_vote_count_among(map->nodes, map->n_nodes, readings, ret_vote);
}

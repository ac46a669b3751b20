#include "tests/sim/cluster/admin/history.h"

#include <assert.h>
#include <sys/queue.h>

#include "tests/sim/cluster/os/timer.h"
#include "tests/sim/cluster/run/report.h"

struct event {
    unsigned kinds;
    const struct machine *machine; /* borrowed */
    const struct sim_node *node;   /* borrowed; NULL: all of the machine */
    int64_t begin_ns;
    int64_t end_ns; /* NEVER while it is active */
    STAILQ_ENTRY(event) link;
};

/* In the order in which they began. */
static STAILQ_HEAD(, event) events = STAILQ_HEAD_INITIALIZER(events);

struct event *event_begin(unsigned kinds, const struct machine *machine)
{
    struct event *event = sim_alloc(sizeof *event);

    *event =
        (struct event){ kinds, machine, nullptr, now_ns(), NEVER, { nullptr } };
    STAILQ_INSERT_TAIL(&events, event, link);
    return event;
}

struct event *event_begin_on(unsigned kinds, const struct sim_node *node)
{
    struct event *event = event_begin(kinds, node->machine);

    event->node = node;
    return event;
}

void event_end(struct event *event)
{
    assert(event->end_ns == NEVER);
    event->end_ns = now_ns();
}

static bool matches(const struct event *event,
                    unsigned kinds,
                    const struct machine *machine)
{
    return (event->kinds & kinds) != 0 &&
           (machine == nullptr || event->machine == nullptr ||
            event->machine == machine);
}

bool events_between(unsigned kinds,
                    const struct machine *machine,
                    int64_t from_ns,
                    int64_t to_ns)
{
    for (const struct event *event = STAILQ_FIRST(&events);
         event != nullptr && event->begin_ns <= to_ns;
         event = STAILQ_NEXT(event, link)) {
        if (matches(event, kinds, machine) && event->end_ns >= from_ns) {
            return true;
        }
    }
    return false;
}

unsigned events_nodes(unsigned kinds, int64_t from_ns, int64_t to_ns)
{
    unsigned nodes = 0;

    for (const struct event *event = STAILQ_FIRST(&events);
         event != nullptr && event->begin_ns <= to_ns;
         event = STAILQ_NEXT(event, link)) {
        if (matches(event, kinds, nullptr) && event->end_ns >= from_ns) {
            nodes |= event->node != nullptr && event->node->id <= NODES_MAX
                         ? 1u << (event->node->id - 1)
                         : cluster_nodes_on(event->machine);
        }
    }
    return nodes;
}

#include "tests/sim/cluster/workload/setbacks.h"

#include <errno.h>
#include <string.h>

#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/audit/census.h"
#include "tests/sim/cluster/run/report.h"

/* It lasts until the run ends. */
struct record {
    enum setback kind;
    const struct machine *machine; /* borrowed */
    int64_t begin_ns;
    int64_t end_ns;
    struct record *older; /* owned */
};

static struct record *newest;

static void add(enum setback kind, int64_t begin_ns)
{
    struct record *record = sim_alloc(sizeof *record);

    *record = (struct record){ kind, process_self()->machine, begin_ns,
                               now_ns(), newest };
    newest = record;
    trace(TRACE_STEPS, "setback %d after %.3f s", (int)kind,
          (double)(now_ns() - begin_ns) / SECOND);
}

int64_t setback_last_ns(const struct mount *mount, enum setback kind)
{
    int64_t length_ns = 0;

    if (kind == SETBACK_TIMEOUT) {
        kind = SETBACK_UNREACHED;
        length_ns = mount->options.timeout_ns - TIMEOUT_SLACK_NS;
    }
    for (const struct record *r = newest; r != nullptr; r = r->older) {
        if (r->kind == kind && r->machine == mount->machine &&
            r->end_ns - r->begin_ns >= length_ns) {
            return r->end_ns;
        }
    }
    return -1;
}

void setbacks_note_call(int64_t begin_ns, int rc)
{
    if (rc == -ETIMEDOUT || rc == -EHOSTUNREACH) {
        add(SETBACK_UNREACHED, begin_ns);
    } else if (rc == -ENOSPC) {
        add(SETBACK_SPACE, begin_ns);
    }
}

void setbacks_note_put(int64_t begin_ns, int rc)
{
    setbacks_note_call(begin_ns, rc);
    if (rc == -EIO) {
        add(SETBACK_PUT, begin_ns);
    }
}

/* Damage is injected only if every stripe survives it, and a reader must wait
 * for nodes that are down. So it takes a disk that fails its reads as well. */
void setbacks_note_unreadable(int64_t begin_ns,
                              uint64_t session,
                              uint64_t serial,
                              unsigned stripe)
{
    unsigned failing = events_nodes(EVENT_DISK_FAILING, begin_ns, now_ns());
    const struct counted *object;
    struct sim_census *census;

    if (failing == 0) {
        return;
    }
    census = sim_census_take();
    object = sim_census_find(census, (struct object_name){ session, serial });
    if (object != nullptr) {
        struct spread spread = spread_of(object, stripe, COPY_INTACT);

        if (object->state == COUNTED_UNKNOWN ||
            (unsigned)__builtin_popcountll(spread_on(&spread, ~failing)) <
                object->k) {
            add(SETBACK_READ, begin_ns);
        }
    }
    sim_census_free(census);
}

void setbacks_note_log(const char *line, size_t size)
{
    static const char words[] = "discarded uncommitted writes";

    if (memmem(line, size, words, sizeof words - 1) != nullptr) {
        add(SETBACK_DISCARD, now_ns());
    }
}

#include "tests/sim/cluster/run/lane.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/os/thread.h"
#include "tests/sim/cluster/run/report.h"

/* The mean number of steps that are due at the same time. */
constexpr int BURST = 4;

struct lane {
    char *name;       /* owned */
    const char *kept; /* borrowed: ranges of indexes; NULL: all */
    unsigned long n_begun;
    int64_t gap_ns;
    int64_t due_ns;
    int64_t end_ns;
    struct lane *next; /* owned */
};

static struct lane *lanes;

static struct lane *find_or_add(const char *name, size_t length)
{
    struct lane **link = &lanes;

    while (*link != nullptr && (strlen((*link)->name) != length ||
                                memcmp((*link)->name, name, length) != 0)) {
        link = &(*link)->next;
    }
    if (*link == nullptr) {
        *link = sim_alloc(sizeof **link);
        (*link)->name = sim_format("%.*s", (int)length, name);
    }
    return *link;
}

struct lane *lane_new(const char *name, int64_t gap_ns, int64_t end_ns)
{
    struct lane *lane = find_or_add(name, strlen(name));

    lane->gap_ns = gap_ns;
    lane->due_ns = now_ns();
    lane->end_ns = end_ns;
    return lane;
}

void lane_keep(const char *text)
{
    size_t length = strcspn(text, "=");

    find_or_add(text, length)->kept = text + length;
}

static bool is_kept(const struct lane *lane, unsigned long index)
{
    char *end;

    for (const char *c = lane->kept;
         c != nullptr && c[0] != '\0' && c[1] != '\0'; c = end) {
        unsigned long first = strtoul(c + 1, &end, 10);
        unsigned long last = *end == '-' ? strtoul(end + 1, &end, 10) : first;

        if (first <= index && index <= last) {
            return true;
        }
    }
    return lane->kept == nullptr;
}

bool lane_next(struct lane *lane, struct rng *ret_rng)
{
    for (unsigned long index = lane->n_begun;; index++) {
        *ret_rng = rng_named(lane->name, index);
        if (rng_one_in(ret_rng, BURST)) {
            lane->due_ns +=
                (int64_t)rng_below(ret_rng, lane->gap_ns * 2 * BURST);
        }
        if (lane->due_ns >= lane->end_ns || now_ns() >= lane->end_ns) {
            return false;
        }
        if (is_kept(lane, index)) {
            thread_sleep(lane->due_ns - now_ns());
            lane->n_begun = index + 1;
            return true;
        }
    }
}

void lanes_print(FILE *file)
{
    for (const struct lane *lane = lanes; lane != nullptr; lane = lane->next) {
        if (lane->end_ns == 0) { /* only lane_keep() has named it */
            (void)fprintf(file, "= unused %s\n", lane->name);
        } else {
            (void)fprintf(file, "= lane %lu %s\n", lane->n_begun, lane->name);
        }
    }
}

#include "tests/sim/cluster/os/timer.h"

#include <assert.h>
#include <sys/param.h>

constexpr unsigned TIMERS_MAX = 1u << 22;

struct entry {
    int64_t at_ns;
    uint64_t order;
    struct timer *timer; /* borrowed */
};

static struct entry heap[TIMERS_MAX + 1]; /* a binary heap, from index 1 */
static size_t n_entries;
static uint64_t n_set;
static int64_t time_ns;

int64_t now_ns(void)
{
    return time_ns;
}

void time_spend(int64_t ns)
{
    time_ns += ns;
}

static bool is_before(const struct entry *a, const struct entry *b)
{
    return a->at_ns != b->at_ns ? a->at_ns < b->at_ns : a->order < b->order;
}

static void put(size_t place, struct entry entry)
{
    heap[place] = entry;
    entry.timer->place = place;
}

/* Fill the gap at `place`. */
static void sift(size_t place, struct entry entry)
{
    for (; place > 1 && is_before(&entry, &heap[place / 2]); place /= 2) {
        put(place, heap[place / 2]);
    }
    for (size_t child = 2 * place; child <= n_entries; child = 2 * place) {
        child += child < n_entries && is_before(&heap[child + 1], &heap[child]);
        if (!is_before(&heap[child], &entry)) {
            break;
        }
        put(place, heap[child]);
        place = child;
    }
    put(place, entry);
}

void timer_cancel(struct timer *timer)
{
    if (timer->place != 0 && timer->place < n_entries--) {
        sift(timer->place, heap[n_entries + 1]);
    }
    timer->place = 0;
}

void timer_set(struct timer *timer, int64_t at_ns)
{
    timer_cancel(timer);
    if (at_ns != NEVER) {
        assert(n_entries < TIMERS_MAX);
        sift(++n_entries, (struct entry){ at_ns, n_set++, timer });
    }
}

void timers_fire(void)
{
    while (n_entries > 0 && heap[1].at_ns <= time_ns) {
        struct timer *timer = heap[1].timer;

        timer_cancel(timer);
        timer->fire(timer->context);
    }
}

bool time_jump(void)
{
    if (n_entries > 0) {
        time_ns = MAX(time_ns, heap[1].at_ns);
    }
    return n_entries > 0;
}

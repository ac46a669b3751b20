#include "tests/sim/cluster/run/seed.h"

#include <assert.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/mix64.h"
#include "tests/sim/cluster/run/report.h"

struct choice {
    char *name; /* owned */
    int64_t value;
    struct choice *next; /* owned */
};

static uint64_t run_seed;
static struct choice *presets;
static struct choice *overrides;
static struct choice *made;

void seed_init(uint64_t seed)
{
    run_seed = seed;
}

struct rng rng_named(const char *name, uint64_t index)
{
    uint64_t state = mix64(run_seed + 1);

    for (const char *c = name; *c != '\0'; c++) {
        state = mix64(state + (uint8_t)*c);
    }
    return (struct rng){ mix64(state + index) };
}

uint64_t rng_next(struct rng *rng)
{
    rng->state += 0x9e3779b97f4a7c15u;
    return mix64(rng->state);
}

uint64_t rng_below(struct rng *rng, uint64_t n)
{
    assert(n > 0);
    return rng_next(rng) % n;
}

bool rng_one_in(struct rng *rng, uint64_t n)
{
    return rng_below(rng, n) == 0;
}

int64_t rng_scale(struct rng *rng, int64_t min, int64_t max)
{
    int64_t low;

    assert(0 < min && min <= max);
    low = min << rng_below(rng, 64 - __builtin_clzll(max / min));
    return low + (int64_t)rng_below(rng, MIN(low, max - low + 1));
}

void rng_fill(struct rng *rng, void *bytes, size_t size)
{
    for (size_t i = 0; i < size; i += sizeof(uint64_t)) {
        uint64_t word = rng_next(rng);

        memcpy((char *)bytes + i, &word, MIN(sizeof word, size - i));
    }
}

static void add(struct choice **list, const char *name, int64_t value)
{
    struct choice *choice = sim_alloc(sizeof *choice);

    *choice = (struct choice){ sim_format("%s", name), value, *list };
    *list = choice;
}

void choice_override(const char *pattern, int64_t value)
{
    add(&overrides, pattern, value);
}

void choice_preset(const char *pattern, int64_t value)
{
    add(&presets, pattern, value);
}

bool choices_are_overridden(const char *prefix)
{
    const struct choice *c = overrides;

    while (c != nullptr && strncmp(c->name, prefix, strlen(prefix)) != 0) {
        c = c->next;
    }
    return c != nullptr;
}

static int64_t look_up(const struct choice *list,
                       const char *name,
                       int64_t otherwise)
{
    while (list != nullptr && fnmatch(list->name, name, 0) != 0) {
        list = list->next;
    }
    return list != nullptr ? list->value : otherwise;
}

static int64_t settle(const char *name, int64_t value)
{
    for (const struct choice *c = made; c != nullptr; c = c->next) {
        if (strcmp(c->name, name) == 0) {
            return c->value;
        }
    }
    value = look_up(overrides, name, look_up(presets, name, value));
    add(&made, name, value);
    trace(TRACE_STEPS, "choice %s=%" PRId64, name, value);
    return value;
}

int64_t choose(const char *name, int64_t min, int64_t max)
{
    struct rng rng = rng_named(name, 0);

    return settle(name, min + (int64_t)rng_below(&rng, max - min + 1));
}

int64_t choose_scale(const char *name, int64_t min, int64_t max)
{
    struct rng rng = rng_named(name, 0);

    return settle(name, rng_scale(&rng, min, max));
}

bool choose_flag(const char *name, unsigned percent)
{
    struct rng rng = rng_named(name, 0);

    return settle(name, rng_below(&rng, 100) < percent) != 0;
}

void choices_print_unused(FILE *file)
{
    for (const struct choice *given = overrides; given != nullptr;
         given = given->next) {
        const struct choice *c = made;

        while (c != nullptr && fnmatch(given->name, c->name, 0) != 0) {
            c = c->next;
        }
        if (c == nullptr) {
            (void)fprintf(file, "= unused %s\n", given->name);
        }
    }
}

/* Everything that the seed decides. Draw at most once in an expression: the
 * order in which arguments and initializers are evaluated is unspecified. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* A stream of random numbers. */
struct rng {
    uint64_t state;
};

void seed_init(uint64_t seed);

/* The stream that depends only on the seed, `name` and `index`. */
struct rng rng_named(const char *name, uint64_t index);

uint64_t rng_next(struct rng *rng);

/* A number from 0 to n - 1. */
uint64_t rng_below(struct rng *rng, uint64_t n);

bool rng_one_in(struct rng *rng, uint64_t n);

/* A number from `min` (at least 1) to `max`. All orders of magnitude are about
 * equally likely. */
int64_t rng_scale(struct rng *rng, int64_t min, int64_t max);

void rng_fill(struct rng *rng, void *bytes, size_t size);

/* A *choice* is a property of the whole run, such as the number of nodes. It
 * depends only on the seed and its name, so a new choice changes no other one.
 * The trace shows it, and `--set NAME=NUMBER` overrides it. Both bounds are
 * included. Not for hot paths: keep the result. */
int64_t choose(const char *name, int64_t min, int64_t max);

/* Distributed like rng_scale(). */
int64_t choose_scale(const char *name, int64_t min, int64_t max);

/* True for `percent` of the seeds. */
bool choose_flag(const char *name, unsigned percent);

/* `pattern` is as for fnmatch(3). The last matching one counts. */
void choice_override(const char *pattern, int64_t value);

/* The same for a scenario. An override takes precedence. */
void choice_preset(const char *pattern, int64_t value);

/* Whether the pattern of any override begins with `prefix`. */
bool choices_are_overridden(const char *prefix);

/* Print the patterns that match no choice so far, and so may be misspelt. */
void choices_print_unused(FILE *file);

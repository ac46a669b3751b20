/* What the tests of the ops share: a database that each test finds new. */
#pragma once

#include <stdint.h>

#include <check.h>

#include "tests/lib/meta_fixture.h"

constexpr unsigned ROOT = META_ROOT_INO;

extern struct meta_fixture f;

/* Of the last op. */
const Gabion__OpResult *last(void);

/* Set what `valid` names, each to this value or time. Answers the op's error.
 */
int set_attr(uint64_t ino, uint32_t valid, uint32_t value, int64_t time);

/* Run what is added to a case with that database. What main() is to return. */
int run_apply_suite(const char *name, void (*add_tests)(TCase *tcase));

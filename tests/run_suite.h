/* How every test program ends. */
#pragma once

#include <check.h>

/* Run a suite, which is freed then, as much of it and as loudly as Check's
 * variables of the environment say. What main() is to return. */
int run_suite(Suite *suite);

/* `long_form` if GABION_TEST_LONG is set, as by scripts/soak; else
 * `short_form`. */
unsigned test_sized(unsigned short_form, unsigned long_form);

#include "tests/run_suite.h"

#include <stdlib.h>

int run_suite(Suite *suite)
{
    SRunner *runner = srunner_create(suite);
    int n_failed;

    srunner_run_all(runner, CK_ENV);
    n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

unsigned test_sized(unsigned short_form, unsigned long_form)
{
    const char *text = getenv("GABION_TEST_LONG");

    return text != NULL && text[0] != '\0' ? long_form : short_form;
}

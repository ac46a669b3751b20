/* The patterns of bucket policies. */
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/access/wildcard.h"

static const struct wildcard_syntax ann = { .has_wildcards = true,
                                            .has_variables = true,
                                            .user = "ann" };

static const struct {
    const char *pattern, *text;
    bool is_match;
} cases[] = {
    { "", "", true },
    { "*", "", true },
    { "?", "", false },
    { "a", "A", false },
    { "a*", "a/b/c", true },
    { "*.jpg", "a.jpg.jpg", true },
    { "*.jpg", "a.jpg.png", false },
    { "a?c", "a\303\244c", true },
    { "a??c", "a\303\244c", false },
    { "[a]\\", "[a]\\", true },
    { "home/${aws:username}/*", "home/ann/x", true },
    { "home/${aws:username}/*", "home/anna/x", false },
    { "*${aws:userid}", "anann", true },
    { "a${*}", "a*", true },
    { "a${*}", "ab", false },
    { "${?}${$}", "?$", true },
};

START_TEST(a_pattern_matches_the_whole_text)
{
    ck_assert(wildcard_match(cases[_i].pattern, cases[_i].text, &ann) ==
              cases[_i].is_match);
}
END_TEST

START_TEST(an_anonymous_user_matches_no_name)
{
    struct wildcard_syntax anonymous = ann;

    anonymous.user = nullptr;
    ck_assert(!wildcard_match("a/${aws:username}*", "a/b", &anonymous));
    ck_assert(
        !wildcard_match("${aws:username}", "${aws:username}", &anonymous));
}
END_TEST

/* A matcher that backtracks to every star would never finish. */
START_TEST(many_stars_do_not_take_exponential_time)
{
    char pattern[202] = "", text[1001] = "";

    for (size_t i = 0; i < 200; i++) {
        pattern[i] = i % 2 == 0 ? '*' : 'a';
    }
    memset(text, 'a', 1000);
    ck_assert(wildcard_match(pattern, text, &ann));
    pattern[200] = 'b';
    ck_assert(!wildcard_match(pattern, text, &ann));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("wildcard");
    TCase *tcase = tcase_create("wildcard");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_pattern_matches_the_whole_text, 0,
                        sizeof cases / sizeof cases[0]);
    tcase_add_test(tcase, an_anonymous_user_matches_no_name);
    tcase_add_test(tcase, many_stars_do_not_take_exponential_time);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

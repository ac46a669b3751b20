/* The tables of `gabion top`. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "ctl/status/top.h"
#include "proto/metadata.pb-c.h"
#include "tests/lib/status_fixture.h"
#include "tests/run_suite.h"

/* What a line of the text after the other says, blanks aside. */
static void check_words(const char *text, const char *const *lines)
{
    for (; *lines != nullptr; lines++) {
        const char *word = *lines;

        for (; *word != '\0'; text++) {
            ck_assert_msg(*text == *word || *text == ' ', "%s, not %s", text,
                          word);
            word += *text == *word;
        }
        text += strcspn(text, "\n") + 1;
    }
}

START_TEST(top_tells_rates)
{
    static const char *const wanted[] = {
        "node",
        "1 5.00 MiB/s 0 B/s 0 0 1.50 GiB - - 1.50 -",
        "2 0 B/s 0 B/s 1 20 1.50 GiB",
        "3 0 B/s 0 B/s 0 0 1.50 GiB",
        "4 0 B/s 0 B/s 0 0 1.50 GiB",
        "5 0 B/s 0 B/s 0 0 1.50 GiB",
        "mounts 44, leased directories 55",
        nullptr
    };
    struct cluster_status before;
    struct cluster_status now;
    char *text = nullptr;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);

    ck_assert_ptr_nonnull(file);
    fakes[0].syncs.n = 100;
    collect(&before);
    fakes[0].put_bytes += 10 << 20;
    fakes[0].syncs.n += 4;
    fakes[0].syncs.sum_ns += 6000000;
    fakes[1].applied += 40; /* it leads */
    fakes[2].put_bytes += 10 << 20;
    fakes[2].instance++; /* it has begun anew */
    collect(&now);
    top_print(&before, &now, 2, file);
    ck_assert_int_eq(fclose(file), 0);
    check_words(text, wanted);
    free(text);
    status_clear(&before);
    status_clear(&now);
}
END_TEST

START_TEST(top_lists_the_five_busiest_clients)
{
    static const char *const wanted[] = { "",  "busiest", "id", "3",    "6",
                                          "1", "7",       "5",  nullptr };
    Gabion__ListMountsReply list;
    Gabion__MountReport reports[7];
    Gabion__MountInfo mounts[7];
    Gabion__MountInfo *pointers[7];
    char *text = nullptr;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);

    gabion__list_mounts_reply__init(&list);
    for (size_t i = 0; i < 7; i++) {
        gabion__mount_report__init(&reports[i]);
        gabion__mount_info__init(&mounts[i]);
        reports[i].id = i + 1;
        reports[i].ops_per_s = i;
        mounts[i].report = &reports[i];
        pointers[i] = &mounts[i];
    }
    reports[2].written_bytes_per_s = 900 << 20;
    reports[5].ops_per_s = 9000;
    reports[0].read_bytes_per_s = 2 << 20;
    list.mount = pointers;
    list.n_mount = 7;
    top_print_clients(&list, file);
    ck_assert_int_eq(fclose(file), 0);
    check_words(text, wanted);
    ck_assert_ptr_null(strstr(text, "\n4 "));
    free(text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("top");
    TCase *tcase = tcase_create("top");

    tcase_set_timeout(tcase, 30);
    tcase_add_checked_fixture(tcase, start_all, stop_all);
    tcase_add_test(tcase, top_tells_rates);
    tcase_add_test(tcase, top_lists_the_five_busiest_clients);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

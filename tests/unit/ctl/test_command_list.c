/* The declaration of each command agrees with its help, from which the manual
 * and the completions are derived. */
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "cli/command_list.h"
#include "tests/run_suite.h"

static const struct tree_group *const groups[] = {
    COMMAND_GROUPS(COMMAND_SKIP, COMMAND_ADDRESS)
};

#define COUNT_TRANSFER(name, word, function) \
    n += command == tree_command_find(&name##_group, word, nullptr);

static int count_functions(const struct tree_command *command)
{
    int n = command->run != nullptr;

    COMMAND_TRANSFERS(COUNT_TRANSFER)
    return n;
}

static void check_command(const struct tree_command *command, const char *page)
{
    char text[64];

    ck_assert_int_eq(count_functions(command), 1);
    if (command->word != nullptr) {
        (void)snprintf(text, sizeof text, " %s", command->word);
        ck_assert_msg(strstr(page, text) != nullptr, "no help for%s", text);
    }
    for (size_t i = 0; i < TREE_OPTIONS_MAX && command->options[i] != nullptr;
         i++) {
        const char *name = command->options[i];

        (void)snprintf(text, sizeof text, "--%.*s", (int)strcspn(name, "="),
                       name);
        ck_assert_msg(name[1] == '\0' || strstr(page, text) != nullptr,
                      "no help for %s", text);
    }
}

START_TEST(each_command_has_help_and_one_function)
{
    const struct tree_group *group = groups[_i];
    const struct tree_command *command = group->subcommands;
    char *page = nullptr;
    size_t size;
    FILE *file = open_memstream(&page, &size);

    ck_assert_ptr_nonnull(group->summary);
    if ((group->flags & TREE_UNPARSED) == 0) {
        ck_assert_ptr_nonnull(group->help);
        (void)fputs(group->help, file);
    }
    if (group->print_help != nullptr) {
        group->print_help(file);
    }
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(strstr(page, "release 0.") == nullptr,
                  "%s: old releases belong in docs/upgrading.md", group->name);
    if (command == nullptr || group->command.run != nullptr) {
        check_command(&group->command, page);
    }
    for (; command != nullptr && command->word != nullptr; command++) {
        check_command(command, page);
    }
    free(page);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("command_list");
    TCase *tcase = tcase_create("command_list");

    tcase_add_loop_test(
        tcase, each_command_has_help_and_one_function, 0,
        (int)(sizeof groups / sizeof(const struct tree_group *)));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

/* Transitions follow the table. */
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "common/state_machine.h"
#include "tests/run_suite.h"

enum door {
    DOOR_OPEN,
    DOOR_CLOSED,
    DOOR_LOCKED
};

static const struct state_machine door = {
    "door",
    { [DOOR_OPEN] = { "open", STATE_BIT(DOOR_CLOSED) },
      [DOOR_CLOSED] = { "closed",
                        STATE_BIT(DOOR_OPEN) | STATE_BIT(DOOR_LOCKED) },
      [DOOR_LOCKED] = { "locked", STATE_BIT(DOOR_CLOSED) } }
};

START_TEST(listed_transitions_are_made)
{
    state_id state = DOOR_OPEN;

    state_move(&door, &state, DOOR_CLOSED);
    state_move(&door, &state, DOOR_LOCKED);
    ck_assert_str_eq(state_name(&door, state), "locked");
}
END_TEST

static const state_id unlisted[] = { DOOR_OPEN, DOOR_LOCKED, 3,
                                     STATES_MAX + DOOR_CLOSED };

START_TEST(other_transitions_abort)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        state_id state = DOOR_OPEN;

        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){ 0, 0 });
        state_move(&door, &state, unlisted[_i]);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("state_machine");
    TCase *tcase = tcase_create("all");

    tcase_add_test(tcase, listed_transitions_are_made);
    tcase_add_loop_test(tcase, other_transitions_abort, 0,
                        sizeof unlisted / sizeof unlisted[0]);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}

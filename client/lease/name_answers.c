#include "client/lease/name_answers.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

void name_answers_add(struct name_answers *answers,
                      const struct name_answer *answer)
{
    answers->items[answers->n_added++ % NAME_ANSWERS] = *answer;
}

static bool is_in_gap(const struct name_answer *answer, const char *name)
{
    return strcmp(answer->name, name) < 0 &&
           (answer->next[0] == '\0' || strcmp(name, answer->next) < 0);
}

int name_answers_find(const struct name_answers *answers,
                      uint64_t lease,
                      const char *name,
                      struct leased_name *ret_what)
{
    for (size_t i = 0; i < NAME_ANSWERS; i++) {
        const struct name_answer *answer = &answers->items[i];

        if (answer->lease != lease) {
            continue;
        }
        if (strcmp(answer->name, name) == 0 && answer->what.ino != 0) {
            *ret_what = answer->what;
            return 0;
        }
        if (strcmp(answer->name, name) == 0 || is_in_gap(answer, name)) {
            return -ENOENT;
        }
    }
    return -EREMOTE;
}

void name_answers_remove(struct name_answers *answers,
                         uint64_t lease,
                         const char *name)
{
    for (size_t i = 0; i < NAME_ANSWERS; i++) {
        struct name_answer *answer = &answers->items[i];

        if (answer->lease == lease && strcmp(answer->name, name) == 0) {
            answer->what.ino = 0;
        }
    }
}

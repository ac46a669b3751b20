#include "common/suggestion.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* Longer words are compared by their start. */
constexpr unsigned WORD_SIZE = 48;

/* A shorter word is a part of too many others. */
constexpr unsigned PART_LENGTH_MIN = 3;

/* One edit costs 2, so that a part ranks between one edit and two. */
constexpr unsigned EDIT_COST = 2;
constexpr unsigned PART_COST = 3;

struct word {
    char letters[WORD_SIZE];
    size_t length;
};

static struct word fold(const char *text)
{
    struct word word = { .length = strnlen(text, WORD_SIZE - 1) };

    for (size_t i = 0; i < word.length; i++) {
        word.letters[i] =
            (char)(text[i] == '-' ? '_' : tolower((unsigned char)text[i]));
    }
    return word;
}

/* The number of insertions, deletions, replacements and swaps of neighbours
 * that turn `a` into `b`: the optimal string alignment distance. */
static size_t count_edits(const struct word *a, const struct word *b)
{
    size_t edits[WORD_SIZE][WORD_SIZE]; /* between the first i and j letters */

    for (size_t i = 0; i <= a->length; i++) {
        for (size_t j = 0; j <= b->length; j++) {
            size_t n = i + j;

            if (i > 0 && j > 0) {
                n = MIN(edits[i - 1][j], edits[i][j - 1]) + 1;
                n = MIN(n, edits[i - 1][j - 1] +
                               (a->letters[i - 1] != b->letters[j - 1]));
            }
            if (i > 1 && j > 1 && a->letters[i - 1] == b->letters[j - 2] &&
                a->letters[i - 2] == b->letters[j - 1]) {
                n = MIN(n, edits[i - 2][j - 2] + 1);
            }
            edits[i][j] = n;
        }
    }
    return edits[a->length][b->length];
}

/* Whether `whole` begins or ends with `part`. */
static bool is_part(const struct word *part, const struct word *whole)
{
    return part->length >= PART_LENGTH_MIN && part->length < whole->length &&
           (memcmp(whole->letters, part->letters, part->length) == 0 ||
            strcmp(whole->letters + whole->length - part->length,
                   part->letters) == 0);
}

void suggestion_offer_as(struct suggestion *suggestion,
                         const char *known,
                         const char *shown)
{
    const struct word a = fold(suggestion->word);
    const struct word b = fold(known);
    size_t n_edits = count_edits(&a, &b);
    size_t cost = EDIT_COST * n_edits;

    if (is_part(&a, &b) || is_part(&b, &a)) {
        cost = MIN(cost, PART_COST);
    } else if (3 * n_edits > MAX(a.length, b.length)) {
        return;
    }
    if (suggestion->text[0] == '\0' || cost < suggestion->cost) {
        suggestion->cost = cost;
        (void)snprintf(suggestion->text, sizeof suggestion->text,
                       " (did you mean '%.64s'?)", shown);
    }
}

void suggestion_offer(struct suggestion *suggestion, const char *known)
{
    suggestion_offer_as(suggestion, known, known);
}

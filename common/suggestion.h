/* Finding the known word that a mistyped one was probably meant to be. */
#pragma once

#include <stddef.h>

/* Set `word` and zero the rest, offer each known word, then print `text`. */
struct suggestion {
    const char *word; /* borrowed: what the user typed */
    /* " (did you mean 'status'?)", or "" if no known word is similar */
    char text[96];
    size_t cost; /* private: of the word in `text` */
};

/* Consider a known word. It is similar if at most a third of its letters
 * differ, or if one word begins or ends with the other. Case and the choice of
 * '-' or '_' do not count. Of equally similar words the first is kept. */
void suggestion_offer(struct suggestion *suggestion, const char *known);

/* As suggestion_offer(), but suggest `shown` in place of `known`. */
void suggestion_offer_as(struct suggestion *suggestion,
                         const char *known,
                         const char *shown);

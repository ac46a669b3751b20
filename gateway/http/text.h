/* Functions for strings, and a string that grows in an arena:
 *
 *     struct text text = { .arena = arena };
 *
 *     text_add(&text, "a");
 *     text_printf(&text, "%d", 1);
 *     puts(text_get(&text));
 */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "common/memory/arena.h"
#include "common/text/match.h"

struct text {
    struct arena *arena; /* borrowed */
    char *data;          /* in the arena; NULL while nothing was added */
    size_t size;         /* without the NUL that follows the data */
    size_t capacity;
};

void text_add(struct text *text, const char *string);
void text_add_char(struct text *text, char c);
void text_add_bytes(struct text *text, const void *data, size_t size);
void text_printf(struct text *text, const char *format, ...) PRINTF_LIKE(2, 3);

/* The string so far, never NULL. Valid until more is added. */
const char *text_get(const struct text *text);

/* Return a copy in lower case. */
char *text_lower(struct arena *arena, const char *string);

/* Return a copy without the bytes at both ends that are in `ignored`. */
char *text_trim(struct arena *arena, const char *string, const char *ignored);

#include "gateway/http/text.h"

#include <ctype.h>
#include <string.h>

constexpr unsigned CAPACITY_MIN = 512;

static void grow(struct text *text, size_t needed)
{
    size_t capacity = text->capacity > 0 ? 2 * text->capacity : CAPACITY_MIN;
    char *data;

    if (capacity < needed) {
        capacity = needed;
    }
    data = arena_reserve(text->arena, capacity);
    if (text->size > 0) {
        memcpy(data, text->data, text->size);
    }
    text->data = data;
    text->capacity = capacity;
}

void text_add_bytes(struct text *text, const void *data, size_t size)
{
    if (size == 0) {
        return;
    }
    if (size >= text->capacity - text->size) {
        grow(text, text->size + size + 1);
    }
    memcpy(text->data + text->size, data, size);
    text->size += size;
    text->data[text->size] = '\0';
}

void text_add(struct text *text, const char *string)
{
    text_add_bytes(text, string, strlen(string));
}

void text_add_char(struct text *text, char c)
{
    text_add_bytes(text, &c, 1);
}

void text_printf(struct text *text, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    text_add(text, arena_vprintf(text->arena, format, args));
    va_end(args);
}

const char *text_get(const struct text *text)
{
    return text->data != nullptr ? text->data : "";
}

char *text_lower(struct arena *arena, const char *string)
{
    char *lower = arena_strdup(arena, string);

    for (char *c = lower; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    return lower;
}

char *text_trim(struct arena *arena, const char *string, const char *ignored)
{
    const char *start = string + strspn(string, ignored);
    size_t size = strlen(start);

    while (size > 0 && strchr(ignored, start[size - 1]) != nullptr) {
        size--;
    }
    return arena_copy(arena, start, size);
}

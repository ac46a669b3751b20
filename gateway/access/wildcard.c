#include "gateway/access/wildcard.h"

#include <string.h>
#include <strings.h>

/* How much a search by the C library covers in the time of one comparison. */
constexpr unsigned SEARCH_BYTES_PER_STEP = 8;

struct variable {
    const char *name;
    const char *value; /* NULL: the user's name */
};

static const struct variable variables[] = {
    { "${aws:username}", nullptr },
    { "${aws:userid}", nullptr },
    { "${*}", "*" },
    { "${?}", "?" },
    { "${$}", "$" },
    { nullptr, nullptr },
};

/* The variable that `pattern` starts with, or NULL. */
static const struct variable *find_variable(const char *pattern)
{
    if (*pattern != '$') {
        return nullptr;
    }
    for (const struct variable *v = variables; v->name != nullptr; v++) {
        if (strncasecmp(pattern, v->name, strlen(v->name)) == 0) {
            return v;
        }
    }
    return nullptr;
}

/* Skip one UTF-8 character of a text that is not empty. */
static const char *skip_character(const char *text)
{
    do {
        text++;
    } while ((*text & 0xc0) == 0x80);
    return text;
}

/* If the first element of the pattern, which is not a star, matches the start
 * of the text, advance both. */
static bool match_element(const char **pattern,
                          const char **text,
                          const struct wildcard_syntax *syntax)
{
    const struct variable *variable =
        syntax->has_variables ? find_variable(*pattern) : nullptr;
    const char *literal = *pattern;
    size_t size = 1;

    if (**pattern == '\0' || **text == '\0') {
        return false;
    }
    if (**pattern == '?' && syntax->has_wildcards) {
        *pattern += 1;
        *text = skip_character(*text);
        return true;
    }
    if (variable != nullptr) {
        literal = variable->value != nullptr ? variable->value : syntax->user;
        if (literal == nullptr) {
            return false;
        }
        size = strlen(literal);
    }
    if ((syntax->ignores_case ? strncasecmp(*text, literal, size)
                              : strncmp(*text, literal, size)) != 0) {
        return false;
    }
    *pattern += variable != nullptr ? strlen(variable->name) : 1;
    *text += size;
    return true;
}

static bool spend(const struct wildcard_syntax *syntax, size_t n_steps)
{
    if (syntax->n_steps_left == nullptr) {
        return true;
    }
    *syntax->n_steps_left -= (int64_t)n_steps;
    return *syntax->n_steps_left >= 0;
}

/* The first position from `text` to `end` at which the pattern after a star may
 * match, or NULL. */
static const char *find_candidate(const char *pattern,
                                  const char *text,
                                  const char *end,
                                  const struct wildcard_syntax *syntax)
{
    size_t size = syntax->ignores_case ? 0 : strcspn(pattern, "*?$");
    const char *found;

    if (size <= (size_t)(end - text) && pattern[size] == '\0') {
        text = end - size;
    }
    found = memmem(text, (size_t)(end - text), pattern, size);
    size += (size_t)((found != nullptr ? found : end) - text);
    return spend(syntax, 1 + size / SEARCH_BYTES_PER_STEP) ? found : nullptr;
}

/* After a mismatch, only the last star has to take more of the text: whatever
 * an earlier star could take, the last one can take as well. */
bool wildcard_match(const char *pattern,
                    const char *text,
                    const struct wildcard_syntax *syntax)
{
    const char *after_star = nullptr;
    const char *star_end =
        nullptr; /* of the text that the last star has taken */
    const char *end = nullptr;

    while ((*pattern != '\0' || *text != '\0') && spend(syntax, 1)) {
        if (*pattern == '*' && syntax->has_wildcards) {
            after_star = pattern + 1;
        } else if (match_element(&pattern, &text, syntax)) {
            continue;
        } else if (after_star == nullptr || *star_end == '\0') {
            return false;
        } else {
            text = skip_character(star_end);
        }
        if (end == nullptr) {
            end = text + strlen(text);
            (void)spend(syntax, (size_t)(end - text) / SEARCH_BYTES_PER_STEP);
        }
        pattern = after_star;
        text = star_end = find_candidate(pattern, text, end, syntax);
        if (text == nullptr) {
            return false;
        }
    }
    return *pattern == '\0' && *text == '\0';
}

bool wildcard_match_any_case(const char *pattern, const char *text)
{
    static const struct wildcard_syntax syntax = { .has_wildcards = true,
                                                   .ignores_case = true };

    return wildcard_match(pattern, text, &syntax);
}

bool wildcard_variables_are_known(const char *pattern)
{
    while ((pattern = strstr(pattern, "${")) != nullptr) {
        const struct variable *variable = find_variable(pattern);

        if (variable == nullptr) {
            return false;
        }
        pattern += strlen(variable->name);
    }
    return true;
}

#include "common/config.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <ini.h>

/* A key that has been set, to find duplicates. */
struct seen_key {
    struct seen_key *next; /* owned */
    char text[];           /* section, '\n', name */
};

struct reader {
    const char *path;              /* borrowed */
    const struct config_key *keys; /* borrowed */
    size_t n_keys;
    void *target;          /* borrowed */
    struct errmsg *msg;    /* borrowed */
    FILE *file;            /* owned */
    struct seen_key *seen; /* owned list */
    unsigned line;         /* the current line, from 1 */
    int rc;                /* the first error; later ones are ignored */
};

/* Record an error at the current line, unless there is one already. */
static void fail_at(struct reader *reader, int rc, const char *what)
{
    if (reader->rc == 0) {
        reader->rc = rc;
        errmsg_set(reader->msg, "%s:%u: %s", reader->path, reader->line, what);
    }
}

/* ------------------------------------------------------------------ lines */

/* Pass libinih a line, as fgets() would. Leading blanks are removed, because
 * libinih would take the line for a continuation. A line that it would split is
 * rejected. */
static char *next_line(char *buffer, int size, void *context)
{
    struct reader *reader = context;
    char *line = NULL;
    char what[64];
    size_t capacity = 0;
    ssize_t length;
    size_t skip;

    if (reader->rc != 0) {
        return NULL;
    }
    length = getline(&line, &capacity, reader->file);
    if (length < 0) {
        if (ferror(reader->file)) {
            reader->rc = -EIO;
            errmsg_set(reader->msg, "%s: cannot be read: %s", reader->path,
                       err_text(errno));
        }
        free(line);
        return NULL;
    }
    reader->line++;
    skip = strspn(line, " \t");
    if (strlen(line) != (size_t)length) {
        fail_at(reader, -EINVAL, "the line contains a NUL byte");
    } else if ((size_t)length - skip >= (size_t)size) {
        (void)snprintf(what, sizeof what,
                       "the line is longer than %d characters", size - 2);
        fail_at(reader, -EINVAL, what);
    } else {
        memcpy(buffer, line + skip, (size_t)length - skip + 1);
    }
    free(line);
    return reader->rc == 0 ? buffer : NULL;
}

/* ------------------------------------------------------------------- keys */

/* Whether `name` is the section of the key, or one of its numbered sections;
 * `*ret_suffix` then is what follows the prefix. */
static bool is_section(const char *section,
                       const char *name,
                       const char **ret_suffix)
{
    size_t length = strlen(section);

    if (length > 0 && section[length - 1] == ' ') {
        *ret_suffix = name + strnlen(name, length);
        return strncmp(section, name, length) == 0 && **ret_suffix != '\0';
    }
    *ret_suffix = "";
    return strcmp(section, name) == 0;
}

/* Find a key, or record an error and return NULL. */
static const struct config_key *find_key(struct reader *reader,
                                         const char *section,
                                         const char *name,
                                         const char **ret_suffix)
{
    char what[256];
    bool has_section = false;

    for (size_t i = 0; i < reader->n_keys; i++) {
        if (!is_section(reader->keys[i].section, section, ret_suffix)) {
            continue;
        }
        has_section = true;
        if (strcmp(reader->keys[i].name, name) == 0) {
            return &reader->keys[i];
        }
    }
    if (has_section) {
        (void)snprintf(what, sizeof what, "unknown key '%s' in section [%s]",
                       name, section);
    } else if (*section == '\0') {
        (void)snprintf(what, sizeof what, "key '%s' before any [section]",
                       name);
    } else {
        (void)snprintf(what, sizeof what, "unknown section [%s]", section);
    }
    fail_at(reader, -EINVAL, what);
    return NULL;
}

/* Remember that the key has been given. Errors: -EEXIST, -ENOMEM */
static int remember(struct reader *reader,
                    const char *section,
                    const char *name)
{
    size_t size = strlen(section) + strlen(name) + 2;
    struct seen_key *key = malloc(sizeof *key + size);

    if (key == NULL) {
        return -ENOMEM;
    }
    (void)snprintf(key->text, size, "%s\n%s", section, name);
    for (const struct seen_key *s = reader->seen; s != NULL; s = s->next) {
        if (strcmp(s->text, key->text) == 0) {
            free(key);
            return -EEXIST;
        }
    }
    key->next = reader->seen;
    reader->seen = key;
    return 0;
}

/* libinih's handler: 1 is success. */
static int take(void *context,
                const char *section,
                const char *name,
                const char *value)
{
    struct reader *reader = context;
    const struct config_key *key;
    const char *suffix = "";
    struct errmsg msg = { "" };
    char what[sizeof msg.text + 64];
    int rc;

    if (reader->rc != 0) {
        return 0;
    }
    key = find_key(reader, section, name, &suffix);
    if (key == NULL) {
        return 0;
    }
    rc = remember(reader, section, name);
    if (rc == -EEXIST) {
        (void)snprintf(what, sizeof what, "key '%s' is given twice in [%s]",
                       name, section);
        fail_at(reader, -EINVAL, what);
        return 0;
    }
    if (rc == 0) {
        rc = key->set(reader->target, suffix, value, &msg);
    }
    if (rc != 0) {
        (void)snprintf(what, sizeof what, "%s: %s", name,
                       msg.text[0] != '\0' ? msg.text : err_text(rc));
        fail_at(reader, rc, what);
        return 0;
    }
    return 1;
}

static void reader_close(struct reader *reader)
{
    while (reader->seen != NULL) {
        struct seen_key *next = reader->seen->next;

        free(reader->seen);
        reader->seen = next;
    }
    if (reader->file != NULL) {
        (void)fclose(reader->file);
    }
}

static int reader_open(struct reader *reader)
{
    struct stat st;
    int rc;

    reader->file = fopen(reader->path, "re");
    if (reader->file == NULL || fstat(fileno(reader->file), &st) != 0) {
        rc = -errno;
    } else {
        rc = S_ISDIR(st.st_mode) ? -EISDIR : 0;
    }
    if (rc != 0) {
        errmsg_set(reader->msg, "%s: cannot be read: %s", reader->path,
                   err_text(rc));
    }
    return rc;
}

int config_read(const char *path,
                const struct config_key *keys,
                size_t n_keys,
                void *target,
                struct errmsg *msg)
{
    struct reader reader = { .path = path,
                             .keys = keys,
                             .n_keys = n_keys,
                             .target = target,
                             .msg = msg };
    int bad_line;
    int rc = reader_open(&reader);

    if (rc == 0) {
        bad_line = ini_parse_stream(next_line, &reader, take, &reader);
        if (bad_line < 0) {
            fail_at(&reader, -ENOMEM, err_text(ENOMEM));
        } else if (bad_line > 0 &&
                   (reader.rc == 0 || (unsigned)bad_line < reader.line)) {
            /* libinih continues after a syntax error and returns its line
             * number at the end. */
            reader.rc = 0;
            reader.line = (unsigned)bad_line;
            fail_at(&reader, -EINVAL,
                    "syntax error: expected [section], 'key = value' or '# "
                    "comment'");
        }
        rc = reader.rc;
    }
    reader_close(&reader);
    return rc;
}

#include "storaged/journal.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

/* The source location would be this file for all entries. */
#define SD_JOURNAL_SUPPRESS_LOCATION
#include <systemd/sd-journal.h>

#define SOCKET_PATH "/run/systemd/journal/socket"
#define KEY_LETTERS "abcdefghijklmnopqrstuvwxyz0123456789_"

/* Including the four standard fields. */
constexpr unsigned FIELDS_MAX = 4 + JOURNAL_PAIRS_MAX;

struct entry {
    struct iovec fields[FIELDS_MAX]; /* owned: NAME=value */
    unsigned n_fields;               /* used elements of `fields` */
    bool lacks_memory;               /* a field is missing for lack of memory */
};

static void add(struct entry *entry, const char *format, ...) PRINTF_LIKE(2, 3);

/* Add a field, its name in capitals, if there is room. */
static void add(struct entry *entry, const char *format, ...)
{
    va_list args;
    char *field;
    int size;

    if (entry->n_fields == FIELDS_MAX) {
        return;
    }
    va_start(args, format);
    size = vasprintf(&field, format, args);
    va_end(args);
    if (size < 0) {
        entry->lacks_memory = true;
        return;
    }
    for (char *c = field; *c != '='; c++) {
        *c = (char)toupper((unsigned char)*c);
    }
    entry->fields[entry->n_fields++] = (struct iovec){ field, (size_t)size };
}

/* The first word of `text` that begins with a key and '=', or its end. */
static const char *find_pair(const char *text)
{
    while (*text != '\0') {
        size_t key_size = strspn(text, KEY_LETTERS);

        if (key_size > 0 && text[key_size] == '=') {
            break;
        }
        text += strcspn(text, " ");
        text += strspn(text, " ");
    }
    return text;
}

/* Returns where the value ends. */
static const char *add_pair(struct entry *entry, const char *pair)
{
    size_t key_size = strcspn(pair, "=");
    bool is_quoted = pair[key_size + 1] == '"';
    const char *value = pair + key_size + (is_quoted ? 2 : 1);
    size_t size = strcspn(value, is_quoted ? "\"" : " ");

    add(entry, "GABION_%.*s=%.*s", (int)key_size, pair, (int)size, value);
    return value + size;
}

int journal_send(int priority, const char *message)
{
    struct entry entry = { .n_fields = 0 };
    const char *pair = find_pair(message);
    int event_size = (int)(pair - message) - (*pair != '\0' ? 1 : 0);
    int rc;

    /* Without the socket, as in a chroot, libsystemd drops the entry and
     * returns 0. */
    if (access(SOCKET_PATH, W_OK) != 0) {
        return -errno;
    }
    add(&entry, "MESSAGE=%s", message);
    add(&entry, "PRIORITY=%d", priority);
    add(&entry, "SYSLOG_FACILITY=%d", LOG_FAC(LOG_DAEMON));
    if (event_size > 0) {
        add(&entry, "GABION_EVENT=%.*s", event_size, message);
    }
    while (*pair != '\0') {
        pair = find_pair(add_pair(&entry, pair));
    }
    rc = entry.lacks_memory
             ? -ENOMEM
             : sd_journal_sendv(entry.fields, (int)entry.n_fields);
    for (unsigned i = 0; i < entry.n_fields; i++) {
        free(entry.fields[i].iov_base);
    }
    return rc;
}

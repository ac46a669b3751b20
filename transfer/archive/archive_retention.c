#include "transfer/archive/archive_retention.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/meta/grace.h"
#include "common/checksum.h"

struct line {
    char text[96];
};

static struct line encode(const struct archive_retention *retention)
{
    struct line line;
    size_t size = (size_t)snprintf(
        line.text, sizeof line.text, "%016" PRIx64 " %zu %" PRIu32 " %" PRId64,
        retention->source, retention->n_kept, retention->spared_number,
        retention->spared_until_ms);

    (void)snprintf(line.text + size, sizeof line.text - size,
                   " %08" PRIx32 "\n", checksum_crc32c(line.text, size));
    return line;
}

/* The result is zeroed if the line is damaged. */
static struct archive_retention decode(const char *line)
{
    struct archive_retention retention;
    char *next;

    retention.source = strtoull(line, &next, 16);
    retention.n_kept = strtoul(next, &next, 10);
    retention.spared_number = (uint32_t)strtoul(next, &next, 10);
    retention.spared_until_ms = strtoll(next, nullptr, 10);
    return strcmp(encode(&retention).text, line) == 0
               ? retention
               : (struct archive_retention){ 0 };
}

/* The line is empty if the file cannot be read. */
static int load(struct store *store, struct line *ret_line, struct errmsg *msg)
{
    struct store_buffer file = { 0 };
    int rc = store->get(store, ARCHIVE_RETENTION_NAME,
                        sizeof ret_line->text - 1, &file, msg);

    *ret_line = (struct line){ "" };
    if (rc == 0 && file.size > 0) {
        assert(file.size < sizeof ret_line->text);
        memcpy(ret_line->text, file.data, file.size);
    }
    free(file.data);
    return store_is_file_error(rc) ? 0 : rc;
}

/* A bucket may forbid overwriting. Losing the file only prolongs the grace. */
static int save(struct store *store, const char *line, struct errmsg *msg)
{
    int rc = store->put(store, ARCHIVE_RETENTION_NAME, line, strlen(line), msg);

    if (rc != -EEXIST) {
        return rc;
    }
    rc = store->remove(store, ARCHIVE_RETENTION_NAME, msg);
    return rc != 0 ? rc
                   : store->put(store, ARCHIVE_RETENTION_NAME, line,
                                strlen(line), msg);
}

int archive_retention_update(struct store *store,
                             const struct archive_retention_request *request,
                             struct archive_retention *ret_retention,
                             struct errmsg *msg)
{
    const int64_t end_ms = request->now_ms + RETENTION_GRACE_MS;
    struct archive_retention retention;
    struct line old;
    int rc = load(store, &old, msg);

    assert(request->n_kept > 0 && request->source != 0);
    if (rc != 0) {
        return rc;
    }
    retention = decode(old.text);
    if (retention.source != request->source ||
        retention.n_kept > request->n_kept) {
        retention.spared_number = request->last_number;
        retention.spared_until_ms = end_ms;
    }
    retention.source = request->source;
    retention.n_kept = request->n_kept;
    /* A clock that was ahead must not suspend the retention for years. */
    retention.spared_until_ms = MIN(retention.spared_until_ms, end_ms);
    if (request->skips_grace ||
        request->now_ms - request->lag_ms >= retention.spared_until_ms ||
        retention.spared_number == 0) {
        retention.spared_number = 0;
        retention.spared_until_ms = 0;
    }
    *ret_retention = retention;
    return strcmp(encode(&retention).text, old.text) != 0
               ? save(store, encode(&retention).text, msg)
               : 0;
}

/* A zeroed record belongs to no source. */
int archive_retention_suspend(struct store *store, struct errmsg *msg)
{
    const struct archive_retention none = { 0 };
    struct line old;
    int rc = load(store, &old, msg);

    return rc == 0 && decode(old.text).source != 0
               ? save(store, encode(&none).text, msg)
               : rc;
}

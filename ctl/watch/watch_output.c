#include "ctl/watch/watch_output.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/output/json.h"
#include "cli/output/type_text.h"
#include "cluster/meta/ino.h"
#include "common/control_char.h"
#include "common/text/time_text.h"
#include "common/text/utf8.h"

const char *watch_output_kind_name(enum feed_kind kind)
{
    static const char *const names[] = {
        [FEED_CREATE] = "create", [FEED_DELETE] = "delete",
        [FEED_MOVE] = "move",     [FEED_MODIFY] = "modify",
        [FEED_ATTRIB] = "attrib", [FEED_CLOSE_WRITE] = "close-write",
        [FEED_GAP] = "gap",
    };

    return names[kind];
}

static struct time_text format_time(int64_t ns)
{
    int64_t ms = MAX(ns, 0) / 1000000;
    struct time_text out = time_text("%FT%T", ms / 1000);
    size_t n = strlen(out.text);

    (void)snprintf(out.text + n, sizeof out.text - n, ".%03dZ",
                   (int)(ms % 1000));
    return out;
}

static const char *path_of(const struct feed_name *name)
{
    return name->path[0] != '\0' ? name->path : ".";
}

/* Describe errno. */
static int fail(struct errmsg *msg)
{
    int rc = -errno;

    errmsg_set(msg, "cannot write to standard output: %s", err_text(rc));
    return rc == -EPIPE || rc == -EINTR ? rc : -EIO;
}

static int flush(FILE *file, struct errmsg *msg)
{
    int rc = fflush(file) != 0 || ferror(file) != 0 ? fail(msg) : 0;

    clearerr(file);
    return rc;
}

/* -------------------------------------------------------------------- text */

/* Other users choose these texts, which must neither forge a line or a field
 * nor control the terminal. The escapes are those of path_print(). */
static void print_escaped(const char *text, char separator, FILE *file)
{
    while (*text != '\0') {
        size_t size = utf8_char_size(text);

        if (size == 0 || control_char_size(text) > 0 || *text == '\\' ||
            *text == separator) {
            (void)fprintf(file, "\\%03o", (unsigned char)*text);
            text++;
        } else {
            (void)fwrite(text, 1, size, file);
            text += size;
        }
    }
}

static void print_path(const struct feed_name *name, mode_t type, FILE *file)
{
    print_escaped(path_of(name), '>', file);
    (void)fputs(type == S_IFDIR ? "/" : "", file);
}

static void print_change(const struct feed_event *event, FILE *file)
{
    (void)fprintf(file, "%s ", format_time(event->time_ns).text);
    print_escaped(event->host, ' ', file);
    (void)fprintf(file, ":%" PRIu64 " %s ", event->client,
                  watch_output_kind_name(event->kind));
    if (event->kind == FEED_MOVE) {
        print_path(&event->from, event->type, file);
        (void)fputs(" -> ", file);
    }
    print_path(&event->at, event->type, file);
    (void)fputc('\n', file);
}

/* -------------------------------------------------------------------- JSON */

static void put_inode(json_t **object, const char *key, uint64_t ino)
{
    if (ino != 0) {
        json_put(object, key, json_uint(ino_to_st_ino(ino)));
    }
}

static json_t *event_json(const struct feed_event *event)
{
    json_t *object =
        json_pack("{s:s}", "event", watch_output_kind_name(event->kind));

    if (event->kind == FEED_GAP) {
        return object;
    }
    json_put(&object, "path", json_text(path_of(&event->at)));
    if (event->kind == FEED_MOVE) {
        json_put(&object, "from", json_text(path_of(&event->from)));
        put_inode(&object, "from_parent", event->from.parent);
    }
    json_put(&object, "type", json_string(type_text(event->type)));
    put_inode(&object, "inode", event->ino);
    put_inode(&object, "parent", event->at.parent);
    put_inode(&object, "replaced", event->replaced);
    if (event->kind == FEED_CREATE) {
        json_put(&object, "complete", json_boolean(event->is_complete));
    }
    if (event->is_open) {
        json_put(&object, "open", json_true());
    }
    if (event->kind == FEED_CREATE || event->kind == FEED_DELETE) {
        json_put(&object, "moved", json_boolean(event->is_moved));
    }
    if (event->type == S_IFREG &&
        (event->is_published || event->kind >= FEED_MODIFY)) {
        json_put(&object, "size", json_uint(event->size));
    }
    json_put(&object, "time", json_string(format_time(event->time_ns).text));
    json_put(&object, "host", json_text(event->host));
    json_put(&object, "client", json_uint(event->client));
    json_put(
        &object, "change",
        json_sprintf("%" PRIu32 "-%" PRIu64, event->shard, event->position));
    return object;
}

/* ------------------------------------------------------------------- lines */

int watch_output_event(const struct tree_call *call,
                       const struct feed_event *event,
                       struct errmsg *msg)
{
    if (call->json) {
        json_print(event_json(event), call->file);
    } else if (event->kind == FEED_GAP) {
        (void)fputs("- - gap (changes were missed: scan the files again)\n",
                    call->file);
    } else {
        print_change(event, call->file);
    }
    return flush(call->file, msg);
}

int watch_output_cursor(const struct tree_call *call,
                        const char *line,
                        struct errmsg *msg)
{
    if (call->json) {
        json_print(json_pack("{s:s, s:s}", "event", "cursor", "cursor", line),
                   call->file);
    } else {
        (void)fprintf(call->file, "- - cursor %s\n", line);
    }
    return flush(call->file, msg);
}

int watch_output_ready(const struct tree_call *call, struct errmsg *msg)
{
    if (call->json) {
        json_print(json_pack("{s:s}", "event", "ready"), call->file);
    } else {
        (void)fputs("gabion: ready: all further changes will be printed\n",
                    stderr);
    }
    return flush(call->file, msg);
}

int watch_output_unreachable(const struct tree_call *call,
                             size_t n_shards,
                             struct errmsg *msg)
{
    if (call->json) {
        json_print(n_shards > 0
                       ? json_pack("{s:s, s:o}", "event", "unreachable",
                                   "shards", json_uint(n_shards))
                       : json_pack("{s:s}", "event", "reachable"),
                   call->file);
    } else if (n_shards > 0) {
        (void)fprintf(
            stderr, "gabion: changes are delayed, because %zu %s unreachable\n",
            n_shards, n_shards == 1 ? "shard is" : "shards are");
    } else {
        (void)fputs("gabion: all shards are reachable again\n", stderr);
    }
    return flush(call->file, msg);
}

int watch_output_sync(const struct tree_call *call, struct errmsg *msg)
{
    /* Pipes and terminals give these two errors. */
    return fdatasync(fileno(call->file)) == 0 || errno == EINVAL ||
                   errno == EROFS
               ? 0
               : fail(msg);
}

bool watch_output_is_closed(const struct tree_call *call)
{
    struct pollfd output = { .fd = fileno(call->file) };

    return poll(&output, 1, 0) > 0;
}

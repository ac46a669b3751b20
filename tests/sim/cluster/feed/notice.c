#include "tests/sim/cluster/feed/notice.h"

#include <jansson.h>
#include <string.h>

#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/run/report.h"

static char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return sim_format("%s", text != nullptr ? text : "");
}

static ino_t inode_of(const json_t *object, const char *key)
{
    return (ino_t)json_integer_value(json_object_get(object, key));
}

static struct notice_name name_of(const char *root,
                                  const char *path,
                                  ino_t parent)
{
    struct notice_name name = { parent, root, "" };

    if (strcmp(path, ".") != 0) {
        name.path = sim_format("%s/%s", root, path);
        name.name = strrchr(name.path, '/') + 1;
    }
    return name;
}

static int64_t time_of(const char *text)
{
    struct tm utc = { 0 };
    const char *ms = strptime(text, "%FT%T.", &utc);

    return ms != nullptr ? timegm(&utc) * SECOND - EPOCH_NS +
                               (strtol(ms, nullptr, 10) + 1) * MILLISECOND
                         : 0;
}

struct notice *notice_parse(const char *root, const char *line)
{
    static const char *const kinds[N_NOTICE_KINDS] = {
        "create", "delete", "move",  "modify",      "attrib",    "close-write",
        "gap",    "cursor", "ready", "unreachable", "reachable",
    };
    json_t *object = json_loads(line, 0, nullptr);
    struct notice *notice = sim_alloc(sizeof *notice);
    const char *kind = text_of(object, "event");

    *notice = (struct notice){
        .line = line,
        .at =
            name_of(root, text_of(object, "path"), inode_of(object, "parent")),
        .from = name_of(root, text_of(object, "from"),
                        inode_of(object, "from_parent")),
        .ino = inode_of(object, "inode"),
        .replaced = inode_of(object, "replaced"),
        .is_directory = strcmp(text_of(object, "type"), "directory") == 0,
        .is_complete = json_is_true(json_object_get(object, "complete")),
        .host = text_of(object, "host"),
        .change = text_of(object, "change"),
        .cursor = text_of(object, "cursor"),
        .seen_ns = now_ns(),
        .made_ns = time_of(text_of(object, "time")),
    };
    json_decref(object);
    while (strcmp(kind, kinds[notice->kind]) != 0) {
        if (++notice->kind == N_NOTICE_KINDS) {
            sim_fail("garbled event", "%s", line);
        }
    }
    report_count("feed.%s", kind);
    return notice;
}

#include "cli/failure.h"

#include <jansson.h>
#include <string.h>

#include "common/text/utf8.h"

static const struct code {
    const char *name;
    int rc;
} codes[] = {
    { "usage", -EINVAL },
    { "unreachable", -EHOSTUNREACH },
    { "not_found", -ENOENT },
    { "exists", -EEXIST },
    { "denied", -EACCES },
    { "not_permitted", -EPERM },
    { "no_space", -ENOSPC },
    { "over_limit", -EDQUOT },
    { "too_few_nodes", -ERR_TOO_WIDE },
    { "failed", -EIO }, /* ends every search */
};

void failure_print(int rc, struct errmsg msg, FILE *file)
{
    const struct code *code = codes;
    json_t *object;

    while (code->rc != rc && code->rc != -EIO) {
        code++;
    }
    utf8_replace_invalid(msg.text);
    object = json_pack("{s:s, s:s}", "error", code->name, "message", msg.text);
    if (json_dumpf(object, file, JSON_COMPACT) != 0) {
        (void)fputs(msg.text, file); /* out of memory */
    }
    (void)fputc('\n', file);
    json_decref(object);
}

int failure_parse(const char *line, struct errmsg *msg)
{
    json_t *object = json_loads(line, 0, nullptr);
    const struct code *code = codes;
    const char *name = "";

    if (json_unpack(object, "{s:s, s:s}", "error", &name, "message", &line) !=
        0) {
        name = "";
    }
    while (strcmp(code->name, name) != 0 && code->rc != -EIO) {
        code++;
    }
    errmsg_set(msg, "%s", line);
    json_decref(object);
    return code->rc;
}

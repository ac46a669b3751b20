#include "transfer/minio/conversion.h"

#include <errno.h>
#include <string.h>

#include "gateway/protocol/encoding.h"
#include "transfer/s3/document.h"

void conversion_note(struct conversion *conversion, const char *format, ...)
{
    va_list args;
    bool is_utf8;
    char *note;

    va_start(args, format);
    note = arena_vprintf(conversion->arena, format, args);
    va_end(args);
    is_utf8 = utf8_is_valid(note);
    for (unsigned char *c = (unsigned char *)note; *c != '\0'; c++) {
        if (*c < ' ' || *c == 0x7f || (*c > 0x7f && !is_utf8)) {
            *c = '?';
        }
    }
    text_printf(&conversion->notes, "%s\n", note);
}

const char *conversion_take(struct conversion *conversion, const char *name)
{
    const char *text =
        json_string_value(json_object_get(conversion->files, name));

    if (text != nullptr) {
        text = arena_strdup(conversion->arena, text);
        (void)json_object_del(conversion->files, name);
    }
    return text;
}

int conversion_take_json(struct conversion *conversion,
                         const char *name,
                         json_t **ret_json)
{
    const char *text = conversion_take(conversion, name);
    json_error_t error;

    *ret_json = text != nullptr ? json_loads(text, 0, &error) : nullptr;
    if (*ret_json != nullptr) {
        (void)document_keep(conversion->arena, *ret_json);
    }
    /* Jansson's message would quote the text, which may be a secret key. */
    if (text != nullptr && !json_is_object(*ret_json)) {
        errmsg_set(conversion->msg,
                   "%s in the export is not a valid JSON object", name);
        return -EINVAL;
    }
    return 0;
}

const char *conversion_member(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text != nullptr ? text : "";
}

void conversion_write_policy(struct conversion *conversion,
                             const char *key,
                             const json_t *policy)
{
    const json_t *statements = json_object_get(policy, "Statement");

    text_printf(&conversion->text,
                "%s = {\"Version\": \"2012-10-17\", \"Statement\": [", key);
    for (size_t i = 0; i < json_array_size(statements); i++) {
        text_printf(&conversion->text, "%s\n    %s", i > 0 ? "," : "",
                    document_print(conversion->arena,
                                   json_array_get(statements, i), 0));
    }
    text_add(&conversion->text, "]}\n");
}

int conversion_run(struct conversion *conversion)
{
    struct text file = { .arena = conversion->arena };
    size_t n_files = json_object_size(conversion->files);
    const char *name;
    json_t *value;
    int rc;

    conversion->text.arena = conversion->notes.arena = conversion->arena;
    rc = conversion_add_users(conversion);
    rc = rc != 0 ? rc : conversion_add_buckets(conversion);
    if (rc != 0) {
        return rc;
    }
    if (n_files > 0 && json_object_size(conversion->files) == n_files) {
        errmsg_set(conversion->msg, "this is no export of MinIO's users or "
                                    "buckets: see gabion s3 --help");
        return -EINVAL;
    }
    json_object_foreach (conversion->files, name, value) {
        conversion_note(
            conversion,
            "file %s: not carried, because Gabion has no such setting", name);
    }
    text_add(&file, "# Converted from MinIO, for gabion s3 apply. This file "
                    "has secret keys.\n#\n");
    for (const char *note = text_get(&conversion->notes); *note != '\0';
         note = strchr(note, '\n') + 1) {
        text_printf(&file, "# %.*s\n", (int)strcspn(note, "\n"), note);
    }
    text_add(&file, text_get(&conversion->text));
    conversion->text = file;
    return 0;
}

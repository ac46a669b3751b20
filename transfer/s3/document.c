#include "transfer/s3/document.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/text_file.h"

#include "gateway/access/bucket_policy.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/xml_schema.h"
#include "gateway/protocol/xml_writer.h"

#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
#define WORD    LETTERS "0123456789_"

static void release_json(void *json)
{
    json_decref(json);
}

json_t *document_keep(struct arena *arena, json_t *json)
{
    assert(json != nullptr);
    arena_defer(arena, release_json, json);
    return json;
}

char *document_print(struct arena *arena, const json_t *json, size_t flags)
{
    char *text = json_dumps(json, flags | JSON_ENCODE_ANY);

    assert(text != nullptr);
    arena_defer(arena, free, text);
    return text;
}

json_t *document_list(struct arena *arena, json_t *json)
{
    if (json_is_array(json)) {
        return json;
    }
    return document_keep(arena, json != nullptr ? json_pack("[O]", json)
                                                : json_array());
}

bool document_parse_time(struct arena *arena, const char *text, int64_t *ret_ms)
{
    static const char *const endings[] = { "", "Z", ":00Z", "T00:00:00Z" };

    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
        char *full = arena_printf(arena, "%s%s", text, endings[i]);
        char *blank = strchr(full, ' ');

        if (blank != nullptr) {
            *blank = 'T';
        }
        if (date_parse_iso_ms(full, ret_ms) && *ret_ms >= MS_PER_S) {
            return true;
        }
    }
    return false;
}

static int fail_at(const struct document *document,
                   unsigned n_lines,
                   const char *reason)
{
    errmsg_set(document->file->msg, "%s:%u: %s", document->path,
               document->line + n_lines, reason);
    return -EINVAL;
}

/* Find the first word of `reason` that is a whole string or name after `from`.
 * Returns `from` if there is none. */
static const char *find_word(const char *from, const char *reason)
{
    for (; *reason != '\0'; reason += strspn(reason, " ")) {
        size_t size = strcspn(reason, " ");
        const char *word = reason + (*reason == '\'');

        reason += size;
        size = (size_t)(reason - word);
        while (size > 0 && strchr(".,:'", word[size - 1]) != nullptr) {
            size--;
        }
        for (const char *c = strpbrk(from, "\"<>"); c != nullptr && size > 0;
             c = strpbrk(c + 1, "\"<>")) {
            if (strncmp(c + 1, word, size) == 0 &&
                strchr("\"<>", c[1 + size]) != nullptr) {
                return c;
            }
        }
    }
    return from;
}

static int fail_in(const struct document *document,
                   const char *place,
                   const char *reason)
{
    unsigned n_lines = 0;

    for (const char *c = document->text; c < place; c++) {
        n_lines += *c == '\n';
    }
    return fail_at(document, n_lines, reason);
}

int document_fail(const struct document *document, const char *reason)
{
    return fail_in(document, find_word(document->text, reason), reason);
}

static const struct bucket_policy *parse_policy(struct arena *arena,
                                                const char *text,
                                                const char *bucket,
                                                struct errmsg *why)
{
    return bucket != nullptr ? bucket_policy_parse(arena, text, bucket, why)
                             : bucket_policy_parse_identity(arena, text, why);
}

/* The next object at or after `c`, which is outside the strings of valid JSON.
 */
static const char *find_object(const char *c)
{
    for (bool is_in_string = false; *c != '\0' && (is_in_string || *c != '{');
         c++) {
        is_in_string = is_in_string != (*c == '"');
        c += *c == '\\';
    }
    return c;
}

/* Jansson keeps no positions, so the statements are parsed again one by one,
 * until one has the policy's mistake. They are the only objects in a policy. */
static int fail_in_statement(struct arena *arena,
                             const struct document *document,
                             const char *bucket,
                             const char *reason)
{
    const char *start = find_object(document->text);
    json_t *single = document_keep(arena, json_copy(document->json));
    const char *end = start + strlen(start);
    json_error_t error;

    for (start += *start != '\0'; *(start = find_object(start)) != '\0';
         start += error.position) {
        json_t *statement = json_loadb(start, (size_t)(end - start),
                                       JSON_DISABLE_EOF_CHECK, &error);
        struct errmsg why;

        if (json_object_set_new(single, "Statement", statement) != 0) {
            break;
        }
        if (parse_policy(arena, document_print(arena, single, 0), bucket,
                         &why) == nullptr) {
            const char *text = arena_copy(arena, start, (size_t)error.position);

            return fail_in(document, start + (find_word(text, why.text) - text),
                           why.text);
        }
    }
    return document_fail(document, reason);
}

const struct bucket_policy *document_to_policy(struct arena *arena,
                                               const struct document *document,
                                               const char *bucket)
{
    struct errmsg why = { "a policy must be JSON" };
    const struct bucket_policy *policy =
        document->json != nullptr
            ? parse_policy(arena, document->text, bucket, &why)
            : nullptr;

    if (policy == nullptr) {
        int rc = json_is_object(document->json)
                     ? fail_in_statement(arena, document, bucket, why.text)
                     : fail_at(document, 0, why.text);

        assert(rc != 0);
    }
    return policy;
}

static int read_text(struct arena *arena,
                     const struct s3_value *value,
                     struct document *document)
{
    const char *path = s3_file_resolve(document->file, value);
    struct text_file text;
    int rc = text_file_read(path, &text);

    if (rc != 0) {
        return s3_file_fail(document->file, value->line,
                            "%s: cannot read %s: %s: give a document, or the "
                            "name of its file",
                            value->key, path, err_text(rc));
    }
    document->path = path;
    document->line = 1;
    document->text = arena_strdup(arena, text.text);
    text_file_close(&text);
    return 0;
}

/* JSON that is copied from a web page may be indented with no-break spaces. */
static const char *replace_blanks(struct arena *arena, const char *json)
{
    char *copy = arena_strdup(arena, json);
    bool is_in_string = false;

    for (char *c = copy; *c != '\0'; c++) {
        is_in_string = is_in_string != (*c == '"');
        if (!is_in_string && text_starts_with(c, "\u00a0")) {
            c[0] = c[1] = ' ';
        }
        c += *c == '\\' && c[1] != '\0';
    }
    return copy;
}

/* Find "{{", "<%" or "${NAME}", or return NULL. JSON and XML have none of them
 * in their own syntax, and the variables of policies have other characters. */
static const char *find_variable(const char *text)
{
    for (const char *c = text; *c != '\0'; c++) {
        size_t length = text_starts_with(c, "${") ? strspn(c + 2, WORD) : 0;

        if (text_starts_with(c, "{{") || text_starts_with(c, "<%") ||
            (length > 0 && c[2 + length] == '}')) {
            return c;
        }
    }
    return nullptr;
}

bool document_is_inline(const char *text)
{
    return strchr("{[<", text[0]) != nullptr;
}

int document_load(struct arena *arena,
                  struct s3_file *file,
                  const struct s3_value *value,
                  struct document *ret_document)
{
    struct document *document = ret_document;
    const char *variable;
    json_error_t error;

    *document = (struct document){ file, file->path, value->line, value->text,
                                   nullptr };
    if (!document_is_inline(value->text) &&
        read_text(arena, value, document) != 0) {
        return -EINVAL;
    }
    if (strlen(document->text) > XML_SIZE_MAX) {
        return fail_at(document, 0, "the document has more than 2 MiB");
    }
    variable = find_variable(document->text);
    if (variable != nullptr) {
        return fail_in(document, variable,
                       "the document has a variable that nothing has expanded");
    }
    if (document->text[strspn(document->text, " \t\n")] == '<') {
        return 0;
    }
    document->text = replace_blanks(arena, document->text);
    document->json = json_loads(document->text, JSON_REJECT_DUPLICATES, &error);
    if (document->json == nullptr) {
        return fail_at(document, error.line > 0 ? (unsigned)error.line - 1 : 0,
                       arena_printf(arena, "invalid JSON: %s", error.text));
    }
    (void)document_keep(arena, document->json);
    return 0;
}

int document_load_policy(struct arena *arena,
                         struct s3_file *file,
                         const struct s3_value *value,
                         struct document *ret_document)
{
    struct document *document = ret_document;
    int rc = document_load(arena, file, value, document);
    json_t *outer = rc == 0 ? document->json : nullptr;
    const char *text = json_string_value(json_object_get(outer, "Policy"));
    json_t *inner = json_object_get(outer, "PolicyDocument");

    if (inner == nullptr) {
        inner = json_object_get(json_object_get(outer, "PolicyVersion"),
                                "Document");
    }
    if (json_object_get(outer, "Statement") != nullptr) {
        return rc;
    }
    if (text != nullptr) {
        inner = json_loads(text, JSON_REJECT_DUPLICATES, nullptr);
        inner = inner != nullptr ? document_keep(arena, inner) : nullptr;
    }
    if (inner != nullptr) {
        document->json = inner;
        document->text = document_print(arena, inner, 0);
    }
    return rc;
}

/* --------------------------------------------------------------------- XML */

/* These return the name of a member that has no form in XML, or NULL. */
static const char *write_members(struct xml_writer *xml, json_t *object);

/* An empty Prefix or Filter selects all keys, so each needs its own type. */
static bool has_right_type(const char *name, const json_t *json)
{
    if (strcmp(name, "Filter") == 0) {
        return json_is_object(json);
    }
    if (strcmp(name, "Prefix") == 0) {
        return json_is_string(json);
    }
    return !json_is_null(json) && !json_is_array(json) &&
           (!json_is_object(json) || json_object_size(json) > 0);
}

/* The AWS CLI takes a date in several forms, but sends only one. */
static const char *scalar_text(struct arena *arena,
                               const char *name,
                               const json_t *json)
{
    const char *text = json_is_string(json) ? json_string_value(json)
                                            : document_print(arena, json, 0);
    json_int_t time_s = json_integer_value(json);
    int64_t time_ms =
        time_s < INT64_MAX / NS_PER_S && time_s > 0 ? time_s * MS_PER_S : 0;

    return strcmp(name, "Date") == 0 &&
                   (time_ms > 0 || document_parse_time(arena, text, &time_ms))
               ? date_format_iso_ms(arena, time_ms)
               : text;
}

/* NOLINTNEXTLINE(misc-no-recursion): the writer's depth bounds it */
static const char *write_value(struct xml_writer *xml,
                               const char *name,
                               json_t *json)
{
    const char *invalid = nullptr;

    if (xml->depth + 1 >= XML_WRITER_DEPTH_MAX || name[0] == '\0' ||
        name[strspn(name, LETTERS)] != '\0' || !has_right_type(name, json)) {
        return name;
    }
    if (json_is_object(json)) {
        xml_open(xml, name);
        invalid = write_members(xml, json);
        xml_close(xml);
    } else {
        xml_add(xml, name, scalar_text(xml->text.arena, name, json));
    }
    return invalid;
}

/* Whether an empty array widens nothing. Tags need another condition. */
static bool may_be_empty(const char *name, const json_t *parent)
{
    static const char *const lists[] = { "Transitions",
                                         "NoncurrentVersionTransitions",
                                         "AllowedHeaders", "ExposeHeaders",
                                         nullptr };

    return text_is_among(name, lists) ||
           (strcmp(name, "Tags") == 0 && json_object_size(parent) > 1);
}

/* An array such as "Rules" stands for several elements "Rule". */
/* NOLINTNEXTLINE(misc-no-recursion) */
static const char *write_members(struct xml_writer *xml, json_t *object)
{
    struct arena *arena = xml->text.arena;
    const char *name;
    json_t *value;

    json_object_foreach (object, name, value) {
        const json_t *items = document_list(arena, value);
        size_t length = strlen(name);

        if (json_array_size(items) == 0 && !may_be_empty(name, object)) {
            return name;
        }
        if (json_is_array(value) && length > 0 && name[length - 1] == 's') {
            length--;
        }
        for (size_t i = 0; i < json_array_size(items); i++) {
            const char *invalid = write_value(
                xml, arena_copy(arena, name, length), json_array_get(items, i));

            if (invalid != nullptr) {
                return invalid;
            }
        }
    }
    return nullptr;
}

int document_to_xml(struct s3_request *request,
                    const struct document *document,
                    const char *root_name,
                    const struct xml_node **ret_root)
{
    const char *text = document->text;
    struct xml_writer xml;
    enum s3_error error;

    if (document->json != nullptr) {
        const char *invalid;

        xml_begin(&xml, request->arena, root_name);
        invalid = write_members(&xml, document->json);
        if (invalid != nullptr) {
            return document_fail(
                document,
                arena_printf(
                    request->arena,
                    "%.64s is null, empty or of another type than expected",
                    invalid));
        }
        xml_end(&xml);
        text = text_get(&xml.text);
    }
    text += strspn(text, " \t\n");
    *ret_root = xml_parse(request->arena, text, strlen(text), root_name);
    if (*ret_root == nullptr) {
        return fail_at(document, 0,
                       arena_printf(request->arena, "expected a well-formed %s",
                                    root_name));
    }
    error = xml_schema_check(request, *ret_root);
    return error != S3_OK
               ? document_fail(document, s3_error_message(request, error))
               : 0;
}

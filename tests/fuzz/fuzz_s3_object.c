/* Mutated annotations, keys and headers against the parsers of the gateway's
 * store and object handlers: `fuzz_s3_object SEED SECONDS`. */
#include <stdio.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"

#include "client/annotation/history_name.h"
#include "gateway/object/metadata.h"
#include "gateway/object/range.h"
#include "gateway/object/tags.h"
#include "gateway/protocol/address.h"
#include "gateway/store/content.h"
#include "gateway/store/key.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static const char *const words[] = {
    "/",
    ".",
    "..",
    "!",
    " ",
    ",",
    "-",
    "=",
    "&",
    "%",
    "%2F",
    "%00",
    "\"",
    "W/",
    "*",
    "é",
    "\x01",
    "0",
    "18446744073709551615",
    "bytes=",
    "?versionId=",
    "aws-chunked",
    ".gabion-s3",
    " fffffffffffffffe",
};

static bool check_key(const char *key)
{
    char path[S3_KEY_SIZE_MAX + 3];

    if (key_defect(key) != nullptr) {
        return true;
    }
    (void)snprintf(path, sizeof(path), "/%s%s", key,
                   key_is_folder(key) ? "" : "/");
    return (strstr(path, "//") == nullptr && strstr(path, "/./") == nullptr &&
            strstr(path, "/../") == nullptr &&
            strstr(path, "/.gabion-s3/") != path) ||
           fuzz_fail("accepted the key %s", key);
}

static int sign(int number)
{
    return (number > 0) - (number < 0);
}

/* Codes decode to their keys, and sort like them. */
static bool check_history_name(const char *key, const char *other_key)
{
    char code[HISTORY_NAME_SIZE];
    char other_code[HISTORY_NAME_SIZE];
    char decoded[S3_KEY_SIZE_MAX + 1];
    uint64_t position = fuzz_number();
    uint64_t decoded_position;

    if (history_name_parse(key, decoded, &decoded_position) &&
        strchr(key, '/') != nullptr) {
        return fuzz_fail("accepted the code %s", key);
    }
    history_name_code(key, position, code);
    history_name_code(other_key, fuzz_number(), other_code);
    if (strcmp(key, other_key) != 0 &&
        sign(strcmp(key, other_key)) != sign(strcmp(code, other_code))) {
        return fuzz_fail("wrong order of %s and %s", code, other_code);
    }
    return key[0] == '\0' ||
           (history_name_parse(code, decoded, &decoded_position) &&
            strcmp(decoded, key) == 0 && decoded_position == position) ||
           fuzz_fail("cannot decode %s", code);
}

static bool check_range(const char *header)
{
    uint64_t size = fuzz_number();
    struct range range;

    return range_parse(header, size, &range) != RANGE_VALID ||
           (range.length > 0 && range.offset < size &&
            range.length <= size - range.offset) ||
           fuzz_fail("%s leaves the object", header);
}

static bool check_headers(struct arena *arena, const char *text)
{
    const struct http_header headers[] = {
        { "x-amz-tagging", text },
        { "content-encoding", text },
        { arena_printf(arena, "x-amz-meta-%s", fuzz_one_in(2) ? text : "a"),
          text },
    };
    struct s3_request request = { .arena = arena,
                                  .headers = headers,
                                  .n_headers = COUNT(headers) };
    Gabion__S3__Object *record = annotation_new_object(arena);
    struct source_address source;
    struct tags tags;

    if (tags_parse_header(&request, &tags) == S3_OK &&
        tags.n_pairs > TAGS_PER_OBJECT_MAX) {
        return fuzz_fail("too many tags in %s", text);
    }
    if (address_parse_source(arena, text, &source) &&
        (strchr(source.bucket_name, '/') != nullptr || source.key[0] == '\0')) {
        return fuzz_fail("accepted the source %s", text);
    }
    if (condition_lists_etag(text, "\"z\"", true) &&
        strpbrk(text, "z*") == nullptr) {
        return fuzz_fail("%s matches any ETag", text);
    }
    if (metadata_parse_headers(&request, record) != S3_OK) {
        return true;
    }
    for (size_t i = 0; i < record->n_headers; i++) {
        if (strpbrk(record->headers[i]->name, ": \r\n") != nullptr) {
            return fuzz_fail("stored the header %s", record->headers[i]->name);
        }
    }
    return true;
}

static bool check_text(const char *input)
{
    struct arena arena = { 0 };
    char text[S3_KEY_SIZE_MAX + 1];
    char similar[S3_KEY_SIZE_MAX + 1];
    bool is_ok;

    (void)snprintf(text, sizeof(text), "%s", input);
    memcpy(similar, text, sizeof(similar));
    fuzz_mutate_text(similar, sizeof(similar), words, COUNT(words));
    is_ok = check_key(text) && check_history_name(text, similar) &&
            check_range(text) && check_headers(&arena, text);
    arena_close(&arena);
    return is_ok;
}

static bool replay_text(const struct fuzz_input *input)
{
    return check_text(input->text);
}

/* An accepted annotation has exactly the parts that it counts. */
static bool replay_annotation(const struct fuzz_input *input)
{
    struct fs_info info = {
        .mode = fuzz_one_in(2) ? S_IFREG : S_IFDIR,
        .content_version = FS_CONTENT_PUBLISHED,
        .annotation = { input->data, input->size },
    };
    Gabion__S3__Annotation *annotation;
    struct arena arena = { 0 };
    struct content_part part;
    struct object object;
    int rc = annotation_decode(&arena, info.annotation, &annotation);
    bool is_ok = rc == 0 || !input->is_sound;

    if (rc == 0 && annotation->object != nullptr) {
        const Gabion__S3__Content *content = annotation->object->content;

        is_ok = content_get_part(content, content->n_parts, &part) ==
                    (content->n_parts > 0) &&
                !content_get_part(content, content->n_parts + 1, &part);
    }
    (void)object_describe(&info, &object);
    arena_close(&arena);
    return is_ok || fuzz_fail("annotation_decode: %d", rc);
}

static bool run_round(void)
{
    char text[S3_KEY_SIZE_MAX + 1] = "";

    for (size_t i = fuzz_below(12); i > 0; i--) {
        fuzz_mutate_text(text, sizeof(text), words, COUNT(words));
    }
    return check_text(text);
}

static const struct fuzz_corpus corpora[] = {
    { "s3_object/annotation-*", replay_annotation },
    { "s3_object/text-*", replay_text },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}

/* A manifest has only one spelling. The parser therefore reads leniently, and
 * then requires that printing the result, with its checksum, gives the input.
 */
#include "transfer/archive/manifest.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/crypto/digest.h"
#include "common/encoding.h"
#include "common/sorted.h"
#include "common/text/path.h"

constexpr unsigned VERSION = 2;
#define MAGIC "gabion-backup"

#define CHECKSUM_LINE_SIZE \
    (strlen("sha256 \n") + 2 * (size_t)DIGEST_SHA256_SIZE)
constexpr unsigned SEARCHED_SIZE_MAX = 2048;

void manifest_close(struct manifest *manifest)
{
    free(manifest->runs);
    free(manifest->unreadable);
    memset(manifest, 0, sizeof *manifest);
}

struct stored_name manifest_name(struct backup_id id, const char *suffix)
{
    struct stored_name name;

    (void)snprintf(name.text, sizeof name.text, "%08" PRIu32 "-%08" PRIx32 "%s",
                   id.number, id.random, suffix);
    return name;
}

struct stored_name manifest_part_name(const struct manifest *manifest,
                                      uint32_t index)
{
    const struct manifest_run *run = manifest->runs;
    char suffix[24];

    assert(index < manifest_n_parts(manifest));
    while (run->end <= index) {
        run++;
    }
    (void)snprintf(suffix, sizeof suffix, "/%08" PRIu32 "-%08" PRIx32, index,
                   run->random);
    return manifest_name(manifest->id, suffix);
}

const char *manifest_parse_name(const char *name, struct backup_id *ret_id)
{
    struct stored_name printed;
    char *end;

    ret_id->number = (uint32_t)strtoul(name, &end, 10);
    ret_id->random = *end == '-' ? (uint32_t)strtoul(end + 1, nullptr, 16) : 0;
    printed = manifest_name(*ret_id, "");
    return strncmp(name, printed.text, strlen(printed.text)) == 0
               ? name + strlen(printed.text)
               : nullptr;
}

uint32_t manifest_n_parts(const struct manifest *manifest)
{
    return manifest->n_runs > 0 ? manifest->runs[manifest->n_runs - 1].end : 0;
}

bool manifest_has_part(const struct manifest *manifest, const char *name)
{
    struct backup_id part;

    return manifest_parse_name(name, &part) != nullptr &&
           part.number < manifest_n_parts(manifest) &&
           strcmp(name, path_last_name(
                            manifest_part_name(manifest, part.number).text)) ==
               0;
}

static int add_run(struct manifest *manifest, struct manifest_run run)
{
    int rc = manifest->n_runs < MANIFEST_RUNS_MAX
                 ? ARRAY_GROW(&manifest->runs, manifest->n_runs)
                 : -E2BIG;

    if (rc == 0) {
        manifest->runs[manifest->n_runs++] = run;
    }
    return rc;
}

int manifest_add_part(struct manifest *manifest, uint32_t random, size_t size)
{
    const struct manifest_run run = { random, manifest_n_parts(manifest) + 1 };

    if (run.end == 0) {
        return -E2BIG;
    }
    if (manifest->n_runs > 0 &&
        manifest->runs[manifest->n_runs - 1].random == random) {
        manifest->n_runs--;
    }
    manifest->size += size;
    return add_run(manifest, run);
}

bool manifest_is_unreadable(const struct manifest *manifest, uint64_t ino)
{
    return SEARCH(manifest->unreadable, manifest->n_unreadable, by_u64, ino) !=
           nullptr;
}

int manifest_add_unreadable(struct manifest *manifest, uint64_t ino)
{
    size_t i = manifest->n_unreadable;

    if (i == MANIFEST_UNREADABLE_MAX || manifest_is_unreadable(manifest, ino)) {
        return 0;
    }
    if (ARRAY_GROW(&manifest->unreadable, i) != 0) {
        return -ENOMEM;
    }
    for (; i > 0 && manifest->unreadable[i - 1] > ino; i--) {
        manifest->unreadable[i] = manifest->unreadable[i - 1];
    }
    manifest->unreadable[i] = ino;
    manifest->n_unreadable++;
    return 0;
}

static int fingerprint(const uint8_t secret[STREAM_DIGEST_SIZE],
                       uint64_t *ret_id)
{
    uint8_t mac[DIGEST_SHA256_SIZE] = { 0 };
    int rc = digest_hmac(DIGEST_SHA256, secret, STREAM_DIGEST_SIZE, MAGIC,
                         strlen(MAGIC), mac);

    *ret_id = 0;
    for (size_t i = 0; i < sizeof *ret_id; i++) {
        *ret_id = *ret_id << 8 | mac[i];
    }
    return rc;
}

int manifest_key_ids(const struct stream_key *key,
                     struct manifest_key_ids *ret_ids)
{
    int rc;

    *ret_ids = (struct manifest_key_ids){ 0 };
    if (key == nullptr) {
        return 0;
    }
    rc = fingerprint(key->bytes, &ret_ids->current);
    ret_ids->former = ret_ids->current;
    return rc == 0 && key->has_former
               ? fingerprint(key->former_bytes, &ret_ids->former)
               : rc;
}

bool manifest_has_key(const struct manifest *manifest,
                      struct manifest_key_ids ids)
{
    return manifest->key_id == ids.current || manifest->key_id == ids.former;
}

static void print_text(const char *key, const char *text, FILE *file)
{
    char encoded[ENCODING_PERCENT_SIZE(PATH_MAX)];

    if (*text != '\0') {
        encoding_to_percent(text, true, encoded);
        (void)fprintf(file, "%s %s\n", key, encoded);
    }
}

static void print_fields(const struct manifest *manifest, FILE *file)
{
    (void)fprintf(file, MAGIC " %u\nid %s\n",
                  manifest->source != 0 ? VERSION : 1,
                  manifest_name(manifest->id, "").text);
    if (manifest->base.number != 0) {
        print_text("base", manifest_name(manifest->base, "").text, file);
    }
    print_text("path", manifest->path, file);
    print_text("snapshot", manifest->name, file);
    (void)fprintf(file, "created %" PRId64 "\n", manifest->created_ms);
    (void)fprintf(file, "origin %016" PRIx64 "\n", manifest->origin);
    if (manifest->source != 0) {
        (void)fprintf(file, "source %016" PRIx64 "\n", manifest->source);
    }
    (void)fprintf(file, "key %016" PRIx64 "\n", manifest->key_id);
    (void)fprintf(file, "size %" PRIu64 "\n", manifest->size);
    for (size_t i = 0; i < manifest->n_runs; i++) {
        (void)fprintf(file, "run %08" PRIx32 " %" PRIu32 "\n",
                      manifest->runs[i].random, manifest->runs[i].end);
    }
    for (size_t i = 0; i < manifest->n_unreadable; i++) {
        (void)fprintf(file, "unreadable %" PRIx64 "\n",
                      manifest->unreadable[i]);
    }
    print_text("mark", manifest->mark.text, file);
}

int manifest_encode(const struct manifest *manifest, char **ret_text)
{
    uint8_t hash[DIGEST_SHA256_SIZE] = { 0 };
    char hex[ENCODING_HEX_SIZE(sizeof hash)];
    char *text = nullptr;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);
    bool is_complete;

    if (file == nullptr) {
        return -ENOMEM;
    }
    print_fields(manifest, file);
    is_complete = fflush(file) == 0 &&
                  digest_compute(DIGEST_SHA256, text, size, hash) == 0;
    encoding_to_hex(hash, sizeof hash, hex);
    print_text("sha256", hex, file);
    is_complete = is_complete && ferror(file) == 0;
    if (fclose(file) != 0 || !is_complete || text == nullptr) {
        free(text);
        return -ENOMEM;
    }
    *ret_text = text;
    return 0;
}

int manifest_put(const struct manifest *manifest,
                 const char *suffix,
                 struct store *store,
                 struct errmsg *msg)
{
    struct store_buffer file = { 0 };
    char *text = nullptr;
    int rc = manifest_encode(manifest, &text);

    for (int copy = 0; rc == 0 && copy < 2; copy++) {
        rc = store_buffer_add(&file, text, strlen(text));
    }
    if (rc == 0) {
        rc = store->put(store, manifest_name(manifest->id, suffix).text,
                        file.data, file.size, msg);
    }
    free(file.data);
    free(text);
    return rc == -EEXIST && strcmp(suffix, MANIFEST_PARTIAL) == 0 ? 0 : rc;
}

static int parse_text(char *value, size_t capacity, char *ret_text)
{
    if (encoding_from_percent(value, strlen(value), '+', value) != 0 ||
        strlen(value) >= capacity) {
        return -EBADMSG;
    }
    memcpy(ret_text, value, strlen(value) + 1);
    return 0;
}

static int parse_run(struct manifest *manifest, char *value)
{
    struct manifest_run run;

    run.random = (uint32_t)strtoul(value, &value, 16);
    run.end = (uint32_t)strtoul(value, nullptr, 10);
    return run.end > manifest_n_parts(manifest) &&
                   manifest->n_runs < MANIFEST_RUNS_MAX
               ? add_run(manifest, run)
               : -EBADMSG;
}

static int parse_line(struct manifest *manifest, char *value)
{
    const char *key = strsep(&value, " ");
    int rc = 0;

    if (value == nullptr) {
        return 0;
    }
    if (strcmp(key, MAGIC) == 0) {
        rc = strtoull(value, nullptr, 10) > VERSION ? -EPROTONOSUPPORT : 0;
    } else if (strcmp(key, "id") == 0) {
        (void)manifest_parse_name(value, &manifest->id);
    } else if (strcmp(key, "base") == 0) {
        (void)manifest_parse_name(value, &manifest->base);
    } else if (strcmp(key, "path") == 0) {
        rc = parse_text(value, sizeof manifest->path, manifest->path);
    } else if (strcmp(key, "snapshot") == 0) {
        rc = parse_text(value, sizeof manifest->name, manifest->name);
    } else if (strcmp(key, "created") == 0) {
        manifest->created_ms = strtoll(value, nullptr, 10);
    } else if (strcmp(key, "origin") == 0) {
        manifest->origin = strtoull(value, nullptr, 16);
    } else if (strcmp(key, "source") == 0) {
        manifest->source = strtoull(value, nullptr, 16);
    } else if (strcmp(key, "unreadable") == 0) {
        rc = manifest_add_unreadable(manifest, strtoull(value, nullptr, 16));
    } else if (strcmp(key, "key") == 0) {
        manifest->key_id = strtoull(value, nullptr, 16);
    } else if (strcmp(key, "size") == 0) {
        manifest->size = strtoull(value, nullptr, 10);
    } else if (strcmp(key, "run") == 0) {
        rc = parse_run(manifest, value);
    } else if (strcmp(key, "mark") == 0) {
        rc = parse_text(value, sizeof manifest->mark.text, manifest->mark.text);
    }
    return rc;
}

int manifest_decode(const void *data,
                    size_t size,
                    struct manifest *ret_manifest)
{
    char *copy = strndup(size > 0 ? data : "", size);
    char *rest = copy;
    char *printed = nullptr;
    int rc = copy != nullptr ? 0 : -ENOMEM;

    memset(ret_manifest, 0, sizeof *ret_manifest);
    while (rc == 0 && rest != nullptr) {
        rc = parse_line(ret_manifest, strsep(&rest, "\n"));
    }
    if (rc == 0) {
        rc = manifest_encode(ret_manifest, &printed);
    }
    if (rc == 0 &&
        (strlen(printed) != size || memcmp(printed, data, size) != 0 ||
         ret_manifest->base.number >= ret_manifest->id.number)) {
        rc = -EBADMSG;
    }
    if (rc != 0) {
        manifest_close(ret_manifest);
    }
    free(printed);
    free(copy);
    return rc;
}

static bool has_checksum(const struct store_buffer *file)
{
    size_t size = file->size - CHECKSUM_LINE_SIZE;
    uint8_t hash[DIGEST_SHA256_SIZE];
    char hex[ENCODING_HEX_SIZE(sizeof hash)];
    char line[sizeof hex + sizeof "sha256 \n"];

    if (digest_compute(DIGEST_SHA256, file->data, size, hash) != 0) {
        return false;
    }
    encoding_to_hex(hash, sizeof hash, hex);
    (void)snprintf(line, sizeof line, "sha256 %s\n", hex);
    return memcmp(file->data + size, line, CHECKSUM_LINE_SIZE) == 0;
}

/* Version 1 has no second copy, so try each character at each place. */
static bool correct_one_byte(struct store_buffer *file)
{
    if (file->size <= CHECKSUM_LINE_SIZE || file->size > SEARCHED_SIZE_MAX ||
        has_checksum(file)) {
        return false;
    }
    for (uint8_t *byte = file->data; byte < file->data + file->size; byte++) {
        const uint8_t stored = *byte;

        for (*byte = '\n'; *byte <= '~'; ++*byte) {
            if (has_checksum(file)) {
                return true;
            }
        }
        *byte = stored;
    }
    return false;
}

int manifest_load(struct store_buffer *file,
                  struct manifest *ret_manifest,
                  bool *ret_is_repaired)
{
    size_t half = file->size / 2;

    for (size_t copy = 0; half > 0 && copy < 2; copy++) {
        int rc = manifest_decode(file->data + copy * half, half, ret_manifest);

        if (rc == 0 || rc == -ENOMEM) {
            *ret_is_repaired = memcmp(file->data, file->data + half, half) != 0;
            return rc;
        }
    }
    *ret_is_repaired = correct_one_byte(file);
    return manifest_decode(file->data, file->size, ret_manifest);
}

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

#define VERSION 1u
#define MAGIC   "gabion-backup"

void manifest_close(struct manifest *manifest)
{
    free(manifest->runs);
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
    ret_id->random = *end == '-' ? (uint32_t)strtoul(end + 1, NULL, 16) : 0;
    printed = manifest_name(*ret_id, "");
    return strncmp(name, printed.text, strlen(printed.text)) == 0
               ? name + strlen(printed.text)
               : NULL;
}

uint32_t manifest_n_parts(const struct manifest *manifest)
{
    return manifest->n_runs > 0 ? manifest->runs[manifest->n_runs - 1].end : 0;
}

bool manifest_has_part(const struct manifest *manifest, const char *name)
{
    struct backup_id part;

    return manifest_parse_name(name, &part) != NULL &&
           part.number < manifest_n_parts(manifest) &&
           strcmp(name, store_last_component(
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

int manifest_key_id(const struct stream_key *key, uint64_t *ret_id)
{
    uint8_t mac[DIGEST_SHA256_SIZE] = { 0 };
    int rc = key != NULL
                 ? digest_hmac(DIGEST_SHA256, key->bytes, sizeof key->bytes,
                               MAGIC, strlen(MAGIC), mac)
                 : 0;

    *ret_id = 0;
    for (size_t i = 0; i < sizeof *ret_id; i++) {
        *ret_id = *ret_id << 8 | mac[i];
    }
    return rc;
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
    (void)fprintf(file, MAGIC " %u\nid %s\n", VERSION,
                  manifest_name(manifest->id, "").text);
    if (manifest->base.number != 0) {
        print_text("base", manifest_name(manifest->base, "").text, file);
    }
    print_text("path", manifest->path, file);
    print_text("snapshot", manifest->name, file);
    (void)fprintf(file, "created %" PRId64 "\n", manifest->created_ms);
    (void)fprintf(file, "origin %016" PRIx64 "\n", manifest->origin);
    (void)fprintf(file, "key %016" PRIx64 "\n", manifest->key_id);
    (void)fprintf(file, "size %" PRIu64 "\n", manifest->size);
    for (size_t i = 0; i < manifest->n_runs; i++) {
        (void)fprintf(file, "run %08" PRIx32 " %" PRIu32 "\n",
                      manifest->runs[i].random, manifest->runs[i].end);
    }
    print_text("mark", manifest->mark.text, file);
}

int manifest_encode(const struct manifest *manifest, char **ret_text)
{
    uint8_t hash[DIGEST_SHA256_SIZE] = { 0 };
    char hex[ENCODING_HEX_SIZE(sizeof hash)];
    char *text = NULL;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);
    bool is_complete;

    if (file == NULL) {
        return -ENOMEM;
    }
    print_fields(manifest, file);
    is_complete = fflush(file) == 0 &&
                  digest_compute(DIGEST_SHA256, text, size, hash) == 0;
    encoding_to_hex(hash, sizeof hash, hex);
    print_text("sha256", hex, file);
    is_complete = is_complete && ferror(file) == 0;
    if (fclose(file) != 0 || !is_complete || text == NULL) {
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
    char *text = NULL;
    int rc = manifest_encode(manifest, &text);

    if (rc == 0) {
        rc = store->put(store, manifest_name(manifest->id, suffix).text, text,
                        strlen(text), msg);
    }
    free(text);
    return rc;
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
    run.end = (uint32_t)strtoul(value, NULL, 10);
    return run.end > manifest_n_parts(manifest) &&
                   manifest->n_runs < MANIFEST_RUNS_MAX
               ? add_run(manifest, run)
               : -EBADMSG;
}

static int parse_line(struct manifest *manifest, char *value)
{
    const char *key = strsep(&value, " ");
    int rc = 0;

    if (value == NULL) {
        return 0;
    }
    if (strcmp(key, MAGIC) == 0) {
        rc = strtoull(value, NULL, 10) > VERSION ? -EPROTONOSUPPORT : 0;
    } else if (strcmp(key, "id") == 0) {
        (void)manifest_parse_name(value, &manifest->id);
    } else if (strcmp(key, "base") == 0) {
        (void)manifest_parse_name(value, &manifest->base);
    } else if (strcmp(key, "path") == 0) {
        rc = parse_text(value, sizeof manifest->path, manifest->path);
    } else if (strcmp(key, "snapshot") == 0) {
        rc = parse_text(value, sizeof manifest->name, manifest->name);
    } else if (strcmp(key, "created") == 0) {
        manifest->created_ms = strtoll(value, NULL, 10);
    } else if (strcmp(key, "origin") == 0) {
        manifest->origin = strtoull(value, NULL, 16);
    } else if (strcmp(key, "key") == 0) {
        manifest->key_id = strtoull(value, NULL, 16);
    } else if (strcmp(key, "size") == 0) {
        manifest->size = strtoull(value, NULL, 10);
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
    char *printed = NULL;
    int rc = copy != NULL ? 0 : -ENOMEM;

    memset(ret_manifest, 0, sizeof *ret_manifest);
    while (rc == 0 && rest != NULL) {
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

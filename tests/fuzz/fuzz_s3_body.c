/* Mutated bodies against the parsers of aws-chunked, of multipart/form-data and
 * of POST policies: `fuzz_s3_body SEED SECONDS`.
 *
 * Random bytes are encoded as a form, or as chunks with a checksum. Unchanged,
 * they must decode to themselves. Mutated, a chunked body must fail or still
 * decode to them. The result never depends on the pieces in which the body
 * arrives. */
#include <string.h>

#include "common/encoding.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/auth_fixture.h"

#include "gateway/http/text.h"

constexpr unsigned DATA_SIZE_MAX = 300;
constexpr unsigned N_MUTATIONS = 4;

#define PART "\r\n--boundary\r\nContent-Disposition: form-data; name="

struct sample {
    struct text request;
    size_t head_size;
    char data[DATA_SIZE_MAX];
    size_t size; /* of the data */
    bool is_sound;
};

/* Mostly bytes that resemble the framing. */
static void make_data(struct sample *sample)
{
    sample->size = fuzz_below(DATA_SIZE_MAX);
    for (size_t i = 0; i < sample->size; i++) {
        sample->data[i] = "\r\n--b0;\0"[fuzz_below(8)];
    }
}

static void make_chunks(struct sample *sample)
{
    char base64[ENCODING_BASE64_SIZE(DIGEST_SHA1_SIZE)];
    uint8_t sha1[DIGEST_SHA1_SIZE] = { 0 };

    text_add(&sample->request,
             "PUT /b/k\nx-amz-trailer: x-amz-checksum-sha1\n"
             "x-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\n\n");
    sample->head_size = sample->request.size;
    for (size_t offset = 0; offset < sample->size;) {
        size_t size = 1 + fuzz_below(sample->size - offset);

        text_printf(&sample->request, "%zx\r\n", size);
        text_add_bytes(&sample->request, sample->data + offset, size);
        text_add(&sample->request, "\r\n");
        offset += size;
    }
    sample->is_sound =
        digest_compute(DIGEST_SHA1, sample->data, sample->size, sha1) == 0;
    encoding_to_base64(sha1, sizeof sha1, base64);
    text_printf(&sample->request, "0\r\nx-amz-checksum-sha1:%s\r\n\r\n",
                base64);
}

static void make_form(struct sample *sample)
{
    static const char *const words[] = {
        "[",     "]",    "{",  "}",    ",",       "\"", "\"eq\"",
        "\"$\"", "null", "-1", "1e99", "\\u0000", "[]", "{}",
    };
    char policy[512] =
        "{\"expiration\":\"2030-01-01T00:00:00Z\",\"conditions\":[{\"bucket\":"
        "\"b\"},"
        "[\"starts-with\",\"$key\",\"\"],[\"content-length-range\",0,300]]}";
    char base64[ENCODING_BASE64_SIZE(sizeof policy)];

    sample->is_sound = fuzz_one_in(2);
    for (size_t n = sample->is_sound ? 0 : 1 + fuzz_below(3); n > 0; n--) {
        fuzz_mutate_text(policy, sizeof policy, words,
                         sizeof words / sizeof *words);
    }
    encoding_to_base64(policy, strlen(policy), base64);
    text_add(
        &sample->request,
        "POST /b\nContent-Type: multipart/form-data; boundary=boundary\n\n");
    text_printf(&sample->request,
                PART "key\r\n\r\n${filename}" PART "policy\r\n\r\n%s" PART
                     "file; filename=\"f\"\r\n\r\n",
                base64);
    text_add_bytes(&sample->request, sample->data, sample->size);
    text_add(&sample->request, "\r\n--boundary--\r\n");
}

static bool has_data(const struct auth_outcome *outcome,
                     const char *data,
                     uint64_t size)
{
    return outcome->error == S3_OK && outcome->summary.size == size &&
           memcmp(outcome->data, data, size) == 0;
}

/* Run a request in one piece and in small ones, and compare the results. */
static bool run_twice(struct arena *arena,
                      const char *bytes,
                      size_t size,
                      struct auth_outcome *ret_outcome)
{
    struct auth_trial trial = { .bytes = size > 0 ? bytes : "", .size = size };
    struct auth_outcome other;

    *ret_outcome = auth_fixture_run(arena, trial);
    trial.piece_size = 1 + fuzz_below(20);
    other = auth_fixture_run(arena, trial);
    if (other.error == S3_OK
            ? !has_data(ret_outcome, other.data, other.summary.size)
            : ret_outcome->error == S3_OK) {
        return fuzz_fail("pieces of %zu bytes change the result",
                         trial.piece_size);
    }
    return true;
}

static bool run_round(void)
{
    struct arena arena = { 0 };
    struct sample sample = { .request.arena = &arena };
    bool is_chunked = fuzz_one_in(2);
    struct auth_outcome outcome;
    uint8_t *body;
    size_t size;
    bool is_ok;

    make_data(&sample);
    (is_chunked ? make_chunks : make_form)(&sample);
    size = sample.request.size - sample.head_size;
    text_add_bytes(&sample.request, (char[N_MUTATIONS]){ 0 }, N_MUTATIONS);
    body = (uint8_t *)sample.request.data + sample.head_size;
    for (size_t n = fuzz_below(N_MUTATIONS); n > 0; n--) {
        size = fuzz_mutate(body, size, size + 1, 0);
        sample.is_sound = false;
    }
    is_ok = run_twice(&arena, sample.request.data, sample.head_size + size,
                      &outcome);
    if (is_ok && (sample.is_sound || (is_chunked && outcome.error == S3_OK)) &&
        !has_data(&outcome, sample.data, sample.size)) {
        is_ok = fuzz_fail("the body was refused, or decoded to other bytes");
    }
    arena_close(&arena);
    return is_ok;
}

static bool replay(const struct fuzz_input *input)
{
    struct arena arena = { 0 };
    struct auth_outcome outcome;
    bool is_ok =
        run_twice(&arena, (const char *)input->data, input->size, &outcome);

    arena_close(&arena);
    return is_ok && (!input->is_sound || outcome.error == S3_OK ||
                     fuzz_fail("sound, but refused"));
}

static const struct fuzz_corpus corpora[] = {
    { "s3_body/*", replay },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}

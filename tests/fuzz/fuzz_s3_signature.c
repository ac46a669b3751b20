/* Mutated S3 requests against the parsers of Signature V2 and V4:
 * `fuzz_s3_signature SEED SECONDS`.
 *
 * Every request in the corpus is a signed GET of /bucket/key, or a signed PUT
 * of "signed" to it. No mutation may authenticate as anything else. */
#include <stdio.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "tests/lib/auth_fixture.h"

static bool is_what_was_signed(const struct auth_outcome *outcome)
{
    const struct s3_request *request = outcome->request;

    return request->key != nullptr && strcmp(request->key, "key") == 0 &&
           strcmp(request->bucket_name, "bucket") == 0 &&
           (request->operation == S3_OP_GET_OBJECT ||
            (request->operation == S3_OP_PUT_OBJECT &&
             strcmp(outcome->data, "signed") == 0));
}

static bool check(const char *bytes, size_t size, bool is_sound)
{
    struct auth_trial trial = { .bytes = size > 0 ? bytes : "", .size = size };
    struct arena arena = { 0 };
    struct auth_outcome outcome = auth_fixture_run(&arena, trial);
    bool is_user = outcome.error == S3_OK && outcome.request->user != nullptr;
    bool is_ok = is_user ? is_what_was_signed(&outcome) : !is_sound;

    arena_close(&arena);
    return is_ok || fuzz_fail("%s: %.*s", is_user ? "forged" : "refused",
                              (int)size, bytes);
}

/* Assemble credentials from their vocabulary, to reach the syntax errors. */
static bool run_round(void)
{
    static const char *const starts[] = {
        "GET /bucket/key\nx-amz-date: 20130524T000000Z\nAuthorization: "
        "AWS4-HMAC-SHA256 Credential=" AUTH_FIXTURE_KEY
        "/20130524/r/s3/aws4_request,SignedHeaders=host;x-amz-date,Signature=0",
        "GET /bucket/key\nDate: Fri, 24 May 2013 00:00:00 GMT\nAuthorization: "
        "AWS " AUTH_FIXTURE_KEY ":0",
        "GET "
        "/bucket/"
        "key?Expires=1369353601&Signature=0&AWSAccessKeyId=" AUTH_FIXTURE_KEY,
    };
    static const char *const words[] = {
        "/",      ";",          ",",         "=",
        " ",      ":",          "&",         "%2F",
        "\n",     "Credential", "Signature", "SignedHeaders",
        "x-amz-", "host",       "acl",       "99999999999999999999",
    };
    char text[1024];

    (void)snprintf(text, sizeof text, "%s",
                   starts[fuzz_below(sizeof starts / sizeof *starts)]);
    for (size_t n = fuzz_below(6); n > 0; n--) {
        fuzz_mutate_text(text, sizeof text, words,
                         sizeof words / sizeof *words);
    }
    return check(text, strlen(text), false);
}

static bool replay(const struct fuzz_input *input)
{
    return check((const char *)input->data, input->size, input->is_sound);
}

static const struct fuzz_corpus corpora[] = {
    { "s3_signature/*", replay },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}

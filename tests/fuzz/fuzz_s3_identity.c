/* Mutated identity policies, STS forms, web identity tokens, key sets and
 * session tokens against their parsers: `fuzz_s3_identity SEED SECONDS`.
 *
 * A refusal must have a reason, what is accepted must be within its limits, and
 * no altered token may be accepted. */
#include <stdio.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"

#include "gateway/access/bucket_policy.h"
#include "gateway/auth/temporary_key.h"
#include "gateway/sts/sts.h"
#include "gateway/sts/web_token.h"

/* The tokens of the corpus are signed by these keys, and have this subject. */
#define SUBJECT "system:serviceaccount:default:job"
static const char issuer_keys[] =
    "{\"keys\":[{\"kty\":\"RSA\",\"kid\":\"r\",\"use\":\"sig\",\"e\":\"AQAB\","
    "\""
    "n\":\"sGKfuMYSUHPMWwjSDEvJHNOJ2aUUD5Dz8I5JK5EerIO_X_XWG6aw"
    "RKEzeLm71bMT9ogn_IZMOIIqlzDauiRijNUFe9ogc-tAoO9xvoM-E4rg"
    "Fbk7Zj2GSa7NNwCGU1S6Ax_iYffw40y39KJCs-l16jc1SPD1vsMrTY8M"
    "7hurwxh7Rf1_dqTwmFT0n8LU383Yt0rPlnLh_cnT_Ld7zDRoBmFMCZ25"
    "oYpx7otS-mLv83eV0xbz8S6K2syyoFFRA7seSpW3vIyXBc0c13ZmYzBP"
    "zdRwv-GXDRMckWz3r9n4ayKRTPvZO3ppL2kPJ7cn5N7d05jYwvmiC4aa"
    "dKu-5gh7Jw\"},{\"kty\":\"EC\",\"kid\":\"e\",\"crv\":\"P-256\",\"x\":\"C4"
    "vgtJXPS6okIn3dmGrMmMBThrbOFUgMtYVi2AezJfA\",\"y\":\"0D7tscD3"
    "ocIMTdjBCH49pNJKBaN1STC4MEL_2idqbEs\"}]}";

static struct arena arena; /* lasts for one input */

static bool end(const struct fuzz_input *input,
                bool is_accepted,
                const char *reason,
                bool is_ok)
{
    bool has_reason = reason != nullptr && reason[0] != '\0';

    arena_close(&arena);
    if (!is_accepted && (input->is_sound || !has_reason)) {
        return fuzz_fail("sound but refused, or refused without a reason");
    }
    return is_ok;
}

typedef char *compact_cb(struct arena *arena,
                         const char *text,
                         struct errmsg *msg);

/* What is stored must be accepted again, and unchanged. */
static bool check_compact(const struct fuzz_input *input, compact_cb *compact)
{
    struct errmsg msg = { "" };
    const char *once = compact(&arena, input->text, &msg);
    const char *twice = once != nullptr ? compact(&arena, once, &msg) : nullptr;

    return end(input, once != nullptr, msg.text,
               once == nullptr ||
                   (twice != nullptr && strcmp(once, twice) == 0) ||
                   fuzz_fail("the stored form differs: %s", once));
}

static bool check_policy(const struct fuzz_input *input)
{
    return check_compact(input, bucket_policy_compact_identity);
}

/* A damaged key must not harm verification. */
static bool check_keys(const struct fuzz_input *input)
{
    static const char *const tokens[] = {
        "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJhIiwiZXhwIjoxfQ.AQAB",
        "eyJhbGciOiJQUzI1NiJ9.eyJpc3MiOiJhIiwiZXhwIjoxfQ.AQAB",
        "eyJhbGciOiJFUzI1NiJ9.eyJpc3MiOiJhIiwiZXhwIjoxfQ.AQAB",
    };
    const char *keys = web_token_compact_keys(&arena, input->text, nullptr);
    struct web_token *token =
        web_token_parse(&arena, tokens[fuzz_below(3)], nullptr);

    if (token == nullptr ||
        (keys != nullptr && web_token_verify(token, keys))) {
        arena_close(&arena);
        return fuzz_fail("a made-up token is not parsed, or is verified");
    }
    return check_compact(input, web_token_compact_keys);
}

static bool check_token(const struct fuzz_input *input)
{
    struct errmsg msg = { "no key has signed it" };
    struct web_token *token = web_token_parse(&arena, input->text, &msg);
    bool is_signed = token != nullptr && web_token_verify(token, issuer_keys);
    bool is_original = token != nullptr &&
                       web_token_check_time(token, 1) == 0 &&
                       web_token_has(token, "sub", SUBJECT, false) &&
                       web_token_has(token, "aud", "gabi*", true);

    return end(input, is_signed, msg.text,
               !is_signed || is_original || fuzz_fail("altered, but verified"));
}

static bool check_form(const struct fuzz_input *input)
{
    struct s3_request request = { .arena = &arena,
                                  .operation = S3_OP_ASSUME_ROLE };
    struct sts_call call;
    bool is_accepted = sts_parse(&request, input->text, &call) == S3_OK;

    return end(input, is_accepted, request.error_message,
               !is_accepted ||
                   (call.duration_s >= 900 &&
                    strlen(call.session_name) <= TEMPORARY_KEY_NAME_SIZE_MAX) ||
                   fuzz_fail("beyond a limit"));
}

/* Issue a temporary key, and open it with or without a change. */
static bool run_round(void)
{
    const struct access_key_master master = { { fuzz_byte() } };
    char secret[ACCESS_KEY_SECRET_SIZE], found[ACCESS_KEY_SECRET_SIZE];
    const Gabion__S3Session *opened;
    struct temporary_key key;
    Gabion__S3Session session;
    char id[32], token[8192];
    bool is_ok;

    gabion__s3_session__init(&session);
    session.user = fuzz_number() | 1;
    session.policy = arena_printf(
        &arena, "%*s", (int)fuzz_below(TEMPORARY_KEY_POLICY_SIZE_MAX + 1), "");
    is_ok = temporary_key_issue(&arena, &master, &session, &key, secret) == 0;
    if (is_ok) {
        bool is_same, is_open;

        (void)snprintf(id, sizeof id, "%s", key.id);
        (void)snprintf(token, sizeof token, "%s", key.token);
        if (fuzz_one_in(4)) {
            fuzz_mutate_text(id, sizeof id, nullptr, 0);
        } else if (!fuzz_one_in(4)) {
            fuzz_mutate_text(token, sizeof token, nullptr, 0);
        }
        is_same = strcmp(id, key.id) == 0 && strcmp(token, key.token) == 0;
        is_open = temporary_key_open(&arena, &master,
                                     (struct temporary_key){ id, token },
                                     &opened, found) == 0;
        is_ok = is_open == is_same &&
                (!is_open ||
                 (opened->user == session.user && strcmp(found, secret) == 0));
    }
    arena_close(&arena);
    return is_ok || fuzz_fail("a session token is misjudged");
}

static const struct fuzz_corpus corpora[] = {
    { "s3_identity/policy-*", check_policy },
    { "s3_identity/keys-*", check_keys },
    { "s3_identity/token-*", check_token },
    { "s3_identity/form-*", check_form },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}

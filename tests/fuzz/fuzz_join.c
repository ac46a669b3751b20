/* What a machine sends that wants to join, mutated: a token and a request for a
 * certificate, against their parsers: `fuzz_join SEED SECONDS`.
 *
 * No token counts that the authority has not made just so. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/tls/authority.h"
#include "common/tls/join_token.h"
#include "common/tls/key_request.h"
#include "tests/fuzz/fuzz.h"

#define TEXT_SIZE 2048
#define NOW_MS    1000000

static struct authority *authority;
static struct key_request *request;

static bool round_of_tokens(void)
{
    static const char *const words[] = { "A", "_", "-", "=", "+", " ", "\n" };
    uint32_t node = (uint32_t)fuzz_number();
    uint32_t valid_s = (uint32_t)fuzz_number();
    char made[JOIN_TOKEN_SIZE];
    char text[TEXT_SIZE];
    struct join_token token;
    size_t n_mutations = fuzz_below(4);

    if (join_token_issue(authority, node, 1, NOW_MS, valid_s, made) != 0) {
        return fuzz_fail("no token");
    }
    (void)snprintf(text, sizeof text, "%s", made);
    for (size_t i = 0; i < n_mutations; i++) {
        fuzz_mutate_text(text, sizeof text, words,
                         sizeof words / sizeof *words);
    }
    if (join_token_parse(text, &token, NULL) != 0) {
        return strcmp(text, made) != 0 || (uint16_t)node == 0 ||
               valid_s > JOIN_TOKEN_VALID_S_MAX ||
               fuzz_fail("refused: %s", made);
    }
    if (token.node == 0 || token.node > UINT16_MAX || token.made_ms < 0 ||
        token.valid_s > JOIN_TOKEN_VALID_S_MAX) {
        return fuzz_fail("accepted beyond its limits: %s", text);
    }
    return join_token_check(&token, authority, NOW_MS, NULL) != 0 ||
           strcmp(text, made) == 0 || fuzz_fail("forged: %s", text);
}

static bool check_request(const char *text, bool is_sound)
{
    const struct role role = { .kind = ROLE_NODE, .id = 1 };
    char *pem = NULL;
    int rc;

    rc = authority_sign_request(authority, text, &role, 60, &pem);
    free(pem);
    return rc == 0 || (rc == -EINVAL && !is_sound) ||
           fuzz_fail("%s: %s", err_text(rc), text);
}

static bool round_of_requests(void)
{
    static const char *const words[] = { "-----BEGIN CERTIFICATE REQUEST-----",
                                         "-----END CERTIFICATE REQUEST-----",
                                         "\n",
                                         "MII",
                                         "AAAA",
                                         "=" };
    char text[TEXT_SIZE];

    (void)snprintf(text, sizeof text, "%s", key_request_text(request));
    for (size_t i = 0; i < 1 + fuzz_below(3); i++) {
        fuzz_mutate_text(text, sizeof text, words,
                         sizeof words / sizeof *words);
    }
    return check_request(text, false);
}

static bool run_round(void)
{
    return fuzz_one_in(2) ? round_of_tokens() : round_of_requests();
}

static bool replay_request(const struct fuzz_input *input)
{
    return check_request(input->text, input->is_sound);
}

static bool replay_token(const struct fuzz_input *input)
{
    struct join_token token;

    if (join_token_parse(input->text, &token, NULL) != 0) {
        return !input->is_sound || fuzz_fail("sound, but refused");
    }
    return join_token_check(&token, authority, token.made_ms, NULL) != 0 ||
           fuzz_fail("that of another authority counts: %s", input->text);
}

static const struct fuzz_corpus corpora[] = {
    { "join/request*", replay_request },
    { "join/token*", replay_token },
    { NULL, NULL },
};

int main(int argc, char **argv)
{
    char dir[] = "/tmp/gabion-fuzz-join-XXXXXX";
    char path[64];
    struct errmsg msg = { "" };
    int status = EXIT_FAILURE;

    if (mkdtemp(dir) == NULL) {
        perror(dir);
        return status;
    }
    (void)snprintf(path, sizeof path, "%s/authority.pem", dir);
    if (authority_create(path, &msg) == 0 &&
        authority_load(path, &authority, &msg) == 0 &&
        key_request_new(&request) == 0) {
        status = fuzz_main(argc, argv, run_round, corpora);
    }
    (void)fputs(msg.text, stderr);
    key_request_free(request);
    authority_free(authority);
    (void)unlink(path);
    (void)rmdir(dir);
    return status;
}

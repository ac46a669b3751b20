/* Mutated roles, identities and files of keys against their parsers:
 * `fuzz_secrets SEED SECONDS`.
 *
 * A role means the same when it is printed. An identity is that of whom it was
 * made for, or refused. A key is what stands in the file. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/crypto/key_file.h"
#include "common/tls/authority.h"
#include "common/tls/identity.h"
#include "tests/fuzz/fuzz.h"

#define TEXT_SIZE 4096
#define DIGITS    "0123456789abcdefFEDCBA9876543210"

static const struct role owner = { ROLE_CLIENT, 7, "laptop" };
static char identity_text[TEXT_SIZE];
static char path[64]; /* of the one file, whatever it is needed for */

/* Whether `text`, of TEXT_SIZE bytes, has become other than `sound`. */
static bool spoil(const char *sound, char *text)
{
    static const char *const words[] = {
        "/", "#", " ", "\n", "0", "65536", "node/", "-----", "AAAA", DIGITS,
    };

    (void)snprintf(text, TEXT_SIZE, "%s", sound);
    for (size_t n = fuzz_below(4); n > 0; n--) {
        fuzz_mutate_text(text, TEXT_SIZE, words, sizeof words / sizeof *words);
    }
    return strcmp(text, sound) != 0;
}

static bool is_same(const struct role *a, const struct role *b)
{
    return a->kind == b->kind && a->id == b->id &&
           strcmp(a->name, b->name) == 0;
}

static bool check_role(const char *text, bool is_spoilt)
{
    char printed[ROLE_TEXT_SIZE];
    struct role role;
    struct role again;

    if (role_parse(text, &role) != 0) {
        return is_spoilt || fuzz_fail("refused: %s", text);
    }
    role_print(&role, printed);
    return (role_parse(printed, &again) == 0 && is_same(&role, &again)) ||
           fuzz_fail("%s is printed as %s", text, printed);
}

static bool round_of_roles(void)
{
    static const char *const sound[] = {
        "node/65535",
        "admin/ann",
        "client/laptop." DIGITS "/1f0c55a2e5d3b780",
    };
    char text[TEXT_SIZE];
    bool is_spoilt =
        spoil(sound[fuzz_below(sizeof sound / sizeof *sound)], text);

    return check_role(text, is_spoilt);
}

static bool round_of_identities(void)
{
    char text[TEXT_SIZE];
    struct errmsg msg = { "" };
    struct identity *identity;
    bool is_spoilt = spoil(identity_text, text);
    bool is_owner;

    if (identity_parse(text, "identity", &identity, &msg) != 0) {
        return (is_spoilt && msg.text[0] != '\0') ||
               fuzz_fail("refused with '%s': %s", msg.text, text);
    }
    is_owner = is_same(identity_role(identity), &owner);
    identity_unref(identity);
    return is_owner || fuzz_fail("forged: %s", text);
}

static bool has_key(const char *text, const struct cipher_key *key)
{
    char digits[2 * CIPHER_KEY_SIZE + 1];

    for (size_t i = 0; i < CIPHER_KEY_SIZE; i++) {
        (void)snprintf(digits + 2 * i, 3, "%02x", key->bytes[i]);
    }
    return strcasestr(text, digits) != NULL;
}

static bool write_file(const char *text)
{
    FILE *stream;

    (void)unlink(path);
    stream = fopen(path, "we");
    if (stream == NULL) {
        return false;
    }
    (void)fputs(text, stream);
    return fclose(stream) == 0;
}

static bool check_keys(const char *text, bool is_spoilt)
{
    struct errmsg msg = { "" };
    struct key_file file;

    if (!write_file(text)) {
        return fuzz_fail("cannot write %s", path);
    }
    if (key_file_read(path, &file, &msg) != 0) {
        return (is_spoilt && strstr(msg.text, path) != NULL) ||
               fuzz_fail("refused with '%s': %s", msg.text, text);
    }
    for (unsigned i = 0; i <= KEY_NUMBER_MAX; i++) {
        if (file.is_present[i] && !has_key(text, &file.keys[i])) {
            return fuzz_fail("key %u is not in: %s", i, text);
        }
    }
    return true;
}

static bool round_of_keys(void)
{
    static const char sound[] = "# keys\n1 " DIGITS DIGITS "\n"
                                "2 00112233445566778899aabbccddeeff" DIGITS;
    char text[TEXT_SIZE];
    bool is_spoilt = spoil(sound, text);

    return check_keys(text, is_spoilt);
}

static bool run_round(void)
{
    if (fuzz_one_in(20)) { /* signatures take long */
        return round_of_identities();
    }
    return fuzz_one_in(2) ? round_of_roles() : round_of_keys();
}

static bool make_identity(struct errmsg *msg)
{
    struct authority *authority = NULL;
    struct identity *identity = NULL;
    bool is_made =
        authority_create(path, msg) == 0 &&
        authority_load(path, &authority, msg) == 0 && unlink(path) == 0 &&
        authority_issue(authority, &owner, AUTHORITY_VALID_S, path, msg) == 0 &&
        identity_load(path, &identity, msg) == 0;

    if (is_made) {
        (void)snprintf(identity_text, sizeof identity_text, "%s%s%s",
                       identity_certificate(identity), identity_key(identity),
                       identity_authorities(identity));
    }
    identity_unref(identity);
    authority_free(authority);
    return is_made;
}

static bool replay_role(const struct fuzz_input *input)
{
    return check_role(input->text, !input->is_sound);
}

static bool replay_keys(const struct fuzz_input *input)
{
    return check_keys(input->text, !input->is_sound);
}

static const struct fuzz_corpus corpora[] = {
    { "secrets/role*", replay_role },
    { "secrets/keys*", replay_keys },
    { NULL, NULL },
};

int main(int argc, char **argv)
{
    char dir[] = "/tmp/gabion-fuzz-secrets-XXXXXX";
    struct errmsg msg = { "" };
    int status = EXIT_FAILURE;

    if (mkdtemp(dir) == NULL) {
        perror(dir);
        return status;
    }
    (void)umask(S_IRWXG | S_IRWXO);
    (void)snprintf(path, sizeof path, "%s/secret", dir);
    if (make_identity(&msg)) {
        status = fuzz_main(argc, argv, run_round, corpora);
    }
    (void)fputs(msg.text, stderr);
    (void)unlink(path);
    (void)rmdir(dir);
    return status;
}

#include "ctl/dashboard/login.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/array.h"
#include "common/config/text_file.h"
#include "common/encoding.h"

#define SCHEME "Basic "

/* The length limit of "USER:PASSWORD". */
constexpr unsigned CREDENTIALS_SIZE_MAX = 1024;

static char *trim(char *text)
{
    size_t length = strlen(text);

    while (length > 0 && isspace((unsigned char)text[length - 1])) {
        text[--length] = '\0';
    }
    return text + strspn(text, " \t");
}

/* Errors: -EINVAL, described in `why`; -ENOMEM */
static int add_user(struct login *login, const char *line, struct errmsg *why)
{
    const char *colon = strchr(line, ':');
    int rc;

    if (colon == nullptr || colon == line ||
        strlen(line) > CREDENTIALS_SIZE_MAX) {
        errmsg_set(why, "expected USER:PASSWORD, of at most %u bytes",
                   CREDENTIALS_SIZE_MAX);
        return -EINVAL;
    }
    if (strlen(colon + 1) < LOGIN_PASSWORD_LENGTH_MIN) {
        errmsg_set(why, "the password is too short: use at least %u characters",
                   LOGIN_PASSWORD_LENGTH_MIN);
        return -EINVAL;
    }
    rc = ARRAY_GROW(&login->digests, login->n);
    if (rc == 0) {
        rc = digest_compute(DIGEST_SHA256, line, strlen(line),
                            login->digests[login->n]);
    }
    login->n += rc == 0;
    return rc;
}

static int read_users(struct login *login,
                      struct text_file *file,
                      const char *path,
                      struct errmsg *msg)
{
    struct errmsg why = { "out of memory" };
    char *line;
    int rc = 0;

    while (rc == 0 && (line = text_file_next_line(file)) != nullptr) {
        const char *text = trim(line);

        if (*text != '\0' && *text != '#') {
            rc = add_user(login, text, &why);
        }
    }
    if (rc != 0) {
        errmsg_set(msg, "%s:%u: %s", path, file->line_number, why.text);
    } else if (login->n == 0) {
        errmsg_set(msg, "%s has no user: add a line USER:PASSWORD", path);
        rc = -EINVAL;
    }
    return rc;
}

int login_load(struct login *login, const char *path, struct errmsg *msg)
{
    struct text_file file;
    int rc = text_file_read(path, &file);

    if (rc != 0) {
        errmsg_set(msg, "cannot read %s: %s", path, err_text(rc));
    } else if (file.is_public) {
        rc = -EACCES;
        errmsg_set(msg,
                   "%s holds passwords, but all users have access to it: run "
                   "chmod o= on it",
                   path);
    } else {
        rc = read_users(login, &file, path, msg);
    }
    text_file_close(&file);
    return rc;
}

void login_clear(struct login *login)
{
    free(login->digests);
    *login = (struct login){ 0 };
}

bool login_accepts(const struct login *login, const char *authorization)
{
    uint8_t credentials[CREDENTIALS_SIZE_MAX];
    uint8_t digest[DIGEST_SHA256_SIZE];
    bool is_known = false;
    size_t size;

    if (authorization == nullptr ||
        strncasecmp(authorization, SCHEME, strlen(SCHEME)) != 0) {
        return false;
    }
    authorization += strlen(SCHEME);
    if (encoding_from_base64(authorization + strspn(authorization, " "),
                             sizeof credentials, credentials, &size) != 0 ||
        digest_compute(DIGEST_SHA256, credentials, size, digest) != 0) {
        return false;
    }
    for (size_t i = 0; i < login->n; i++) {
        is_known |= digest_is_equal(digest, login->digests[i], sizeof digest);
    }
    return is_known;
}

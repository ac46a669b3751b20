#include "common/crypto/key_file.h"

#include <ctype.h>
#include <errno.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/config/text_file.h"
#include "common/tls/pem_file.h"

static int hex_digit(char c)
{
    static const char digits[] = "0123456789abcdef";
    const char *at =
        c != '\0' ? strchr(digits, tolower((unsigned char)c)) : nullptr;

    return at != nullptr ? (int)(at - digits) : -1;
}

/* "NUMBER HEX". Errors: -EINVAL */
static int parse_line(char *line, struct key_file *file)
{
    char *end = nullptr;
    char *number = strtok_r(line, " \t\r\n", &end);
    const char *digits = strtok_r(nullptr, " \t\r\n", &end);
    struct cipher_key *key;
    unsigned long i;

    if (number == nullptr || number[0] == '#') {
        return 0;
    }
    i = strtoul(number, nullptr, 10);
    if (number[strspn(number, "0123456789")] != '\0' || i < 1 ||
        i > KEY_NUMBER_MAX || digits == nullptr ||
        strlen(digits) != (size_t)2 * CIPHER_KEY_SIZE ||
        strtok_r(nullptr, " \t\r\n", &end) != nullptr || file->is_present[i]) {
        return -EINVAL;
    }
    key = &file->keys[i];
    for (unsigned j = 0; j < CIPHER_KEY_SIZE; j++) {
        int high = hex_digit(digits[(size_t)2 * j]);
        int low = hex_digit(digits[(size_t)2 * j + 1]);

        if (high < 0 || low < 0) {
            return -EINVAL;
        }
        key->bytes[j] = (uint8_t)(high << 4 | low);
    }
    file->is_present[i] = true;
    file->newest = (uint32_t)i;
    return 0;
}

static int parse(struct text_file *text,
                 const char *path,
                 struct key_file *file,
                 struct errmsg *msg)
{
    char *line;
    int rc = 0;

    while (rc == 0 && (line = text_file_next_line(text)) != nullptr) {
        rc = parse_line(line, file);
    }
    if (rc != 0) {
        errmsg_set(msg,
                   "%s:%u: invalid key: expected a unique number in 1..%u and "
                   "%u hexadecimal digits",
                   path, text->line_number, KEY_NUMBER_MAX,
                   2 * CIPHER_KEY_SIZE);
    }
    return rc;
}

int key_file_read(const char *path,
                  struct key_file *ret_file,
                  struct errmsg *msg)
{
    struct text_file text;
    int rc = text_file_read(path, &text);

    *ret_file = (struct key_file){ .newest = 0 };
    if (rc != 0) {
        errmsg_set(msg, "%s: cannot read the data encryption keys: %s", path,
                   err_text(rc));
        return rc;
    }
    if (text.is_public) {
        errmsg_set(msg,
                   "%s: the file holds a secret but is accessible to all "
                   "users: run chmod 600 %s",
                   path, path);
        rc = -EACCES;
    }
    if (rc == 0) {
        rc = parse(&text, path, ret_file, msg);
    }
    text_file_close(&text);
    if (rc != 0) {
        key_file_clear(ret_file);
    }
    return rc;
}

void key_file_clear(struct key_file *file)
{
    OPENSSL_cleanse(file, sizeof *file);
}

static int write_text(const char *path,
                      const char *text,
                      bool replaces,
                      struct errmsg *msg)
{
    int rc = pem_file_write(path, text, replaces);

    if (rc != 0) {
        errmsg_set(msg, "%s: cannot be written: %s", path, err_text(rc));
    }
    return rc;
}

/* Errors: as of parse(), which names `path`; -ENOMEM */
static int parse_text(const char *text,
                      const char *path,
                      struct key_file *ret_file,
                      struct errmsg *msg)
{
    struct text_file copy = { .text = strdup(text), .size = strlen(text) };
    int rc = copy.text != nullptr ? parse(&copy, path, ret_file, msg) : -ENOMEM;

    text_file_close(&copy);
    return rc;
}

static bool has_all(const struct key_file *file, const struct key_file *wanted)
{
    bool has = true;

    for (unsigned i = 1; i <= KEY_NUMBER_MAX; i++) {
        has = has && (!wanted->is_present[i] ||
                      (file->is_present[i] &&
                       CRYPTO_memcmp(&file->keys[i], &wanted->keys[i],
                                     CIPHER_KEY_SIZE) == 0));
    }
    return has;
}

/* Whether the file has no key that the text lacks. */
static int check_old(const char *path, const char *text, struct errmsg *msg)
{
    struct key_file new = { .newest = 0 };
    struct key_file old;
    int rc;

    if (access(path, F_OK) != 0) {
        return 0;
    }
    rc = key_file_read(path, &old, msg);
    if (rc == 0) {
        rc = parse_text(text, path, &new, msg);
    }
    if (rc == 0 && !has_all(&new, &old)) {
        errmsg_set(msg,
                   "%s contains different keys and may be their only copy: "
                   "move it elsewhere first",
                   path);
        rc = -EEXIST;
    }
    key_file_clear(&old);
    key_file_clear(&new);
    return rc;
}

int key_file_save(const char *path, const char *text, struct errmsg *msg)
{
    int rc = check_old(path, text, msg);

    return rc == 0 ? write_text(path, text, true, msg) : rc;
}

int key_file_create(const char *path, struct errmsg *msg)
{
    uint8_t key[CIPHER_KEY_SIZE];
    char text[sizeof "1 \n" + 2 * sizeof key] = "1 ";
    size_t length = 2;
    int rc = getrandom(key, sizeof key, 0) == sizeof key ? 0 : -EIO;

    for (unsigned i = 0; i < sizeof key; i++) {
        length +=
            (size_t)snprintf(text + length, sizeof text - length, "%02x%s",
                             key[i], i + 1 == sizeof key ? "\n" : "");
    }
    if (rc == 0) {
        rc = write_text(path, text, false, msg);
    }
    OPENSSL_cleanse(text, sizeof text);
    OPENSSL_cleanse(key, sizeof key);
    return rc;
}

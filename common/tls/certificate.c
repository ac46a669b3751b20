#include "common/tls/certificate.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/checksum.h"
#include "common/thread/lock_guard.h"
#include "common/tls/pem_file.h"

/* The cache is set-associative, with room for all identities of a cluster. */
constexpr unsigned N_SETS = 1024;
constexpr unsigned N_WAYS = 8;

struct entry {
    struct certificate certificate;
    char pem[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct entry *sets[N_SETS][N_WAYS]; /* owned, newest first; under lock */

static void print_serial(const ASN1_INTEGER *number, char *text)
{
    size_t size = (size_t)ASN1_STRING_length(number);
    size_t n = MIN(size, CERTIFICATE_SERIAL_SIZE / 2);
    const unsigned char *bytes = ASN1_STRING_get0_data(number) + size - n;

    text[0] = '\0';
    for (size_t i = 0; i < n; i++) {
        (void)snprintf(text + 2 * i, 3, "%02X", bytes[i]);
    }
}

static int parse(const char *pem, struct certificate *ret_certificate)
{
    X509 *parsed = pem_first_certificate(pem);
    struct tm end = { 0 };
    int rc = -EINVAL;

    if (parsed != nullptr &&
        ASN1_TIME_to_tm(X509_get0_notAfter(parsed), &end) == 1) {
        print_serial(X509_get0_serialNumber(parsed), ret_certificate->serial);
        ret_certificate->ends_s = timegm(&end);
        rc = 0;
    }
    X509_free(parsed);
    ERR_clear_error();
    return rc;
}

static bool look_up(struct entry *const *set,
                    const char *pem,
                    struct certificate *ret_certificate)
{
    bool is_found = false;

    LOCK_GUARD(&lock);
    for (size_t i = 0; !is_found && i < N_WAYS && set[i] != nullptr; i++) {
        is_found = strcmp(set[i]->pem, pem) == 0;
        if (is_found) {
            *ret_certificate = set[i]->certificate;
        }
    }
    return is_found;
}

/* Replace the oldest entry of the set, if memory allows. */
static void store(struct entry **set,
                  const char *pem,
                  const struct certificate *certificate)
{
    size_t size = strlen(pem) + 1;
    struct entry *entry = malloc(sizeof *entry + size);

    if (entry == nullptr) {
        return;
    }
    entry->certificate = *certificate;
    memcpy(entry->pem, pem, size);
    LOCK_GUARD(&lock);
    free(set[N_WAYS - 1]);
    memmove(set + 1, set, (N_WAYS - 1) * sizeof(struct entry *));
    set[0] = entry;
}

int certificate_read(const char *pem, struct certificate *ret_certificate)
{
    struct entry **set = sets[checksum_crc32c(pem, strlen(pem)) % N_SETS];
    int rc;

    if (look_up(set, pem, ret_certificate)) {
        return 0;
    }
    rc = parse(pem, ret_certificate);
    if (rc == 0) {
        store(set, pem, ret_certificate);
    }
    return rc;
}

uint64_t certificate_authority_id(const char *pem)
{
    X509 *parsed = pem_first_certificate(pem);
    const ASN1_OCTET_STRING *hash =
        parsed != nullptr ? X509_get0_authority_key_id(parsed) : nullptr;
    uint64_t id = 0;

    for (int i = 0; hash != nullptr && i < ASN1_STRING_length(hash); i++) {
        id = id << 8 | ASN1_STRING_get0_data(hash)[i];
    }
    X509_free(parsed);
    ERR_clear_error();
    return id;
}

bool certificate_is_serial(const char *text)
{
    size_t n = strspn(text, "0123456789ABCDEF");

    return n > 0 && n < CERTIFICATE_SERIAL_SIZE && text[n] == '\0';
}

void certificate_read_openssl_clock(void)
{
    ASN1_TIME *epoch = ASN1_TIME_set(nullptr, 0);

    if (epoch != nullptr) {
        (void)X509_cmp_current_time(epoch);
    }
    ASN1_TIME_free(epoch);
}

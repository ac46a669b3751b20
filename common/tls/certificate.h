/* What identifies a certificate, and when it ends. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* A serial number has at most 20 bytes (RFC 5280, 4.1.2.2). */
constexpr int CERTIFICATE_SERIAL_SIZE = 41;

struct certificate {
    /* As `openssl x509 -serial` prints it. Of a longer one, the last digits. */
    char serial[CERTIFICATE_SERIAL_SIZE];
    int64_t ends_s; /* since the epoch */
};

/* Read the first certificate in a PEM text, without verifying it. Results are
 * cached, so this is cheap enough for every RPC. Thread-safe.
 *
 * Errors: -EINVAL  There is none, or OpenSSL is out of memory. */
MUST_CHECK int certificate_read(const char *pem,
                                struct certificate *ret_certificate);

/* Identify the key that has signed the first certificate in a PEM text. Returns
 * 0 if the certificate does not name it. */
uint64_t certificate_authority_id(const char *pem);

/* Whether `text` has the form of certificate.serial. */
bool certificate_is_serial(const char *text);

/* Make OpenSSL read the clock by which it judges certificates by default. */
void certificate_read_openssl_clock(void);

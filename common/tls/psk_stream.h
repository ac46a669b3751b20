/* One end of a TLS 1.3 connection that a pre-shared key authenticates (RFC
 * 8446, section 2.2), on a socket. The key must be random, and used only once.
 *
 * No function blocks. One thread at a time may use a stream. These errors are
 * common to all functions, and only the first is temporary:
 *
 *   -EAGAIN      The socket is not ready.
 *   -ECONNRESET  The connection has ended, or the handshake has failed.
 *   -EBADMSG     This end or the other has received a damaged record. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "common/err.h"

constexpr int PSK_STREAM_KEY_SIZE = 32;
constexpr int PSK_STREAM_IDENTITY_SIZE = 24;

/* A sender updates its key after this many records, which is well within the
 * limit of RFC 8446, section 5.5. */
constexpr unsigned PSK_STREAM_KEY_RECORDS = 1u << 17;

struct psk_stream;

/* The ciphers that this machine's openssl.cnf allows. Bit n stands for the code
 * 0x1300 + n of RFC 8446, appendix B.4, so bit 0 is never set. */
uint8_t psk_stream_ciphers(void);

/* `fd` is borrowed. The client's first bytes contain `identity` in plain text.
 * A key is bound to one cipher, so the client must choose one that the server
 * allows. `ciphers` is the server's psk_stream_ciphers(), or 0 if unknown.
 * Returns NULL when out of memory, or if OpenSSL allows no TLS 1.3. */
struct psk_stream *psk_stream_new(
    int fd,
    const uint8_t identity[PSK_STREAM_IDENTITY_SIZE],
    const uint8_t key[PSK_STREAM_KEY_SIZE],
    uint8_t ciphers,
    bool is_server);

/* NULL is allowed. */
void psk_stream_free(struct psk_stream *stream);

/* Continue the handshake. Returns 0 once it is complete and has been sent. */
MUST_CHECK int psk_stream_handshake(struct psk_stream *stream);

/* Take some of the bytes, and return their number. What the socket does not
 * accept becomes the *backlog*, which must be empty before the next write. */
MUST_CHECK ssize_t psk_stream_write(struct psk_stream *stream,
                                    const struct iovec *parts,
                                    size_t n_parts);

bool psk_stream_has_backlog(const struct psk_stream *stream);

/* Continue to send the backlog. Returns 0 once it is empty. */
MUST_CHECK int psk_stream_flush(struct psk_stream *stream);

/* Returns the number of bytes, which is not 0. All have been authenticated. */
MUST_CHECK ssize_t psk_stream_read(struct psk_stream *stream,
                                   void *ret_data,
                                   size_t size);

/* Whether there is input that poll(2) would not report. It may be only the
 * beginning of a record. */
bool psk_stream_has_input(const struct psk_stream *stream);

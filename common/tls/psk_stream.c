/* OpenSSL makes one system call for each record of 16 KiB, and each call wakes
 * the receiver. That costs more than the encryption. It therefore gets a BIO
 * that collects records in the backlog, which is sent in one call, and it reads
 * ahead.
 *
 * That BIO never refuses bytes, so SSL_write() never has to be repeated. */
#include "common/tls/psk_stream.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "common/tls/identity.h"

constexpr size_t RECORD_SIZE = (size_t)SSL3_RT_MAX_PLAIN_LENGTH;

/* So much is encrypted at a time, and sent while it is in the processor's
 * cache. A message with a block of 256 KiB fits. */
constexpr unsigned BATCH_SIZE = 260u << 10;

/* A record has a header, a type and a tag. This allows for a key update too. */
constexpr unsigned BATCH_OVERHEAD = 512;

/* A small message with 64 KiB of data fits. More would save nothing, because
 * OpenSSL moves the rest of its buffer after each record. */
constexpr unsigned READ_AHEAD_SIZE = (68u << 10) + BATCH_OVERHEAD;

/* The fastest of the ciphers that every implementation has. */
#define PREFERRED_CIPHER TLS1_3_RFC_AES_128_GCM_SHA256

/* The codes of the ciphers of TLS 1.3 follow this one. */
constexpr unsigned TLS13_CODES = 0x1300;

/* Records that have not been sent completely. */
struct backlog {
    uint8_t *data; /* owned; NULL: there are none */
    size_t n_sent;
    size_t size;
    size_t capacity;
};

struct psk_stream {
    int fd;                   /* borrowed */
    SSL *ssl;                 /* owned */
    const SSL_CIPHER *cipher; /* static: the only one that a client offers */
    struct backlog backlog;
    unsigned n_records; /* written with the current key */
    uint8_t identity[PSK_STREAM_IDENTITY_SIZE];
    uint8_t key[PSK_STREAM_KEY_SIZE]; /* erased after the handshake */
};

/* Set once, and never freed. `context` is NULL after a failure. */
static struct {
    SSL_CTX *context;
    BIO_METHOD *method;
    uint8_t ciphers;
} shared;

/* --------------------------------------------------------------- the socket */

static int reserve(struct backlog *backlog, size_t size)
{
    uint8_t *grown;

    if (size <= backlog->capacity - backlog->size) {
        return 0;
    }
    grown = realloc(backlog->data, backlog->size + size);
    if (grown == nullptr) {
        return -ECONNRESET;
    }
    backlog->data = grown;
    backlog->capacity = backlog->size + size;
    return 0;
}

static int send_backlog(struct psk_stream *stream, int flags)
{
    struct backlog *backlog = &stream->backlog;
    ssize_t n;

    if (backlog->data == nullptr) {
        return 0;
    }
    n = send(stream->fd, backlog->data + backlog->n_sent,
             backlog->size - backlog->n_sent,
             MSG_DONTWAIT | MSG_NOSIGNAL | flags);
    if (n < 0) {
        return errno == EAGAIN ? -EAGAIN : -ECONNRESET;
    }
    backlog->n_sent += (size_t)n;
    assert(backlog->n_sent <= backlog->size);
    if (backlog->n_sent < backlog->size) {
        return -EAGAIN;
    }
    free(backlog->data);
    *backlog = (struct backlog){ .data = nullptr };
    return 0;
}

int psk_stream_flush(struct psk_stream *stream)
{
    return send_backlog(stream, 0);
}

bool psk_stream_has_backlog(const struct psk_stream *stream)
{
    return stream->backlog.data != nullptr;
}

static int write_bio(BIO *bio, const char *data, int size)
{
    struct psk_stream *stream = BIO_get_data(bio);
    struct backlog *backlog = &stream->backlog;

    if (reserve(backlog, (size_t)size) != 0) {
        return -1;
    }
    memcpy(backlog->data + backlog->size, data, (size_t)size);
    backlog->size += (size_t)size;
    return size;
}

static int read_bio(BIO *bio, char *ret_data, int size)
{
    const struct psk_stream *stream = BIO_get_data(bio);
    ssize_t n = recv(stream->fd, ret_data, (size_t)size, MSG_DONTWAIT);

    BIO_clear_retry_flags(bio);
    if (n < 0 && errno == EAGAIN) {
        BIO_set_retry_read(bio);
    }
    return n > 0 ? (int)n : -1;
}

static long control_bio(BIO *, int command, long, void *)
{
    return command == BIO_CTRL_FLUSH;
}

/* SSL_get_error() needs an empty queue of errors. Clearing that takes long even
 * if it is empty already. */
static void clear_old_errors(void)
{
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}

/* Return the error of a call of OpenSSL that has failed. A pending alert tells
 * the other end about the damage. */
static int take_error(struct psk_stream *stream, int result)
{
    int error = SSL_get_error(stream->ssl, result);
    bool is_damaged =
        error == SSL_ERROR_SSL && ERR_GET_REASON(ERR_peek_error()) !=
                                      ERR_GET_REASON(ERR_R_MALLOC_FAILURE);

    if (error == SSL_ERROR_WANT_READ) {
        return -EAGAIN;
    }
    ERR_clear_error();
    (void)!psk_stream_flush(stream);
    return is_damaged ? -EBADMSG : -ECONNRESET;
}

/* ------------------------------------------------------ writing and reading */

/* A place in the parts of a write. */
struct cursor {
    const struct iovec *part;
    size_t offset;
};

/* Return the next `size` bytes, from `space` if they are in several parts. */
static const uint8_t *gather(struct cursor *cursor, size_t size, uint8_t *space)
{
    size_t at = 0;

    for (;;) {
        size_t n = MIN(size - at, cursor->part->iov_len - cursor->offset);

        if (n > 0) {
            const uint8_t *data =
                (const uint8_t *)cursor->part->iov_base + cursor->offset;

            cursor->offset += n;
            if (n == size) {
                return data;
            }
            memcpy(space + at, data, n);
            at += n;
        }
        if (at == size) {
            return space;
        }
        *cursor = (struct cursor){ cursor->part + 1, 0 };
    }
}

static int protect(struct psk_stream *stream,
                   const struct iovec *parts,
                   size_t size)
{
    uint8_t space[RECORD_SIZE];
    struct cursor cursor = { parts, 0 };

    clear_old_errors();
    if (stream->n_records >= PSK_STREAM_KEY_RECORDS &&
        SSL_key_update(stream->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1) {
        stream->n_records = 0;
    }
    while (size > 0) {
        size_t n = MIN(size, RECORD_SIZE);

        if (SSL_write(stream->ssl, gather(&cursor, n, space + RECORD_SIZE - n),
                      (int)n) != (int)n) {
            ERR_clear_error();
            return -ECONNRESET;
        }
        stream->n_records++;
        size -= n;
    }
    return 0;
}

ssize_t psk_stream_write(struct psk_stream *stream,
                         const struct iovec *parts,
                         size_t n_parts)
{
    size_t total = 0;
    size_t size;
    int rc;

    for (size_t i = 0; i < n_parts; i++) {
        total += parts[i].iov_len;
    }
    assert(total > 0 && !psk_stream_has_backlog(stream));
    size = total <= BATCH_SIZE ? total : BATCH_SIZE - BATCH_SIZE % RECORD_SIZE;
    rc = reserve(&stream->backlog, size + BATCH_OVERHEAD);
    if (rc == 0) {
        rc = protect(stream, parts, size);
    }
    if (rc == 0) {
        rc = send_backlog(stream, size < total ? MSG_MORE : 0);
    }
    return rc == 0 || rc == -EAGAIN ? (ssize_t)size : rc;
}

ssize_t psk_stream_read(struct psk_stream *stream, void *ret_data, size_t size)
{
    int n;

    assert(size > 0);
    clear_old_errors();
    n = SSL_read(stream->ssl, ret_data, (int)MIN(size, RECORD_SIZE));
    return n > 0 ? n : take_error(stream, n);
}

bool psk_stream_has_input(const struct psk_stream *stream)
{
    return SSL_has_pending(stream->ssl) == 1;
}

/* ------------------------------------------------------------ the handshake */

/* Returns NULL when out of memory. */
static SSL_SESSION *make_session(const struct psk_stream *stream,
                                 const SSL_CIPHER *cipher)
{
    SSL_SESSION *session = SSL_SESSION_new();

    if (session != nullptr &&
        (SSL_SESSION_set1_master_key(session, stream->key,
                                     sizeof stream->key) != 1 ||
         SSL_SESSION_set_cipher(session, cipher) != 1 ||
         SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) != 1)) {
        SSL_SESSION_free(session);
        return nullptr;
    }
    return session;
}

/* SSL_psk_use_session_cb_func, for a client */
static int offer_key(SSL *ssl,
                     const EVP_MD *,
                     const unsigned char **ret_identity,
                     size_t *ret_size,
                     SSL_SESSION **ret_session)
{
    const struct psk_stream *stream = SSL_get_app_data(ssl);

    *ret_identity = stream->identity;
    *ret_size = sizeof stream->identity;
    *ret_session = make_session(stream, stream->cipher);
    return *ret_session != nullptr;
}

/* SSL_psk_find_session_cb_func, for a server, which has chosen its cipher */
static int find_key(SSL *ssl,
                    const unsigned char *identity,
                    size_t size,
                    SSL_SESSION **ret_session)
{
    const struct psk_stream *stream = SSL_get_app_data(ssl);
    const SSL_CIPHER *cipher = SSL_get_pending_cipher(ssl);

    *ret_session = nullptr;
    if (cipher != nullptr && size == sizeof stream->identity &&
        memcmp(identity, stream->identity, size) == 0) {
        *ret_session = make_session(stream, cipher);
    }
    return *ret_session != nullptr;
}

/* A client trusts no certificate, so a server cannot do without the key. */
int psk_stream_handshake(struct psk_stream *stream)
{
    int result;
    int rc;

    ERR_clear_error();
    result = SSL_do_handshake(stream->ssl);
    rc = result == 1 ? 0 : take_error(stream, result);
    if ((rc != 0 && rc != -EAGAIN) ||
        (rc == 0 && SSL_session_reused(stream->ssl) != 1)) {
        return -ECONNRESET;
    }
    if (rc == 0) {
        explicit_bzero(stream->key, sizeof stream->key);
    }
    result = psk_stream_flush(stream);
    return result != 0 ? result : rc;
}

/* --------------------------------------------------------------- life cycle */

/* Its bit in psk_stream_ciphers(), or 0 for a cipher of an older protocol. */
static uint8_t cipher_bit(const SSL_CIPHER *cipher)
{
    unsigned code = SSL_CIPHER_get_protocol_id(cipher);

    return code > TLS13_CODES && code < TLS13_CODES + CHAR_BIT
               ? (uint8_t)(1u << (code - TLS13_CODES))
               : 0;
}

static uint8_t list_ciphers(const SSL_CTX *context)
{
    const STACK_OF(SSL_CIPHER) *ciphers = SSL_CTX_get_ciphers(context);
    uint8_t bits = 0;

    for (int i = 0; i < sk_SSL_CIPHER_num(ciphers); i++) {
        bits |= cipher_bit(sk_SSL_CIPHER_value(ciphers, i));
    }
    return bits;
}

/* Choose a cipher that both ends allow. If none is known, one of this end may
 * still work. */
static const SSL_CIPHER *choose_cipher(uint8_t of_server)
{
    const STACK_OF(SSL_CIPHER) *ciphers = SSL_CTX_get_ciphers(shared.context);
    uint8_t usable =
        (shared.ciphers & of_server) != 0 ? of_server : shared.ciphers;
    const SSL_CIPHER *chosen = nullptr;

    for (int i = 0; i < sk_SSL_CIPHER_num(ciphers); i++) {
        const SSL_CIPHER *cipher = sk_SSL_CIPHER_value(ciphers, i);

        if ((cipher_bit(cipher) & usable) != 0 &&
            (chosen == nullptr ||
             strcmp(SSL_CIPHER_get_name(cipher), PREFERRED_CIPHER) == 0)) {
            chosen = cipher;
        }
    }
    assert(chosen != nullptr); /* configure() has found one */
    return chosen;
}

/* The key exchange only adds to the secrecy of the key, which the caller has
 * got by other means. So the cheapest group will do: P-384 would make a
 * handshake six times as expensive. */
static bool configure(SSL_CTX *context)
{
    (void)SSL_CTX_set1_groups_list(context, "X25519:P-256");
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_default_read_buffer_len(context, READ_AHEAD_SIZE);
    SSL_CTX_set_psk_use_session_callback(context, offer_key);
    SSL_CTX_set_psk_find_session_callback(context, find_key);
    shared.ciphers = list_ciphers(context);
    return shared.ciphers != 0 && SSL_CTX_set_num_tickets(context, 0) == 1 &&
           SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1;
}

static void set_up_once(void)
{
    shared.context = SSL_CTX_new(TLS_method());
    shared.method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "psk_stream");
    if (shared.context == nullptr || shared.method == nullptr ||
        !configure(shared.context) ||
        BIO_meth_set_write(shared.method, write_bio) != 1 ||
        BIO_meth_set_read(shared.method, read_bio) != 1 ||
        BIO_meth_set_ctrl(shared.method, control_bio) != 1) {
        SSL_CTX_free(shared.context);
        shared.context = nullptr;
    }
    ERR_clear_error();
}

static bool set_up(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, set_up_once);
    return shared.context != nullptr;
}

uint8_t psk_stream_ciphers(void)
{
    return set_up() ? shared.ciphers : 0;
}

/* The server's name is that of all other connections, for firewalls. */
static bool become_client(SSL *ssl, const SSL_CIPHER *cipher)
{
    static char host[] = IDENTITY_HOST;

    SSL_set_connect_state(ssl);
    SSL_set_verify(ssl, SSL_VERIFY_PEER, nullptr);
    return SSL_set_tlsext_host_name(ssl, host) == 1 &&
           SSL_set_ciphersuites(ssl, SSL_CIPHER_get_name(cipher)) == 1;
}

static bool set_up_ssl(struct psk_stream *stream, bool is_server)
{
    BIO *bio;

    stream->ssl = SSL_new(shared.context);
    bio = stream->ssl != nullptr ? BIO_new(shared.method) : nullptr;
    if (bio == nullptr) {
        return false;
    }
    BIO_set_data(bio, stream);
    BIO_set_init(bio, 1);
    SSL_set_bio(stream->ssl, bio, bio);
    if (is_server) {
        SSL_set_accept_state(stream->ssl);
    }
    return SSL_set_app_data(stream->ssl, stream) == 1 &&
           (is_server || become_client(stream->ssl, stream->cipher));
}

struct psk_stream *psk_stream_new(
    int fd,
    const uint8_t identity[PSK_STREAM_IDENTITY_SIZE],
    const uint8_t key[PSK_STREAM_KEY_SIZE],
    uint8_t ciphers,
    bool is_server)
{
    struct psk_stream *stream = set_up() ? calloc(1, sizeof *stream) : nullptr;

    if (stream == nullptr) {
        return nullptr;
    }
    stream->fd = fd;
    stream->cipher = is_server ? nullptr : choose_cipher(ciphers);
    memcpy(stream->identity, identity, sizeof stream->identity);
    memcpy(stream->key, key, sizeof stream->key);
    if (!set_up_ssl(stream, is_server)) {
        ERR_clear_error();
        psk_stream_free(stream);
        return nullptr;
    }
    return stream;
}

void psk_stream_free(struct psk_stream *stream)
{
    if (stream != nullptr) {
        SSL_free(stream->ssl);
        free(stream->backlog.data);
        explicit_bzero(stream->key, sizeof stream->key);
        free(stream);
    }
}

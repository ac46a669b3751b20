/* The least that FUSE, TLS and a quorum of syncs cost on this machine.
 * `scripts/bench latency` builds this program, and compares Gabion with it.
 *
 *   limit FILE MOUNT-POINT KEY-AND-CERTIFICATE.pem
 *
 * It serves FILE under the name "big", from five server processes. It has no
 * checksums, no erasure code and no metadata, and any failure ends it.
 *
 * A read fetches blocks of 256 KiB from four servers, in the thread that has
 * received it. An fsync sends the last write to all five servers, which append
 * it to a log and sync that, and waits for three of them. Written data cannot
 * be read back. */
#define FUSE_USE_VERSION 312
#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <fuse_lowlevel.h>

constexpr int N_SERVERS = 5;
constexpr int N_DATA_SERVERS = 4;
constexpr int QUORUM = 3;
constexpr int N_FUSE_THREADS = 32;
constexpr int BLOCK = 256 << 10;
constexpr int TRANSFER_MAX = 1 << 20;
constexpr int LOG_SIZE = 64 << 20;
constexpr int FILE_INO = 2;
constexpr double CACHE_SECONDS = 1e6;

/* A write is followed by its data, and its reply is one byte. The reply to a
 * read is the data. */
struct request {
    off_t offset;
    uint32_t size;
    uint32_t is_write;
};

static struct sockaddr_in addresses[N_SERVERS];
static SSL_CTX *tls;

static void require(bool has_succeeded, const char *action)
{
    if (!has_succeeded) {
        (void)fprintf(stderr, "limit: cannot %s\n", action);
        _exit(1);
    }
}

static void *allocate(size_t size)
{
    void *memory = malloc(size);

    require(memory != nullptr, "allocate memory");
    return memory;
}

/* -------------------------------------------------------------------- links */

static SSL *link_new(int fd, bool reads_ahead)
{
    SSL *link = SSL_new(tls);

    require(fd >= 0 && link != nullptr, "open a connection");
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
    SSL_set_fd(link, fd);
    SSL_set_read_ahead(link, reads_ahead);
    return link;
}

static void link_send(SSL *link, const void *bytes, size_t size)
{
    require(SSL_write(link, bytes, (int)size) > 0, "send");
}

/* Returns false if the connection has ended. */
static bool link_receive(SSL *link, void *ret_bytes, size_t size)
{
    size_t n;

    for (size_t done = 0; done < size; done += n) {
        if (!SSL_read_ex(link, (char *)ret_bytes + done, size - done, &n)) {
            return false;
        }
    }
    return true;
}

/* ----------------------------------------------------------------- a server */

static int file_fd;
static int log_fd;

static void *serve_link(void *link)
{
    char *bytes = allocate(TRANSFER_MAX);
    struct request request;
    off_t log_end = 0;

    require(SSL_accept(link) == 1, "complete a handshake");
    while (link_receive(link, &request, sizeof request)) {
        uint32_t size = request.size;

        require(size <= TRANSFER_MAX, "serve so large a request");
        if (request.is_write) {
            require(link_receive(link, bytes, size) &&
                        pwrite(log_fd, bytes, size, log_end) == size &&
                        fdatasync(log_fd) == 0,
                    "append to a log");
            log_end = (log_end + size) % (LOG_SIZE - TRANSFER_MAX);
        } else {
            require(pread(file_fd, bytes, size, request.offset) == size,
                    "read the file");
        }
        link_send(link, bytes, request.is_write ? 1 : size);
    }
    (void)close(SSL_get_fd(link));
    SSL_free(link);
    free(bytes);
    return nullptr;
}

/* The log is filled in advance, so that a sync changes no metadata. Writing it
 * in single pages keeps the kernel from caching it in large folios. */
static void create_log(const char *path, int server)
{
    static const char page[4096];
    char name[PATH_MAX];

    (void)snprintf(name, sizeof name, "%s.log%d", path, server);
    log_fd = open(name, O_RDWR | O_CREAT, 0600);
    require(log_fd >= 0, "create a log");
    for (size_t done = 0; done < LOG_SIZE; done += sizeof page) {
        require(write(log_fd, page, sizeof page) == sizeof page, "fill a log");
    }
    require(fsync(log_fd) == 0, "sync a log");
}

static _Noreturn void run_server(const char *path, int server, int listener)
{
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    file_fd = open(path, O_RDONLY);
    require(file_fd >= 0, "open the file");
    create_log(path, server);
    for (;;) {
        SSL *link = link_new(accept(listener, nullptr, nullptr), true);
        pthread_t thread;

        require(pthread_create(&thread, nullptr, serve_link, link) == 0,
                "start a thread");
    }
}

static void start_server(const char *path, int server)
{
    struct sockaddr *address = (struct sockaddr *)&addresses[server];
    socklen_t size = sizeof *addresses;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    pid_t pid;

    addresses[server].sin_family = AF_INET;
    addresses[server].sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    require(bind(listener, address, size) == 0 &&
                listen(listener, SOMAXCONN) == 0 &&
                getsockname(listener, address, &size) == 0,
            "listen");
    pid = fork();
    require(pid >= 0, "start a server");
    if (pid == 0) {
        run_server(path, server, listener);
    }
    (void)close(listener);
}

/* --------------------------------------------------------------- the client */

static struct stat file_stat;
static _Thread_local SSL *read_links[N_DATA_SERVERS];
static _Thread_local char *read_buffer;

/* The lock guards the three variables after it. */
static pthread_mutex_t log_lock = PTHREAD_MUTEX_INITIALIZER;
static SSL *log_links[N_SERVERS];
static unsigned n_unanswered[N_SERVERS];
static struct {
    struct request request;
    char bytes[TRANSFER_MAX];
} unsynced;

/* Connects at the first use. The links of the log do not read ahead, because
 * poll() would miss a reply that OpenSSL has buffered. */
static SSL *link_to(SSL **links, int server)
{
    if (links[server] == nullptr) {
        int fd = socket(AF_INET, SOCK_STREAM, 0);

        require(connect(fd, (struct sockaddr *)&addresses[server],
                        sizeof *addresses) == 0,
                "connect");
        links[server] = link_new(fd, links != log_links);
        require(SSL_connect(links[server]) == 1, "complete a handshake");
    }
    return links[server];
}

static SSL *link_of_block(off_t offset)
{
    return link_to(read_links, (int)(offset / BLOCK % N_DATA_SERVERS));
}

/* The bytes from `offset` to the end of its block, or to `end`. */
static uint32_t part_size(off_t offset, off_t end)
{
    return (uint32_t)MIN(BLOCK - offset % BLOCK, end - offset);
}

static void op_read(fuse_req_t req,
                    fuse_ino_t,
                    size_t size,
                    off_t offset,
                    struct fuse_file_info *)
{
    off_t end = MIN(offset + (off_t)size, file_stat.st_size);

    require(size <= TRANSFER_MAX, "serve so large a read");
    if (read_buffer == nullptr) {
        read_buffer = allocate(TRANSFER_MAX);
    }
    for (off_t at = offset; at < end; at += part_size(at, end)) {
        const struct request request = { at, part_size(at, end), false };

        link_send(link_of_block(at), &request, sizeof request);
    }
    for (off_t at = offset; at < end; at += part_size(at, end)) {
        require(link_receive(link_of_block(at), read_buffer + (at - offset),
                             part_size(at, end)),
                "receive a block");
    }
    fuse_reply_buf(req, read_buffer, (size_t)MAX(end - offset, 0));
}

static void op_write(fuse_req_t req,
                     fuse_ino_t,
                     const char *bytes,
                     size_t size,
                     off_t,
                     struct fuse_file_info *)
{
    require(size <= TRANSFER_MAX, "serve so large a write");
    (void)pthread_mutex_lock(&log_lock);
    unsynced.request.size = (uint32_t)size;
    memcpy(unsynced.bytes, bytes, size);
    (void)pthread_mutex_unlock(&log_lock);
    fuse_reply_write(req, size);
}

/* A server may still owe the replies to earlier syncs. */
static void wait_for_quorum_locked(struct pollfd fds[N_SERVERS])
{
    for (int n_synced = 0; n_synced < QUORUM;) {
        require(poll(fds, N_SERVERS, -1) > 0, "wait for a reply");
        for (int i = 0; i < N_SERVERS; i++) {
            char reply;

            if (fds[i].revents != 0) {
                require(link_receive(log_links[i], &reply, 1),
                        "receive a reply");
                n_synced += --n_unanswered[i] == 0;
            }
        }
    }
}

static void op_fsync(fuse_req_t req, fuse_ino_t, int, struct fuse_file_info *)
{
    struct pollfd fds[N_SERVERS];

    (void)pthread_mutex_lock(&log_lock);
    unsynced.request.is_write = true;
    for (int i = 0; i < N_SERVERS; i++) {
        SSL *link = link_to(log_links, i);

        link_send(link, &unsynced,
                  sizeof unsynced.request + unsynced.request.size);
        fds[i] = (struct pollfd){ .fd = SSL_get_fd(link), .events = POLLIN };
        n_unanswered[i]++;
    }
    wait_for_quorum_locked(fds);
    (void)pthread_mutex_unlock(&log_lock);
    fuse_reply_err(req, 0);
}

static void op_lookup(fuse_req_t req, fuse_ino_t, const char *name)
{
    const struct fuse_entry_param entry = { .ino = FILE_INO,
                                            .attr = file_stat,
                                            .attr_timeout = CACHE_SECONDS,
                                            .entry_timeout = CACHE_SECONDS };

    if (strcmp(name, "big") == 0) {
        fuse_reply_entry(req, &entry);
    } else {
        fuse_reply_err(req, ENOENT);
    }
}

static void op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *)
{
    static const struct stat root = { .st_mode = S_IFDIR | 0755,
                                      .st_nlink = 2 };

    fuse_reply_attr(req, ino == FILE_INO ? &file_stat : &root, CACHE_SECONDS);
}

static void set_up_tls(const char *path)
{
    tls = SSL_CTX_new(TLS_method());
    require(tls != nullptr, "set up TLS");
    SSL_CTX_set_ciphersuites(tls, "TLS_AES_128_GCM_SHA256");
    SSL_CTX_set_num_tickets(tls, 0);
    SSL_CTX_set_default_read_buffer_len(tls, BLOCK);
    require(SSL_CTX_use_certificate_chain_file(tls, path) == 1 &&
                SSL_CTX_use_PrivateKey_file(tls, path, SSL_FILETYPE_PEM) == 1,
            "load the key and the certificate");
}

int main(int argc, char **argv)
{
    static const struct fuse_lowlevel_ops ops = {
        .lookup = op_lookup,
        .getattr = op_getattr,
        .read = op_read,
        .write = op_write,
        .fsync = op_fsync,
    };
    struct fuse_args args = FUSE_ARGS_INIT(1, argv);
    struct fuse_loop_config *config;
    struct fuse_session *session;

    if (argc != 4) {
        (void)fputs("usage: limit FILE MOUNT-POINT KEY-AND-CERTIFICATE.pem\n",
                    stderr);
        return 2;
    }
    require(stat(argv[1], &file_stat) == 0, "find the file");
    set_up_tls(argv[3]);
    for (int i = 0; i < N_SERVERS; i++) {
        start_server(argv[1], i);
    }
    session = fuse_session_new(&args, &ops, sizeof ops, nullptr);
    config = fuse_loop_cfg_create();
    require(session != nullptr && config != nullptr &&
                fuse_session_mount(session, argv[2]) == 0,
            "mount");
    fuse_loop_cfg_set_max_threads(config, N_FUSE_THREADS);
    return fuse_session_loop_mt(session, config) != 0;
}

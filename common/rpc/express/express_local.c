#include "common/rpc/express/express_local.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/encoding.h"

#define BOOT_ID_PATH "/proc/sys/kernel/random/boot_id"
constexpr unsigned BOOT_ID_SIZE = 39;

/* It has room for a block, if net.core.wmem_max allows that. */
constexpr int SEND_BUFFER_SIZE = 1 << 20;

constexpr int SOCKET_FLAGS = SOCK_NONBLOCK | SOCK_CLOEXEC;

enum prover : uint8_t {
    CLIENT = 'c',
    SERVER = 's'
};

union rights {
    struct cmsghdr header;
    uint8_t space[CMSG_SPACE(sizeof(int))];
};

/* A proof names the kernel and the network namespace of its own end, so it is
 * of no use to a process that relays it from elsewhere. `fd` is any socket that
 * this end has made. */
static bool prove(int fd,
                  const struct express_ticket *ticket,
                  enum prover prover,
                  uint8_t ret_proof[DIGEST_SHA256_SIZE])
{
    struct {
        uint64_t network;
        char boot_id[BOOT_ID_SIZE];
        enum prover prover;
    } place = { .prover = prover };
    int source = open(BOOT_ID_PATH, O_RDONLY | O_CLOEXEC);
    bool is_known = source >= 0 &&
                    read(source, place.boot_id, sizeof place.boot_id) > 0 &&
                    getsockopt(fd, SOL_SOCKET, SO_NETNS_COOKIE, &place.network,
                               &(socklen_t){ sizeof(uint64_t) }) == 0;

    static_assert(sizeof place == sizeof place.network + BOOT_ID_SIZE + 1,
                  "there is no padding");
    assert(ticket->has_key);
    if (source >= 0) {
        (void)close(source);
    }
    return is_known &&
           digest_hmac(DIGEST_SHA256, ticket->key, sizeof ticket->key, &place,
                       sizeof place, ret_proof) == 0;
}

static bool is_proven(int fd,
                      const struct express_ticket *ticket,
                      enum prover prover,
                      const uint8_t proof[DIGEST_SHA256_SIZE])
{
    uint8_t expected[DIGEST_SHA256_SIZE];

    return prove(fd, ticket, prover, expected) &&
           digest_is_equal(proof, expected, sizeof expected);
}

/* With the port in it, a caller that has asked for a proxy goes through that.
 */
static socklen_t make_address(const uint8_t *tag,
                              uint16_t port,
                              struct sockaddr_un *ret_address)
{
    char text[ENCODING_HEX_SIZE(EXPRESS_LOCAL_TAG_SIZE)];
    int length;

    encoding_to_hex(tag, EXPRESS_LOCAL_TAG_SIZE, text);
    *ret_address = (struct sockaddr_un){ .sun_family = AF_UNIX };
    length =
        snprintf(ret_address->sun_path + 1, sizeof ret_address->sun_path - 1,
                 "gabion/%u/%s", port, text);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 +
                       (size_t)length);
}

/* --------------------------------------------------------------- the client */

static int send_request(int sender, const struct express_ticket *ticket, int fd)
{
    struct express_local_request request = { .name = ticket->name };
    union rights rights = { .header = { .cmsg_len = CMSG_LEN(sizeof fd),
                                        .cmsg_level = SOL_SOCKET,
                                        .cmsg_type = SCM_RIGHTS } };
    const struct msghdr message = {
        .msg_iov = &(struct iovec){ &request, sizeof request },
        .msg_iovlen = 1,
        .msg_control = &rights,
        .msg_controllen = CMSG_LEN(sizeof fd),
    };

    memcpy(CMSG_DATA(&rights.header), &fd, sizeof fd);
    if (!prove(sender, ticket, CLIENT, request.proof)) {
        return -ECONNREFUSED;
    }
    return sendmsg(sender, &message, MSG_NOSIGNAL) >= 0 ? 0 : -errno;
}

static int send_pair(int sender, const struct express_ticket *ticket)
{
    int pair[2];
    int rc;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCKET_FLAGS, 0, pair) != 0) {
        return -errno;
    }
    for (size_t i = 0; i < 2; i++) {
        (void)setsockopt(pair[i], SOL_SOCKET, SO_SNDBUF,
                         &(int){ SEND_BUFFER_SIZE }, sizeof(int));
    }
    rc = send_request(sender, ticket, pair[1]);
    (void)close(pair[1]);
    if (rc != 0) {
        (void)close(pair[0]);
    }
    return rc != 0 ? rc : pair[0];
}

int express_local_dial(const struct express_ticket *ticket, uint16_t port)
{
    struct sockaddr_un address;
    socklen_t size = make_address(ticket->name.id, port, &address);
    int sender = socket(AF_UNIX, SOCK_DGRAM | SOCKET_FLAGS, 0);
    int rc;

    if (sender < 0) {
        return -errno;
    }
    rc = connect(sender, (struct sockaddr *)&address, size) == 0
             ? send_pair(sender, ticket)
             : -errno;
    (void)close(sender);
    return rc;
}

int express_local_confirm(int fd, const struct express_ticket *ticket)
{
    uint8_t proof[DIGEST_SHA256_SIZE];
    ssize_t n = recv(fd, proof, sizeof proof, MSG_DONTWAIT);

    if (n < 0 && errno == EAGAIN) {
        return -EAGAIN;
    }
    return n == sizeof proof && is_proven(fd, ticket, SERVER, proof) ? 0
                                                                     : -EACCES;
}

/* --------------------------------------------------------------- the server */

int express_local_listen(const uint8_t tag[EXPRESS_LOCAL_TAG_SIZE],
                         uint16_t port)
{
    struct sockaddr_un address;
    socklen_t size = make_address(tag, port, &address);
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCKET_FLAGS, 0);
    int rc;

    if (fd >= 0 && bind(fd, (struct sockaddr *)&address, size) == 0) {
        return fd;
    }
    rc = -errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

bool express_local_peek(int listener, struct express_local_request *ret_request)
{
    memset(ret_request, 0, sizeof *ret_request);
    return recv(listener, ret_request, sizeof *ret_request, MSG_PEEK) >= 0;
}

/* A stranger's descriptor is never received, because closing it could block. */
int express_local_take(int listener,
                       const struct express_local_request *request,
                       const struct express_ticket *ticket)
{
    bool is_sound = ticket != nullptr &&
                    is_proven(listener, ticket, CLIENT, request->proof);
    union rights rights;
    struct msghdr message = {
        .msg_control = &rights,
        .msg_controllen = is_sound ? CMSG_LEN(sizeof(int)) : 0,
    };
    uint8_t proof[DIGEST_SHA256_SIZE];
    int fd;

    if (recvmsg(listener, &message, MSG_CMSG_CLOEXEC) < 0 ||
        CMSG_FIRSTHDR(&message) == nullptr) {
        return -EACCES;
    }
    assert(is_sound && rights.header.cmsg_type == SCM_RIGHTS);
    memcpy(&fd, CMSG_DATA(&rights.header), sizeof fd);
    if (!prove(listener, ticket, SERVER, proof) ||
        send(fd, proof, sizeof proof, MSG_DONTWAIT | MSG_NOSIGNAL) !=
            sizeof proof) {
        (void)close(fd);
        return -EACCES;
    }
    return fd;
}

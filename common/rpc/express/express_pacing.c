#include "common/rpc/express/express_pacing.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "common/rpc_address.h"

static void choose_for(int fd, const struct sockaddr *address)
{
    static const char unpaced[] = "reno";

    if (rpc_address_is_loopback_socket(address)) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, unpaced,
                         sizeof unpaced - 1);
    }
}

void express_pacing_connect(int fd, const struct sockaddr *peer)
{
    choose_for(fd, peer);
}

void express_pacing_listen(int listener)
{
    struct sockaddr_storage own = { 0 };

    (void)getsockname(listener, (struct sockaddr *)&own,
                      &(socklen_t){ sizeof own });
    choose_for(listener, (struct sockaddr *)&own);
}

void express_pacing_accept(int fd)
{
    struct sockaddr_storage peer = { 0 };

    (void)getpeername(fd, (struct sockaddr *)&peer,
                      &(socklen_t){ sizeof peer });
    choose_for(fd, (struct sockaddr *)&peer);
}

/* Keeps the kernel from pacing connections on loopback, which has no congestion
 * to control.
 *
 * If the machine's default is BBR, a block there waits for about 100 ms at
 * times, and each packet starts a timer. Any user may choose Reno instead. That
 * ends the waits at any time, but the timers only if BBR has not seen the
 * handshake: the kernel never stops pacing a socket. */
#pragma once

#include <sys/socket.h>

/* Before connect(2) to `peer`. */
void express_pacing_connect(int fd, const struct sockaddr *peer);

/* For the later connections of a listener that has only a loopback address. */
void express_pacing_listen(int listener);

/* For an accepted connection, whose listener may have other addresses too. */
void express_pacing_accept(int fd);

/* Recognizing the nodes of one host, however their addresses spell it. */
#pragma once

#include <stdint.h>

/* A number that is equal for the nodes that share a running kernel and a
 * network namespace; 0 if /proc is unavailable. Each address from 127.0.0.2 to
 * 127.0.0.255 stands for a host of its own, so that one machine can simulate
 * several. May block to resolve `listen`, the address on which the node
 * listens. */
uint64_t machine_id(const char *listen);

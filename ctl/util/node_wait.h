/* Waiting for nodes that have just been started to register with their cluster.
 * Until then, other commands cannot distinguish a busy new node from one that
 * was added but never set up, for which `gabion repair` must not wait. */
#pragma once

#include <stdint.h>

/* Wait until the cluster map has a live data directory for the `n` nodes from
 * `first` on. The paths are those of cluster.conf and of an identity file. Does
 * not wait for a cluster that is not formed yet. Returns false after
 * `timeout_ms`, or if the files are unreadable. */
bool node_wait_registered(const char *conf_path,
                          const char *identity_path,
                          uint32_t first,
                          uint32_t n,
                          int64_t timeout_ms);

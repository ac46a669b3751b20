/* The dashboard's HTTP server. It serves the embedded files, and at /api/state
 * the last document that was published. A request never reaches the cluster, so
 * it can change nothing and does not wait for nodes. One thread serves all
 * connections. */
#pragma once

#include "common/err.h"

struct web_server;

/* The strings are borrowed by web_server_start(). */
struct web_server_config {
    const char *listen; /* "host:port"; port 0 picks one */
    /* Paths of PEM files, or both NULL for plain HTTP. */
    const char *tls_certificate, *tls_key;
    const char *login; /* path for login_load(); NULL: no login */
    /* Without a login, the secret in the URL that users other than root and the
     * process's own need for /api/state. Borrowed until web_server_stop(). */
    const char *token;

    /* Called on the server's thread for each request of /api/state, unless it
     * has the header Gabion-Hidden, which a page in the background sends. */
    void (*on_read)(void *context);
    void *context; /* borrowed, for on_read */
};

/* Check that the settings fit together, and that an address other than loopback
 * has TLS and a login. Errors, described in `msg`: -EINVAL */
MUST_CHECK int web_server_check(const struct web_server_config *config,
                                struct errmsg *msg);

/* Start the server.
 *
 * Errors, described in `msg`: those of web_server_check() and login_load();
 * -EADDRINUSE and others of bind(2); -EINVAL or those of open(2) for the
 * certificate and the key; -ENOMEM */
MUST_CHECK int web_server_start(const struct web_server_config *config,
                                struct web_server **ret_server,
                                struct errmsg *msg);

/* The address for a browser, with the token if one applies. Borrowed from the
 * server. */
const char *web_server_url(const struct web_server *server);

/* Replace the document at /api/state. The server takes over `json`, a string
 * from malloc(3). Thread-safe. */
void web_server_publish(struct web_server *server, char *json);

/* Close all connections and free the server. NULL is allowed. */
void web_server_stop(struct web_server *server);

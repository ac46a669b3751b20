/* The certificate chain and the private key of an HTTPS server. */
#pragma once

/* Whether both PEM files are readable and complete, and belong together. */
bool https_pair_is_valid(const char *certificate_path, const char *key_path);

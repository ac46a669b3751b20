/* The system's file of trusted certificate authorities. */
#pragma once

/* A library's default file, `built_in`, is a path of the distribution that has
 * built it, which need not be this one. Return the file to use instead, or NULL
 * to keep the default. `built_in` may be NULL. */
const char *ca_bundle_find(const char *built_in);

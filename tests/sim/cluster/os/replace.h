/* REPLACE(read) declares sim_read(), which the product and SQLite then call in
 * place of read(2). The image's other calls of the C library must be listed in
 * image/pure-functions, or they end the run with "undefined symbol". */
#pragma once

#define REPLACE(name) typeof(name) sim_##name __asm__("__wrap_" #name)

#include "common/terminal/path_print.h"

#include "common/control_char.h"

void path_print(const char *path, FILE *file)
{
    while (*path != '\0') {
        size_t n_escaped = *path == '\\' ? 1 : control_char_size(path);

        if (n_escaped == 0) {
            (void)fputc(*path++, file);
        }
        for (; n_escaped > 0; n_escaped--) {
            (void)fprintf(file, "\\%03o", (unsigned)(unsigned char)*path++);
        }
    }
}

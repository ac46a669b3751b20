#include "common/terminal/path_print.h"

void path_print(const char *path, FILE *file)
{
    for (const char *c = path; *c != '\0'; c++) {
        if ((unsigned char)*c < ' ' || *c == 0x7f || *c == '\\') {
            (void)fprintf(file, "\\%03o", (unsigned)(unsigned char)*c);
        } else {
            (void)fputc(*c, file);
        }
    }
}

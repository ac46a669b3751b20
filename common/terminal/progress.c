#include "common/terminal/progress.h"

#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/clock.h"

constexpr int BAR_MS = 200;    /* between changes of the bar */
constexpr int LINE_MS = 10000; /* between lines */
constexpr int BAR_MAX = 30;    /* columns */
constexpr int BAR_MIN = 5;

void progress_init(struct progress *progress, FILE *file)
{
    *progress = (struct progress){
        .file = file,
        .is_terminal = file != nullptr && isatty(fileno(file)) == 1,
    };
    if (!progress->is_terminal) { /* short operations print nothing */
        progress->next_ms = clock_mono_ms() + LINE_MS;
    }
}

/* The columns of the terminal, which may change. */
static int columns_of(FILE *file)
{
    struct winsize size;

    return ioctl(fileno(file), TIOCGWINSZ, &size) == 0 && size.ws_col > 0
               ? size.ws_col
               : 80;
}

/* Redraw the line. A line that wraps could not be erased, so the bar shrinks or
 * is omitted to make room for the text. */
static void draw(const struct progress *progress,
                 double part,
                 const char *words)
{
    static const char full[] = "##############################";
    static const char empty[] = "                              ";
    int room = columns_of(progress->file) - 1;
    int width = room - (int)strlen("[] 100 %  ") - (int)strlen(words);

    static_assert(sizeof full == BAR_MAX + 1 && sizeof empty == sizeof full,
                  "bars of one width");
    if (width >= BAR_MIN) {
        int done;

        width = width < BAR_MAX ? width : BAR_MAX;
        done = (int)(part * width);
        (void)fprintf(progress->file, "\r\033[K[%.*s%.*s] %3d %%  %s", done,
                      full, width - done, empty, (int)(part * 100), words);
    } else {
        int left = room - (int)strlen("100 %  ");

        (void)fprintf(progress->file, "\r\033[K%3d %%  %.*s", (int)(part * 100),
                      left > 0 ? left : 0, words);
    }
}

void progress_show(struct progress *progress,
                   uint64_t done,
                   uint64_t total,
                   const char *words)
{
    int64_t now_ms = clock_mono_ms();
    double part = done >= total ? 1 : (double)done / (double)total;

    if (progress->file == nullptr || now_ms < progress->next_ms) {
        return;
    }
    progress->next_ms = now_ms + (progress->is_terminal ? BAR_MS : LINE_MS);
    if (progress->is_terminal) {
        draw(progress, part, words);
    } else {
        (void)fprintf(progress->file, "%d %%, %s\n", (int)(part * 100), words);
    }
    (void)fflush(progress->file);
}

void progress_clear(struct progress *progress)
{
    if (progress->file != nullptr && progress->is_terminal) {
        (void)fputs("\r\033[K", progress->file);
        (void)fflush(progress->file);
        progress->next_ms = 0;
    }
}

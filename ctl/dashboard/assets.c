/* ccache does not notice a change of an embedded file, unless it runs the
 * preprocessor. It does so for any file that mentions __TIME__, as this does.
 */
#include "ctl/dashboard/assets.h"

static const unsigned char charts_js[] = {
#embed "web/charts.js"
};
static const unsigned char dashboard_css[] = {
#embed "web/dashboard.css"
};
static const unsigned char dashboard_js[] = {
#embed "web/dashboard.js"
};
static const unsigned char format_js[] = {
#embed "web/format.js"
};
static const unsigned char icon_svg[] = {
#embed "web/icon.svg"
};
static const unsigned char index_html[] = {
#embed "web/index.html"
};
#ifdef DYGRAPHS_PATH
static const unsigned char dygraph_js[] = {
#embed DYGRAPHS_PATH
};
#endif

const struct asset assets[] = {
    { "charts.js", charts_js, sizeof charts_js },
    { "dashboard.css", dashboard_css, sizeof dashboard_css },
    { "dashboard.js", dashboard_js, sizeof dashboard_js },
    { "format.js", format_js, sizeof format_js },
    { "icon.svg", icon_svg, sizeof icon_svg },
    { "index.html", index_html, sizeof index_html },
#ifdef DYGRAPHS_PATH
    { "dygraph.min.js", dygraph_js, sizeof dygraph_js },
#endif
    {},
};

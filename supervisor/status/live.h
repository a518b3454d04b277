/* The files of the live page as strings. The build generates them from live/ with embed.sh. */
#ifndef SUPERVISOR_LIVE_H
#define SUPERVISOR_LIVE_H

extern const char live_index_html[], live_style_css[], live_icon_svg[];
extern const char live_api_js[], live_charts_js[], live_disk_js[], live_dom_js[], live_format_js[], live_health_js[],
    live_main_js[], live_tables_js[];

#endif

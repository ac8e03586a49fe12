#include "CKraftPage.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char html[] = {
#embed "web/index.html"
    , 0};

static const unsigned char style[] = {
#embed "web/page.css"
    , 0};

static const unsigned char script[] = {
#embed "web/dom.js" suffix(,)
#embed "web/api.js" suffix(,)
#embed "web/plots.js" suffix(,)
#embed "web/groups.js" suffix(,)
#embed "web/services.js" suffix(,)
#embed "web/actions.js" suffix(,)
#embed "web/main.js" suffix(,)
    0};

const char *kraft_page_html(void) { return (const char *)html; }
const char *kraft_page_style(void) { return (const char *)style; }
const char *kraft_page_script(void) { return (const char *)script; }

// The parts of the admin page, as text with a zero at its end.
const char *_Nonnull kraft_page_html(void);
const char *_Nonnull kraft_page_style(void);
const char *_Nonnull kraft_page_script(void);

// A debug build, such as that of `make check`, runs few seeds. `make test` doesn't optimize this
// module either, so the optimization level can't tell the two apart.
#if DEBUG
    let isQuickRun = true
#else
    let isQuickRun = false
#endif

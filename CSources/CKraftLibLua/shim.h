// Nothing imports this module. It only gives CKraftLua the flags of pkg-config, if there are any.

@_exported import KraftKeyspaces

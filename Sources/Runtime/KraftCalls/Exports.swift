@_exported import KraftEngine
@_exported import KraftKeyspaces

@_exported import KraftBase

// What routes use beside the server's own types.
@_exported import enum KraftBodies.JSON
@_exported import enum KraftBodies.PercentCoding

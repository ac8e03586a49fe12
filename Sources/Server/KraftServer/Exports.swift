// What routes use beside the server's own types.
@_exported import enum KraftBodies.JSON
@_exported import struct KraftBodies.JSONFields
@_exported import enum KraftBodies.PercentCoding

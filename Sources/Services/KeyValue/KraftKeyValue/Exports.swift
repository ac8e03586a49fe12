// What the store's interface consists of, beside its own types.
@_exported import struct KraftBase.KeyBytes
@_exported import struct KraftBase.Transaction

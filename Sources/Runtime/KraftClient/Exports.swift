// What programs see beside the clients themselves. Kraft exports the same types.

@_exported import protocol KraftBase.BinaryCodable
@_exported import struct KraftBase.ByteReader
@_exported import struct KraftBase.ByteWriter
@_exported import protocol KraftBase.KeyspaceSchema
@_exported import struct KraftBase.KraftError
@_exported import protocol KraftBase.RequestTypes
@_exported import class KraftKeyspaces.Keyspace
@_exported import class KraftKeyspaces.KeyspaceSession
@_exported import enum KraftKeyspaces.ReadConsistency
@_exported import struct KraftKeyspaces.SpanningTransaction
@_exported import class KraftLoop.TLSCertificates
@_exported import struct KraftRouting.Claim
@_exported import struct KraftRouting.Epoch
@_exported import struct KraftRouting.GroupName
@_exported import class KraftRouting.KeyFunction
@_exported import struct KraftRouting.KeyPart
@_exported import protocol KraftRouting.KeyPositioning
@_exported import struct RaftCore.NodeID

@_exported import KraftCalls
@_exported import KraftControl
@_exported import KraftCoordination
@_exported import KraftEngine
@_exported import KraftKeyspaces
@_exported import KraftRouting
@_exported import RaftCore

@_exported import struct KraftDirectory.Explanation
@_exported import class KraftLoop.TLSCertificates

@_exported import KraftCalls
@_exported import KraftCoordination

@_exported import KraftBase
@_exported import KraftRouting
@_exported import KraftTransactions
@_exported import RaftCore

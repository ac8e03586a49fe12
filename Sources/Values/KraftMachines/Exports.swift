@_exported import KraftBase
@_exported import KraftTransactions

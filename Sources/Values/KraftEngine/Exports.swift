@_exported import KraftEngineTypes
@_exported import KraftMachines

@_exported import KraftMachines

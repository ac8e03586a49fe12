@_exported import KraftClient

@_exported import enum KraftBodies.JSON
@_exported import struct KraftVectorMachine.PointID
@_exported import struct KraftVectorMachine.SparseVector
@_exported import enum KraftVectorMachine.VectorDistance

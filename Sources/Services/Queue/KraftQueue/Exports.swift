@_exported import KraftClient

@_exported import struct KraftQueueMachine.QueueShard

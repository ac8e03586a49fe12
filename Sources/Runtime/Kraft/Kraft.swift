// The umbrella module: programs write `import Kraft`, and get the declarations listed here. They
// are re-exported one by one, so that what only the package's own modules use stays hidden.
//
// No type has the module's name. So a program can write `Kraft.Group` to tell it from another
// framework's `Group`.

// Values, errors, settings and status
@_exported import protocol KraftBase.BinaryCodable
@_exported import struct KraftBase.ByteReader
@_exported import struct KraftBase.ByteWriter
@_exported import struct KraftBase.GroupTime
@_exported import protocol KraftBase.KeyspaceSchema
@_exported import struct KraftBase.KraftError
@_exported import struct KraftBase.MovedBytes
@_exported import protocol KraftBase.RequestTypes
@_exported import struct KraftBase.SessionID
@_exported import enum KraftCalls.EncodedAnswer
@_exported import protocol KraftCalls.LockingStateMachine
@_exported import class KraftCalls.MachineRead
// Membership
@_exported import struct KraftControl.ChangeID
@_exported import struct KraftControl.ChangeStatus
@_exported import struct KraftControl.ClusterHealth
@_exported import struct KraftControl.ClusterPlan
@_exported import struct KraftControl.ClusterStatistics
@_exported import struct KraftControl.DialFailure
@_exported import struct KraftControl.GroupOptions
@_exported import class KraftControl.KeyMove
@_exported import struct KraftControl.KraftCluster
@_exported import protocol KraftControl.KraftClusterNode
@_exported import struct KraftControl.MachineProvider
@_exported import struct KraftControl.MemoryStatus
@_exported import struct KraftControl.NodeStatus
@_exported import class KraftControl.OnDemandKeyspace
@_exported import struct KraftControl.StopCheck
// Locks, elections and mirrors
@_exported import class KraftCoordination.ChangeMirror
@_exported import struct KraftCoordination.Election
@_exported import class KraftCoordination.HeldLock
@_exported import struct KraftCoordination.ListedLock
@_exported import struct KraftCoordination.LockHolder
@_exported import protocol KraftCoordination.LockProvider
@_exported import struct KraftCoordination.Locks
@_exported import struct KraftCoordination.Registration
@_exported import struct KraftDirectory.Explanation
@_exported import struct KraftDirectory.KeyspaceSettings
@_exported import struct KraftDirectory.PlacementPolicy
@_exported import struct KraftDirectory.RebalanceLimits
@_exported import class KraftEngine.Block
@_exported import enum KraftEngine.ChangeState
@_exported import struct KraftEngine.ConnectionID
@_exported import struct KraftEngine.EngineConfiguration
@_exported import struct KraftEngine.Founding
@_exported import struct KraftEngine.FoundingConflict
@_exported import struct KraftEngine.FrameBinding
@_exported import enum KraftEngine.FrameKind
@_exported import enum KraftEngine.KeyChange
@_exported import struct KraftEngine.SnapshotPolicy
@_exported import struct KraftEngine.StandardWireFormat
@_exported import protocol KraftEngine.WireFormat
@_exported import enum KraftEngineTypes.DiskCondition
@_exported import struct KraftEngineTypes.Divergence
@_exported import struct KraftEngineTypes.FormatVersion
@_exported import struct KraftEngineTypes.GroupMetrics
@_exported import struct KraftEngineTypes.GroupStatus
@_exported import struct KraftEngineTypes.Halt
@_exported import struct KraftEngineTypes.LatencyHistogram
@_exported import struct KraftEngineTypes.LogStatus
@_exported import struct KraftEngineTypes.NodeMetrics
@_exported import struct KraftEngineTypes.PeerStatus
// Keyspaces
@_exported import struct KraftKeyspaces.ChangeBatch
@_exported import struct KraftKeyspaces.ChangeCursor
@_exported import enum KraftKeyspaces.ChangeEvent
@_exported import struct KraftKeyspaces.ChangeFeed
@_exported import struct KraftKeyspaces.ChangedKey
@_exported import class KraftKeyspaces.GroupCall
@_exported import class KraftKeyspaces.InteractiveTransaction
@_exported import enum KraftKeyspaces.KeyDivision
@_exported import struct KraftKeyspaces.KeySelection
@_exported import class KraftKeyspaces.Keyspace
@_exported import struct KraftKeyspaces.KeyspaceRouting
@_exported import class KraftKeyspaces.KeyspaceSession
@_exported import class KraftKeyspaces.LoopKeyspace
@_exported import enum KraftKeyspaces.ReadConsistency
@_exported import struct KraftKeyspaces.ScannedRecords
@_exported import struct KraftKeyspaces.SpanningTransaction
// Security
@_exported import class KraftLoop.TLSCertificates
// State machines
@_exported import struct KraftMachines.ApplyContext
@_exported import struct KraftMachines.CacheFile
@_exported import protocol KraftMachines.CachingStateMachine
@_exported import struct KraftMachines.CommittedBatch
@_exported import struct KraftMachines.DiskCheckpoint
@_exported import protocol KraftMachines.DiskStateMachine
@_exported import struct KraftMachines.EncodedSnapshot
@_exported import protocol KraftMachines.ExpiringStateMachine
@_exported import struct KraftMachines.KeySample
@_exported import protocol KraftMachines.KeyedStateMachine
@_exported import struct KraftMachines.Migration
@_exported import protocol KraftMachines.PostponableStateMachine
@_exported import protocol KraftMachines.RecordKey
@_exported import protocol KraftMachines.RecordStateMachine
@_exported import struct KraftMachines.Records
@_exported import struct KraftMachines.RecordsSnapshot
@_exported import struct KraftMachines.ReplyBuffer
@_exported import struct KraftMachines.SnapshotPieces
@_exported import protocol KraftMachines.SplittableStateMachine
@_exported import struct KraftMachines.StableHash
@_exported import protocol KraftMachines.StateMachine
@_exported import struct KraftMachines.StateSize
@_exported import protocol KraftMachines.StateSnapshot
@_exported import class KraftMultiRaft.AccessGate
@_exported import class KraftMultiRaft.AccessIdentity
@_exported import struct KraftMultiRaft.AccessRequest
@_exported import enum KraftMultiRaft.AccessRole
@_exported import struct KraftMultiRaft.Group
@_exported import class KraftMultiRaft.GroupBackup
@_exported import class KraftMultiRaft.GroupSession
@_exported import struct KraftMultiRaft.KraftConfiguration
// Events, status and metrics
@_exported import enum KraftMultiRaft.KraftEvent
@_exported import struct KraftMultiRaft.KraftEvents
// Nodes and groups
@_exported import class KraftMultiRaft.KraftMultiRaft
@_exported import struct KraftMultiRaft.RequestEnding
@_exported import struct KraftMultiRaft.RestoreReport
// Transports
@_exported import protocol KraftMultiRaft.Transport
@_exported import protocol KraftMultiRaft.TransportDelegate
@_exported import protocol KraftMultiRaft.TransportLoop
// Routing
@_exported import struct KraftRouting.Claim
@_exported import struct KraftRouting.Epoch
@_exported import struct KraftRouting.GroupID
@_exported import struct KraftRouting.GroupName
@_exported import class KraftRouting.KeyFunction
@_exported import struct KraftRouting.KeyHashing
@_exported import struct KraftRouting.KeyPart
@_exported import protocol KraftRouting.KeyPositioning
@_exported import struct KraftRouting.KeyRange
@_exported import protocol KraftRouting.KeyRouting
@_exported import struct KraftRouting.PartitionKey
@_exported import struct KraftRouting.PrefixRule
@_exported import struct KraftRouting.RingGroup
@_exported import struct KraftRouting.Route
@_exported import struct KraftRouting.Router
@_exported import struct KraftRouting.RoutingError
@_exported import struct KraftRouting.Share
@_exported import func KraftRouting.keyHash
@_exported import struct RaftCore.EntryPosition
@_exported import struct RaftCore.LogIndex
@_exported import enum RaftCore.MemberKind
@_exported import struct RaftCore.MembershipChange
@_exported import struct RaftCore.Nanoseconds
@_exported import struct RaftCore.NodeID
@_exported import struct RaftCore.Term

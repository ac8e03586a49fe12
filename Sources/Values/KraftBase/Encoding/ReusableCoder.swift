import CKraftThread

/// An encoder or decoder that its thread uses for one value after another.
///
/// It keeps its buffers, and a plan for each type: the keyed containers that the type asks for. Making
/// those costs more than coding a few fields. The type's own `init(from:)` and `encode(to:)` always run.
/// If the type holds on to the coder or to a container, the thread gives that coder up.
class ReusableCoder {
    /// The index among the thread's spare objects.
    enum Role: Int { case decoder, encoder }
    private typealias Home = UnsafeMutablePointer<UnsafeMutableRawPointer?>

    /// The references are counted by hand, because counting at each use would cost as much as a field.
    private struct PlannedContainer {
        let keys: Any.Type
        let index: Int
        /// A `ContainerBox`, of which the plan owns one reference.
        let box: UnsafeMutableRawPointer
        /// The bits of the container, which is one reference.
        let object: UnsafeRawPointer
    }

    private final class ContainerBox<Container> {
        private let container: Container

        init(_ container: Container) { self.container = container }

        /// Not inlined, because the caller would have to look `Container` up.
        @inline(never)
        func copy() -> Container { container }
    }

    /// Later items are mostly the elements of long arrays.
    private static var plannedItemLimit: Int { 32 }

    // Exclusivity is unchecked, because no access lasts while a type's own code runs.
    /// A hash table with a slot for each bit of `lentContainers`; empty unless the coder is reused.
    /// Each container has one reference to this coder. It isn't counted while the container is here.
    @exclusivity(unchecked) private final var containers = UniqueList<PlannedContainer?>()
    /// One bit for each container that the current value has got.
    @exclusivity(unchecked) private final var lentContainers: UInt64 = 0
    /// The last type that was found to have no direct coding.
    @exclusivity(unchecked) final var stepwiseType: Any.Type?
    /// Where the thread keeps this coder between values; nil if it isn't reused.
    @exclusivity(unchecked) private final var home: Home?

    /// Lends the thread's coder, or a fresh one. Each role has one subclass.
    @inline(__always)
    static func with<Coder: ReusableCoder, Result>(
        _ role: Role, or make: () -> Coder, _ body: (Coder) throws -> Result
    ) rethrows -> Result {
        let home: Home? = kraft_thread_spares(releaseSpare)?.advanced(by: role.rawValue)
        let coder: UnsafeMutableRawPointer = home?.pointee.take() ?? make().settle(in: home)
        defer { giveBack(coder) }
        return try Unmanaged<Coder>.fromOpaque(coder)._withUnsafeGuaranteedRef(body)
    }

    /// Empties the coder for the next value.
    func removeAll() {}
    /// The thread gives the coder up, and a type may go on using it.
    func detach() {}

    private final func settle(in home: Home?) -> UnsafeMutableRawPointer {
        self.home = home
        for _ in 0..<UInt64.bitWidth { containers.append(nil) }
        return Unmanaged.passRetained(self).toOpaque()
    }

    @inline(never)
    private static func giveBack(_ address: UnsafeMutableRawPointer) {
        let isUnused: Bool = isUnique(address)
        let isKept: Bool = Unmanaged<ReusableCoder>.fromOpaque(address)._withUnsafeGuaranteedRef {
            coder in
            guard isUnused, coder.hasAllContainers(), let home = coder.home, home.pointee == nil
            else { return false }
            coder.removeAll()
            home.pointee = address
            return true
        }
        if !isKept { releaseSpare(address) }
    }

    /// `Unmanaged` has no such check, but an object's address has the layout of a reference, whatever its class.
    @inline(never)
    private static func isUnique(_ object: UnsafeRawPointer) -> Bool {
        var object: UnsafeRawPointer = object
        return withUnsafeMutablePointer(to: &object) {
            $0.withMemoryRebound(to: ReusableCoder.self, capacity: 1) {
                isKnownUniquelyReferenced(&$0.pointee)
            }
        }
    }

    private final func hasAllContainers() -> Bool {
        while lentContainers != 0 {
            guard let planned = containers[lentContainers.trailingZeroBitCount],
                Self.isUnique(planned.object)
            else { return false }
            lentContainers &= lentContainers - 1
        }
        return true
    }

    fileprivate final func retire() {
        detach()
        home = nil
        for slot in containers.indices { dropContainer(at: slot) }
    }

    private final func dropContainer(at slot: Int) {
        guard let planned = containers[slot].take() else { return }
        _ = Unmanaged.passRetained(self)
        Unmanaged<AnyObject>.fromOpaque(planned.box).release()
    }

    // MARK: Plans

    /// A container may be in this slot, or in the slot whose lowest bit differs.
    @inline(__always)
    private static func slot(for keys: Any.Type, at index: Int) -> Int {
        let hash = UInt64(UInt(bitPattern: ObjectIdentifier(keys))) &+ UInt64(index)
        return Int((hash &* 0x9E37_79B9_7F4A_7C15) >> 58)
    }

    /// The container with these keys for the item at `index`. `make` must return it through `plan`.
    @inline(__always)
    final func container<Container>(for keys: Any.Type, at index: Int, or make: () -> Container)
        -> Container
    {
        guard let box = lendContainer(for: keys, at: index) else { return make() }
        // The cast is safe, because a coder has one type of container for each type of keys.
        return Unmanaged<ContainerBox<Container>>.fromOpaque(box)._withUnsafeGuaranteedRef {
            $0.copy()
        }
    }

    private final func lendContainer(for keys: Any.Type, at index: Int) -> UnsafeMutableRawPointer?
    {
        guard home != nil, index < Self.plannedItemLimit else { return nil }
        for bit in 0...1 {
            let slot: Int = Self.slot(for: keys, at: index) ^ bit
            guard let planned = containers[slot], planned.keys == keys, planned.index == index
            else { continue }
            lentContainers |= 1 &<< UInt64(slot)
            return planned.box
        }
        return nil
    }

    /// Keeps a container that was just made, and has exactly one reference to this coder.
    @inline(__always)
    final func plan<Container>(_ container: Container, for keys: Any.Type, at index: Int)
        -> Container
    {
        guard home != nil, index < Self.plannedItemLimit,
            MemoryLayout<Container>.size == MemoryLayout<AnyObject>.size, !_isPOD(Container.self)
        else { return container }
        var slot: Int = Self.slot(for: keys, at: index)
        if lentContainers & 1 << slot != 0 {
            slot ^= 1
            guard lentContainers & 1 << slot == 0 else { return container }
        } else if containers[slot] != nil, lentContainers & 1 << (slot ^ 1) == 0 {
            // The present container moves aside, so that two busy types don't evict each other.
            dropContainer(at: slot ^ 1)
            containers[slot ^ 1] = containers[slot].take()
        }
        dropContainer(at: slot)
        containers[slot] = PlannedContainer(
            keys: keys, index: index,
            box: Unmanaged.passRetained(ContainerBox(container)).toOpaque(),
            object: unsafeBitCast(container, to: UnsafeRawPointer.self))
        lentContainers |= 1 << slot
        Unmanaged.passUnretained(self).release()
        return container
    }
}

private func releaseSpare(_ coder: UnsafeMutableRawPointer?) {
    if let coder { Unmanaged<ReusableCoder>.fromOpaque(coder).takeRetainedValue().retire() }
}

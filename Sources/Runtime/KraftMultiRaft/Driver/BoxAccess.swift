/// Answers the typed queries of a `Group<S>` from the group's box, which is its state machine with
/// the type erased (`MachineBox`).
///
/// The box holds an `S`, which `MachineBox.wrapping` may have wrapped. The type is checked
/// once, when the group's handle is made, so that a `ReadCall` needs no dynamic cast.
struct BoxAccess<S: StateMachine & Sendable>: Sendable {
    /// `answer` works only for boxes of exactly this type.
    let boxType: ObjectIdentifier
    /// Runs a query. Returns nil if a transaction that may already be committed has locked a key of
    /// the query. Local reads ignore such locks.
    let answer: @Sendable (MachineBox, S.Query, GroupTime, _ isLocal: Bool) -> S.Answer?

    /// Like `answer`, but captures the current state so that another thread can answer the query.
    let freeze:
        @Sendable (MachineBox, S.Query, GroupTime, _ isLocal: Bool) -> @Sendable () -> S.Answer?

    private init<Held>(
        _ boxType: TypedMachineBox<Held>.Type,
        _ answer: @escaping @Sendable (MachineBox, S.Query, GroupTime, Bool) -> S.Answer?
    ) {
        (self.boxType, self.answer) = (ObjectIdentifier(boxType), answer)
        freeze = { box, query, now, isLocal in
            let copy = TypedMachineBox(unsafeDowncast(box, to: boxType).frozen)
            return { answer(copy, query, now, isLocal) }
        }
    }

    /// Nil if the box holds a state machine of another type.
    init?(to box: MachineBox) {
        if box is TypedMachineBox<S> {
            self.init(TypedMachineBox<S>.self) { box, query, now, _ in
                // A checked cast would look the type up by name.
                unsafeDowncast(box, to: TypedMachineBox<S>.self)
                    .withMachine { $0.answer(query, at: now) }
            }
            return
        }
        if box is TypedMachineBox<MigratingMachine<S>> {
            self.init(TypedMachineBox<MigratingMachine<S>>.self) { box, query, now, _ in
                unsafeDowncast(box, to: TypedMachineBox<MigratingMachine<S>>.self)
                    .withMachine { $0.machine.answer(query, at: now) }
            }
            return
        }
        // A keyed machine is wrapped in a `TransactionalMachine`.
        guard let keyed = S.traits.keyed,
            let access = BoxAccess.access(to: box, around: keyed) as? BoxAccess<S>
        else { return nil }
        self = access
    }

    /// Returns a `BoxAccess<Machine>` if the box holds a wrapped `Machine`; otherwise nil.
    private static func access<Machine: KeyedStateMachine>(
        to box: MachineBox, around _: Machine.Type
    ) -> Any? {
        typealias Box = TypedMachineBox<TransactionalMachine<Machine>>
        guard box is Box else { return nil }
        return BoxAccess<Machine>(Box.self) { box, query, now, isLocal in
            unsafeDowncast(box, to: Box.self).withMachine { machine -> Machine.Answer? in
                if isLocal { return machine.machine.answer(query, at: now) }
                guard case .own(let answer) = machine.answer(.init(query), at: now) else {
                    return nil
                }
                return answer
            }
        }
    }
}

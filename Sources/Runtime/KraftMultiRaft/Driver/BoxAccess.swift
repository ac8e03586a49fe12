/// How a group's box answers the queries of an `S`, looked up once for each handle of a group.
struct BoxAccess<S: StateMachine & Sendable>: Sendable {
    /// `answer` works only for boxes of exactly this type.
    let boxType: ObjectIdentifier
    /// Nil if a transaction that may already be committed has locked a key that the query is about. That doesn't
    /// matter to local reads.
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
        // A keyed machine is wrapped in a `TransactionalMachine`.
        guard let keyed = S.self as? any KeyedStateMachine.Type,
            let access = BoxAccess.access(to: box, around: keyed) as? BoxAccess<S>
        else { return nil }
        self = access
    }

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

import Dispatch
import KraftLoop

/// Calculates the fingerprints with which the engine checks replays: see `Engine+Replays`.
extension NodeDriver {
    func fingerprint(_ request: FingerprintRequest) {
        guard let box = groups[request.slot.rawValue]?.box else { return answer(request, nil) }
        if let worker = box.worker {
            worker.read(box, isBounded: false) { [self] in
                calculate(request, of: box)
            } then: { [self] result in
                onLoop { [self] in
                    guard case .success(let found) = result else { return answer(request, nil) }
                    if let found { answer(request, found.fingerprint, took: found.took) }
                }
            }
        } else if request.cost == .constant, request.earlier == nil {
            answer(request, box.fingerprint(comparableTo: nil))
        } else if let found = calculate(request, of: box) {
            answer(request, found.fingerprint, took: found.took)
        }
    }

    private struct Calculation: Sendable {
        let fingerprint: ReplayFingerprint?
        let took: Nanoseconds

        init(_ request: FingerprintRequest, of box: MachineBox) {
            let begun: Instant = .loopClock
            fingerprint = box.fingerprint(comparableTo: request.earlier)
            took = .loopClock - begun
        }
    }

    /// Runs on the machine's own thread. Returns nil if another thread will answer the request. That
    /// is no thread of the loop's pool, for which log writes and a shutdown would have to wait.
    private func calculate(_ request: FingerprintRequest, of box: MachineBox) -> Calculation? {
        // Bytes that differ from the baseline's need a look at all records.
        let isLong: Bool =
            request.cost == .large
            || request.earlier.map { box.fingerprint(comparableTo: nil)?.isIdentical(to: $0) }
                == false
        guard isLong, let copy = box.copy else {
            return Calculation(request, of: box)
        }
        DispatchQueue.global().async { [self] in
            let found = Calculation(request, of: copy)
            onLoop { [self] in answer(request, found.fingerprint, took: found.took) }
        }
        return nil
    }

    private func answer(
        _ request: FingerprintRequest, _ fingerprint: ReplayFingerprint?, took: Nanoseconds = .zero
    ) {
        noteInput()
        engine.answer(request, fingerprint, took: took, now: now)
    }

    func logUnproven(_ group: GroupName, isReplay: Bool) {
        let subject: String =
            isReplay ? "the replay against its first run" : "the replicas against each other"
        let reason: String = "the state is encoded in another way or order, or is too large"
        logger.warning(
            "the node could not check \(subject), and goes on",
            metadata: ["group": "\(group)", "reason": "\(reason)"])
    }

    /// Holds a local read until the replica's replay has passed its check.
    func answerAfterCheck(_ call: Call, _ submission: Submission, _ slot: GroupSlot) {
        guard isServing, engine.isReplaying(slot), now < call.deadline else {
            let reason: String =
                engine.blockingReason(of: slot) ?? "this node is still applying the group's log"
            return call.fail(KraftError(.unavailable, reason, group: call.group))
        }
        guard heldReadCount < NodeDriver.heldReadLimit else {
            return call.fail(.tooManyCalls(call.group))
        }
        heldReadCount += 1
        delays.add(5) { [self] in
            heldReadCount -= 1
            // `submit` takes over one reference to the call.
            _ = Unmanaged.passRetained(call)
            submit(submission, .init(start: nil, count: 0))
        }
    }

    private static let heldReadLimit: Int = 65_536
}

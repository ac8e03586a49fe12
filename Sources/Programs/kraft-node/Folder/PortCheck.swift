import Foundation
import KraftLoop
import KraftMultiRaft
import KraftSettings
import Logging

/// Checks that a starting node can open all its ports, before it touches its data folder.
///
/// While a machine boots, an address or a name may be late, and a port may be busy. A node that has
/// run before waits for them, and then exits with a code after which supervisors restart it. At a
/// first start the settings are the likelier cause, so the node exits at once.
struct PortCheck {
    private static let retryInterval: Duration = .milliseconds(250)
    private static let logInterval: Duration = .seconds(10)

    let settings: NodeSettings
    let logger: Logger
    var timeLimit: Duration = .seconds(60)

    private struct Problem {
        var text: String
        var isTransient: Bool
    }

    /// Returns once all ports are free. A failure names all ports that aren't.
    func run() async throws(NodeFailure) {
        let deadline: ContinuousClock.Instant = .now + timeLimit
        var nextLog: ContinuousClock.Instant = .now
        while case let problems = probe(), !problems.isEmpty {
            let reason: String = problems.map(\.text).joined(separator: "; ")
            // The same node may be running already. Then say so first.
            guard !isFolderInUse else {
                throw NodeFailure(
                    KraftError(
                        .configuration,
                        "data folder \(settings.dataDirectory) is in use by another process; \(reason)"
                    ))
            }
            guard settings.hasRunBefore, problems.allSatisfy(\.isTransient) else {
                throw NodeFailure(KraftError(.configuration, reason))
            }
            guard .now < deadline else {
                throw NodeFailure(
                    NodeExit.unreachable,
                    "gave up after \(timeLimit.components.seconds) s: \(reason)")
            }
            if nextLog <= .now {
                logger.warning("the node waits for its ports", metadata: ["reason": "\(reason)"])
                nextLog = .now + PortCheck.logInterval
            }
            try? await Task.sleep(for: PortCheck.retryInterval)
        }
    }

    /// Throws one error that names all ports which would let any machine in.
    func checkProtection(by configuration: KraftConfiguration) throws(KraftError) {
        var faults: [String] = []
        for case (let name, let port?) in [
            ("peer", settings.listen), ("http", settings.http), ("redis", settings.redis),
        ] {
            guard
                let address = try? NetworkAddress(host: port.host, port: UInt16(port.port)).local()
            else { continue }
            do { try configuration.checkProtection(of: name, at: address) } catch {
                faults.append(error.message)
            }
        }
        guard faults.isEmpty else {
            throw KraftError(.configuration, faults.joined(separator: ". Likewise, "))
        }
    }

    /// The failure for an error that came after `run`. A port may have been taken while the node
    /// read its log, which is no fault of the settings. The node must have closed its own ports.
    func failure(afterCheck error: KraftError) -> NodeFailure {
        let isOfPort: Bool = error.code == .configuration && probe().contains(where: \.isTransient)
        return isOfPort && settings.hasRunBefore
            ? NodeFailure(NodeExit.unreachable, error.message) : NodeFailure(error)
    }

    /// Tries each port once. Blocks while names are looked up.
    private func probe() -> [Problem] {
        var held: [(address: NetworkAddress, probe: PortProbe)] = []
        var problems: [Problem] = []
        for case (let name, let port?) in [
            ("listen", settings.listen), ("http", settings.http), ("redis", settings.redis),
        ] {
            var address = NetworkAddress(host: port.host, port: UInt16(port.port))
            do throws(LoopError) {
                address = try address.local()
                held.append((address, try PortProbe(address)))
            } catch {
                let isTransient: Bool =
                    error.isAddressInUse
                    ? !held.contains { PortCheck.overlap($0.address, address) }
                    : !address.isLiteral || [EADDRNOTAVAIL, ENODEV].contains(-error.code)
                problems.append(Problem(text: "\(name): can't \(error)", isTransient: isTransient))
            }
        }
        // Hold all probes until here, so that two settings with the same port collide.
        withExtendedLifetime(held) {}
        return problems
    }

    private static func overlap(_ first: NetworkAddress, _ second: NetworkAddress) -> Bool {
        let hosts: Set<String> = [first.host, second.host]
        return first.port == second.port
            && (hosts.count == 1 || hosts == ["localhost", "127.0.0.1"] || first.isWildcard
                || second.isWildcard)
    }

    private var isFolderInUse: Bool {
        let folder = Folder(settings.dataDirectory)
        guard (try? folder.names())?.contains(FolderLock.fileName) == true,
            case .success(nil) = Result(catching: { try FolderLock.take(folder) })
        else { return false }
        return true
    }
}

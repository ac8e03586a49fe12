/// Checksums for each disk sector of a batch in the write-ahead log. Recovery uses them to tell
/// whether a broken last write was *torn* by a power failure or has *rotted* since. A torn write
/// was never acknowledged and can be dropped. A rotten one may have been acknowledged.
///
/// A segment file is all zeros before it is used, and a disk writes a sector completely or not at
/// all. So after a power failure each sector of a write holds either the written bytes or zeros.
/// Anything else has rotted. See docs/decisions/0018-torn-or-rotten.md.
///
/// The sums are stored in extra sectors (*tables*) after the batch's records. Each table has its
/// own checksum (*seal*), because any table may be missing.
enum SectorSums {
    static let sectorSize = 512
    /// An 8-byte seal, then 4 bytes for each sector covered.
    static let sealSize = 8
    static let sumsPerTable = (sectorSize - sealSize) / 4

    /// The number of sectors for `byteCount` bytes, and for their sums.
    @inline(__always)
    static func sectors(for byteCount: Int) -> (content: Int, tables: Int) {
        let content = (byteCount + sectorSize - 1) / sectorSize
        return (content, (content + sumsPerTable - 1) / sumsPerTable)
    }

    /// The size of a batch with `byteCount` bytes of header and records, plus sums and padding.
    @inline(__always)
    static func paddedCount(for byteCount: Int) -> Int {
        let sectors = sectors(for: byteCount)
        return LogFormat.roundUp(
            (sectors.content + sectors.tables) * sectorSize, to: LogFormat.blockSize)
    }

    /// A Fletcher sum in eight lanes. For so few bytes it takes a fifth of the time of XXH3. The
    /// records' checksums have already shown that a batch is broken. These sums only tell intact
    /// sectors from broken ones, so they need to detect only random errors.
    static func sum(_ sector: UnsafeRawPointer) -> UInt32 {
        var first = SIMD8<UInt64>.zero
        var second = first
        for row in 0..<8 {
            first &+= sector.loadUnaligned(fromByteOffset: 64 * row, as: SIMD8<UInt64>.self)
            second &+= first
        }
        second = second &<< 32 | second &>> 32
        let odd = SIMD8<UInt64>(1, 3, 5, 7, 9, 11, 13, 15)
        let sum =
            (first &* odd).wrappedSum() &* 0x9E37_79B1_85EB_CA87
            &+ (second &* odd).wrappedSum() &* 0xC2B2_AE3D_27D4_EB4F
        return UInt32(truncatingIfNeeded: sum ^ sum >> 32)
    }

    /// Zeroes the space after a batch's first `byteCount` bytes and writes the batch's sector sums
    /// there. The batch starts at `base`, which is at `offset` in its segment.
    static func seal(
        _ base: UnsafeMutableRawPointer, byteCount: Int, nonce: UInt64, offset: Int
    ) {
        let sectors = sectors(for: byteCount)
        let rest = paddedCount(for: byteCount) - byteCount
        (base + byteCount).initializeMemory(as: UInt8.self, repeating: 0, count: rest)
        for table in 0..<sectors.tables {
            let start = (sectors.content + table) * sectorSize
            let first = table * sumsPerTable
            let count = min(sumsPerTable, sectors.content - first)
            let target = base + start
            for number in 0..<count {
                let sum = sum(base + (first + number) * sectorSize)
                target.storeBytes(
                    of: sum.littleEndian, toByteOffset: sealSize + 4 * number, as: UInt32.self)
            }
            let seal = seal(of: target, nonce: nonce, offset: offset + start)
            target.storeBytes(of: seal.littleEndian, as: UInt64.self)
        }
    }

    private static func seal(of table: UnsafeRawPointer, nonce: UInt64, offset: Int) -> UInt64 {
        LogFormat.checksum(
            UnsafeRawBufferPointer(start: table + sealSize, count: sectorSize - sealSize),
            seed: nonce ^ UInt64(offset))
    }

    // MARK: Checking

    enum Verdict: Hashable {
        case sound
        /// Some sectors were never written; all others are intact.
        case torn
        /// Some sector is neither zero nor what was written.
        case rotten
    }

    /// What happened to a batch whose header is valid. `bytes` is its segment.
    static func judge(
        _ bytes: UnsafeRawBufferPointer, at offset: Int, byteCount: Int, nonce: UInt64
    ) -> Verdict {
        guard let start = bytes.baseAddress, bytes.count - offset >= paddedCount(for: byteCount)
        else { return .rotten }
        let base = start + offset
        let sectors = sectors(for: byteCount)
        var verdict = Verdict.sound
        for table in 0..<sectors.tables {
            let tableOffset = (sectors.content + table) * sectorSize
            let target = base + tableOffset
            let first = table * sumsPerTable
            let count = min(sumsPerTable, sectors.content - first)
            let seal = UInt64(littleEndian: target.loadUnaligned(as: UInt64.self))
            guard seal == SectorSums.seal(of: target, nonce: nonce, offset: offset + tableOffset)
            else {
                guard isZero(target) else { return .rotten }
                verdict = .torn
                continue
            }
            for number in 0..<count {
                let sector = base + (first + number) * sectorSize
                let sum = target.loadUnaligned(
                    fromByteOffset: sealSize + 4 * number, as: UInt32.self)
                if UInt32(littleEndian: sum) == SectorSums.sum(sector) { continue }
                guard isZero(sector) else { return .rotten }
                verdict = .torn
            }
        }
        return verdict
    }

    static func isZero(_ sector: UnsafeRawPointer) -> Bool {
        var bits: SIMD8<UInt64> = .zero
        for row in 0..<8 {
            bits |= sector.loadUnaligned(fromByteOffset: 64 * row, as: SIMD8<UInt64>.self)
        }
        return bits == .zero
    }

    /// Whether all bytes are zero. They needn't be whole sectors.
    static func areZero(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard let base: UnsafeRawPointer = bytes.baseAddress else { return true }
        let end: Int = bytes.count - bytes.count % sectorSize
        return stride(from: 0, to: end, by: sectorSize).allSatisfy { isZero(base + $0) }
            && bytes[end...].allSatisfy { $0 == 0 }
    }
}

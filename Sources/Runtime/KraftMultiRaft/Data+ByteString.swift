import Foundation
import KraftBase

extension Data: ByteString {
    package init(copying bytes: UnsafeRawBufferPointer) {
        self = bytes.baseAddress.map { Data(bytes: $0, count: bytes.count) } ?? Data()
    }

    package func lendBytes(to body: (UnsafeRawBufferPointer) -> Void) { withUnsafeBytes(body) }
}

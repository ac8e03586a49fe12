import CKraftUV

/// A number that changes when another build of the program is installed. It comes from the size of
/// the executable and the time of its last change, and is 0 if the system can't tell those.
package let executableStamp: UInt64 = {
    var size: Int = 4_096
    var path = [CChar](repeating: 0, count: size)
    var request = uv_fs_t()
    guard uv_exepath(&path, &size) == 0 else { return 0 }
    defer { uv_fs_req_cleanup(&request) }
    guard uv_fs_stat(nil, &request, path, nil) == 0 else { return 0 }
    return request.statbuf.st_size << 32
        ^ UInt64(truncatingIfNeeded: request.statbuf.st_mtim.tv_sec)
}()

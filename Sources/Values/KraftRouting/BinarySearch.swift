/// A binary search for the first number in `0..<count` for which `holds` is false; else `count`.
/// `holds` must be false for all later numbers too.
@inlinable @inline(__always)
package func countOfLeading(_ count: Int, where holds: (Int) -> Bool) -> Int {
    var (low, high): (Int, Int) = (0, count)
    while low < high {
        let middle: Int = (low + high) / 2
        if holds(middle) { low = middle + 1 } else { high = middle }
    }
    return low
}

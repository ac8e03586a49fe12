/// A map from words to small numbers, with open addressing. Nothing is ever removed. Searches use
/// it millions of times a second; a `Dictionary` is too slow for that.
struct WordMap {
    private var keys: [UInt64]
    private var values: [UInt32]
    private(set) var count = 0
    private var mask: Int

    init(capacity: Int = 1_024) {
        var size = 1_024
        while size < capacity * 2 { size *= 2 }
        keys = Array(repeating: 0, count: size)
        values = Array(repeating: 0, count: size)
        mask = size - 1
    }

    /// 0 marks a free slot, so the key 0 is replaced by one that no caller uses.
    private static func marked(_ key: UInt64) -> UInt64 { key == 0 ? .max : key }

    private static func slot(of key: UInt64) -> Int {
        Int(truncatingIfNeeded: (key &* 0x9E37_79B9_7F4A_7C15) >> 20)
    }

    subscript(_ key: UInt64) -> UInt32? {
        let key = WordMap.marked(key)
        var place = WordMap.slot(of: key) & mask
        while keys[place] != 0 {
            if keys[place] == key { return values[place] }
            place = (place + 1) & mask
        }
        return nil
    }

    /// Adds a key. Returns false if it was already there.
    mutating func insert(_ key: UInt64, _ value: UInt32) -> Bool {
        if count * 2 > mask { grow() }
        return add(WordMap.marked(key), value)
    }

    private mutating func add(_ key: UInt64, _ value: UInt32) -> Bool {
        var place = WordMap.slot(of: key) & mask
        while keys[place] != 0 {
            if keys[place] == key { return false }
            place = (place + 1) & mask
        }
        keys[place] = key
        values[place] = value
        count += 1
        return true
    }

    private mutating func grow() {
        let old = (keys, values)
        keys = Array(repeating: 0, count: keys.count * 2)
        values = Array(repeating: 0, count: values.count * 2)
        mask = keys.count - 1
        count = 0
        for place in old.0.indices where old.0[place] != 0 {
            _ = add(old.0[place], old.1[place])
        }
    }
}

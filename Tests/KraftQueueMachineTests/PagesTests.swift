import KraftSeeds
import Testing

@testable import KraftQueueMachine

@Suite struct PagesTests {
    @Test(arguments: [UInt64(1), 2])
    func `pages have what a dictionary has, in order, and their copies don't change`(seed: UInt64) {
        var (random, pages, model) = (
            SeededRandom(seed: seed, stream: 0), Pages<Int, Int>(), [Int: Int]()
        )
        var copy = (pages, model)
        for step in 0..<12_000 {
            // It grows, at its end too, and shrinks again.
            let key =
                seed == 1 ? random.below(1_500) : step / 8 - random.below(random.pick(1, 1_500))
            if random.chance(step < 6_000 ? 200 : 900) {
                #expect(pages.remove(key) == model.removeValue(forKey: key))
            } else if model.updateValue(step, forKey: key) == nil {
                pages.insert(step, for: key)
            } else {
                pages.change(key) { $0 = step }
            }
            guard step % 500 == 0 else { continue }
            for (pages, model) in [(pages, model), copy] {
                let rest = model.filter { $0.key >= key }.sorted { $0.key < $1.key }
                #expect(pages.entries(from: key).elementsEqual(rest) { $0 == $1 })
                #expect(
                    pages.count == model.count && pages.first(from: key)?.key == rest.first?.key)
            }
            copy = (pages, model)
        }
    }
}

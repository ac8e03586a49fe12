import KraftServer
import KraftVectorMachine
import Testing

@testable import KraftVectorService

@Suite struct OldCollectionTests {
    @Test func `a collection of format 4 has the settings that its spec stands for`() throws {
        let graph: JSON = ["m": 8, "ef_construct": 50]
        var spec = try CollectionSpec(
            "c", creation: ["vectors": ["size": 2, "distance": "Dot"], "hnsw_config": graph])
        spec.settings = nil
        #expect(
            spec.allSettings.text
                == #"{"vectors":{"":{"size":2,"distance":"Dot"}},"hnsw_config":{"m":8,"ef_construct":50}}"#,
            "an old collection has other settings")
    }
}

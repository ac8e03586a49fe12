#if Hummingbird
    @_exported import Hummingbird
    @_exported import Kraft
    @_exported import KraftCache
    @_exported import KraftServer

    /// Hummingbird's router. Kraft's is `Kraft.Router`.
    ///
    /// A module's declaration hides those of the modules that it exports, so the name is unambiguous in
    /// a file that gets Kraft only through this module.
    public typealias Router = Hummingbird.Router
#endif

/// The part of `LuaPrelude` that offers `bit` and `cjson` to scripts. A library is opened when a
/// script first names it.
///
/// `cjson` calls `malloc` itself, so it is outside the memory limit and must not be interrupted. It
/// is therefore called only after a check that its work fits into the script's memory.
enum LuaLibraries {
    static let text: String = #"""
        local next, rawset, globals = next, rawset, _G
        local libraries = {}

        function libraries.bit()
          if not openBit then return nil, "lua-bitop-dev" end
          -- The library would assign to the global variable, which scripts can't do.
          rawset(globals, "bit", {})
          local bit = openBit()
          local tohex, tobit = bit.tohex, bit.tobit
          -- The library overflows its buffer with a width of -2^31.
          function bit.tohex(number, width)
            width = tobit(width or 8)
            return tohex(number, width < -8 and -8 or width)
          end
          return bit
        end

        -- An upper bound on the length of a value's JSON. A byte may become an escape of six.
        local function jsonBytes(value, depth)
          if type(value) == "string" then return 6 * #value + 32 end
          if type(value) ~= "table" then return 32 end
          if depth > 1000 then error("Cannot serialise, excessive nesting (1001)", 0) end
          local bytes = 64
          for key, item in next, value do
            bytes = bytes + jsonBytes(key, depth + 1) + jsonBytes(item, depth + 1)
          end
          return bytes
        end

        function libraries.cjson()
          if not openJSON then return nil, "lua-cjson-dev" end
          local cjson = uninterrupted(16384, openJSON)
          return {
            null = cjson.null,
            encode = function(value)
              return uninterrupted(2 * jsonBytes(value, 1), cjson.encode, value)
            end,
            decode = function(text)
              local bytes = 0
              if type(text) == "string" then
                if #text > 2^20 then error("cjson.decode takes at most 1 MiB", 2) end
                local _, itemCount = gsub(text, "[%[{,]", "")
                bytes = 2 * #text + 128 * itemCount
              end
              return uninterrupted(bytes, cjson.decode, text)
            end,
          }
        end

        -- A second opening would hand the unguarded functions to a table that the script has.
        local opened = {}
        local function library(name)
          local found, package = opened[name]
          if not found then found, package = libraries[name]() end
          if not found then
            error(name .. " is not available: this server was built without " .. package, 3)
          end
          opened[name] = found
          rawset(globals, name, found)
          return found
        end
        """#
}

/// The Lua program that wraps each script. It exposes Redis's scripting interface and nothing else,
/// and converts between Lua values and the Redis protocol. Each script runs in its own Lua state,
/// so a script can corrupt only its own answer.
enum LuaPrelude {
    /// What the program asks of its host.
    enum Request: Int32 {
        case source, input, command, hash, answer
    }

    /// A Lua program that compiles the host's source, and answers with the bytecode.
    static let compiler = "local host = ... host(4, string.dump(loadstring(host(0, ''), '=kraft')))"

    static let text = #"""
        local host, uninterrupted, openBit, openJSON = ...
        local type, tostring, tonumber, error, pcall, rawget, select, unpack =
          type, tostring, tonumber, error, pcall, rawget, select, unpack
        local sub, find, gsub, format, concat, floor =
          string.sub, string.find, string.gsub, string.format, table.concat, math.floor

        local function read(text, at)
          local stop = find(text, "\r\n", at, true)
          local kind, line = sub(text, at, at), sub(text, at + 1, stop - 1)
          at = stop + 2
          if kind == "+" then return {ok = line}, at end
          if kind == "-" then return {err = line}, at end
          local count = tonumber(line)
          if kind == ":" then return count, at end
          if count < 0 then return false, at end
          if kind == "$" then return sub(text, at, at + count - 1), at + count + 2 end
          local items = {}
          for place = 1, count do items[place], at = read(text, at) end
          return items, at
        end

        local function line(kind, text) return kind .. gsub(text, "%c", " ") .. "\r\n" end
        local function bulk(text) return "$" .. #text .. "\r\n" .. text .. "\r\n" end
        local function finish(text) host(4, text) end

        local source = host(0, "")
        if sub(source, 1, 1) == "\27" then finish("-ERR Error compiling script: it is bytecode\r\n") end
        -- Lua 5.1 doesn't protect a chunk's name from the collector while it parses.
        collectgarbage("stop")
        local script, problem = loadstring(source, "@user_script")
        collectgarbage("restart")
        if not script then finish(line("-ERR Error compiling script (new function): ", problem)) end
        local input = read(host(1, ""), 1)
        if not input then finish("") end

        local function write(value, out, depth)
          local kind, place = type(value), #out + 1
          if kind == "string" then out[place] = bulk(value)
          elseif value == true then out[place] = ":1\r\n"
          elseif kind == "number" then
            if not (value > -2^63 and value < 2^63) then value = -2^63 end
            out[place] = format(":%d\r\n", value)
          elseif kind ~= "table" then out[place] = input[1] == 3 and "_\r\n" or "$-1\r\n"
          elseif type(rawget(value, "err")) == "string" then out[place] = line("-", value.err)
          elseif type(rawget(value, "ok")) == "string" then out[place] = line("+", value.ok)
          else
            if depth > 100 then finish("-ERR the script's answer is nested too deeply\r\n") end
            local count = 0
            while rawget(value, count + 1) ~= nil do count = count + 1 end
            out[place] = "*" .. count .. "\r\n"
            for item = 1, count do write(rawget(value, item), out, depth + 1) end
          end
          return out
        end

        local function send(...)
          local count, words = select("#", ...), {...}
          if count == 0 then
            return {err = "ERR Please specify at least one argument for this redis lib call"}
          end
          for place = 1, count do
            local word = words[place]
            if type(word) == "number" then word = format("%.17g", word) end
            if type(word) ~= "string" then
              return {err = "ERR Lua redis lib command arguments must be strings or integers"}
            end
            words[place] = bulk(word)
          end
          return (read(host(2, "*" .. count .. "\r\n" .. concat(words)), 1))
        end

        redis = {
          pcall = send,
          call = function(...)
            local answer = send(...)
            if type(answer) == "table" and answer.err then error(answer) end
            return answer
          end,
          error_reply = function(text) return {err = gsub(text, "^%-", "") .. ""} end,
          status_reply = function(text) return {ok = text} end,
          sha1hex = function(text) return host(3, tostring(text)) end,
          log = function() end,
          replicate_commands = function() return true end,
          LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
        }
        KEYS, ARGV = input[2], input[3]

        local seed = input[4] % 2147483646 + 1
        function math.randomseed(number) seed = floor(number) % 2147483646 + 1 end
        function math.random(low, high)
          seed = seed * 48271 % 2147483647
          local share = seed / 2147483647
          if not low then return share end
          if not high then low, high = 1, low end
          if low > high then error("interval is empty", 2) end
          return floor(low + share * (high - low + 1))
        end

        -- Matching takes C's stack in proportion to the pattern, and `unpack` overflows with a wide range.
        for _, name in ipairs({"find", "match", "gmatch", "gsub"}) do
          local match = string[name]
          string[name] = function(text, pattern, ...)
            local _, isPlain = ...
            if type(pattern) == "string" and #pattern > 1000 and not (match == find and isPlain) then
              error("pattern too complex", 2)
            end
            return match(text, pattern, ...)
          end
        end
        function _G.unpack(items, first, last)
          first, last = tonumber(first or 1), tonumber(last or #items)
          if not (first > -2^30 and first < 2^30 and last > -2^30 and last < 2^30) then
            error("too many results to unpack", 2)
          end
          return unpack(items, first, last)
        end
        string.dump, string.gfind = nil, nil
        \#(LuaLibraries.text)
        dofile, loadfile, load, loadstring, getfenv, setfenv, newproxy, print = nil
        setmetatable(_G, {
          __newindex = function() error("Attempt to modify a readonly table", 2) end,
          __index = function(_, name)
            if libraries[name] then return (library(name)) end
            error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
          end,
        })

        local isDone, result = pcall(script)
        if isDone then finish(concat(write(result, {}, 0))) end
        local text = type(result) == "table" and rawget(result, "err")
        if type(text) == "string" then finish(line("-", text)) end
        finish(line("-ERR ", type(result) == "string" and result or "the script has failed"))
        """#
}

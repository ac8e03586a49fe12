-- For wrk: posts the lines of a file in turn, and prints what was measured as a line of JSON.
local requests, number = {}, 0

function init(arguments)
    for line in io.lines(arguments[1]) do
        table.insert(requests, wrk.format("POST", nil, nil, line))
    end
end

function request()
    number = number % #requests + 1
    return requests[number]
end

function done(summary)
    local errors = summary.errors
    print(string.format(
        '\n{"requests": %d, "us": %d, "errors": %d}', summary.requests, summary.duration,
        errors.connect + errors.read + errors.write + errors.status + errors.timeout))
end
